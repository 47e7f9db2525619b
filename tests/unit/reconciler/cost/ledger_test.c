/* Tests the savings ledger from transitions of objects to the report. */
#include "model/cost/report.h"
#include "model/metrics/usage.h"
#include "reconciler/cost/cost.h"
#include "reconciler/engine/cost/ledger.h"
#include "reconciler/engine/cost/prices.h"
#include "tests/unit/reconciler/large.h"
#include "tests/unit/reconciler/settle.h"

#define INFRA  "infra.tutti.dev"
#define MONDAY UINT64_C(1799020800000) /* 2027-01-04T00:00:00Z */
#define STOPPED                                                                                    \
    "\"scaling\":{\"bounds\":[{\"name\":\"b\",\"owner\":\"Schedule/"                               \
    "office\",\"source\":\"Schedule\",\"max\":0}]}"
#define EXISTS "\"provisionTime\":\"2027-01-01T00:00:00Z\""

static int setup(void **state)
{
    struct world *world = *state = world_new();
    world->now_ms = MONDAY;
    world_add(world, tt_ledger_controller_new());
    world_create(
        world, "cost.tutti.dev/v1", "PriceBook", "",
        "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"prices\":["
        "{\"provider\":\"lab\",\"sku\":\"big\",\"price\":3.6},"
        "{\"provider\":\"lab\",\"sku\":\"big\",\"price\":7.2,\"startDate\":\"2027-02-01\"},"
        "{\"provider\":\"cluster\",\"sku\":\"n\",\"price\":10},"
        "{\"provider\":\"cluster\",\"sku\":\"cpu\",\"unit\":\"CoreHour\",\"price\":1},"
        "{\"provider\":\"cluster\",\"sku\":\"memory\",\"unit\":\"GiBHour\",\"price\":1}]}}");
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void set_status(struct world *world, struct tt_object_ref ref, const char *json)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object object;
    yyjson_doc *doc;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(json), &doc, NULL), 0);
    assert_true(tt_json_set(object.doc, object.root, "status",
                            yyjson_val_mut_copy(object.doc, yyjson_doc_get_root(doc))));
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
}

static void set_server(struct world *world, const char *status)
{
    set_status(world, world_ref(INFRA, "servers", "dev", "db"), status);
    world_settle(world);
}

static void create_server(struct world *world, const char *size)
{
    char json[256];
    snprintf(json, sizeof json,
             "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"provider\":\"lab\",\"settings\":{"
             "\"size\":\"%s\"}}}",
             size);
    world_create(world, INFRA "/v1", "Server", "dev", json);
    set_server(world, "{" EXISTS "}");
}

static void copy_uid(struct world *world, struct tt_object_ref ref, char out[64])
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    snprintf(out, 64, "%.*s", TT_STR_ARG(tt_view_uid(&view)));
    tt_pass_free(pass);
}

/* A controller called "web". */
struct owner {
    const char *ns, *kind;
    char uid[64];
};

/* Returns new metadata for an object, which `owner` controls if it has a kind. */
static char *metadata_new(const char *name, const struct owner *owner)
{
    if (owner->kind == NULL) {
        return tt_xasprintf("{\"name\":\"%s\"}", name);
    }
    return tt_xasprintf("{\"name\":\"%s\",\"ownerReferences\":[{\"apiVersion\":\"apps/v1\","
                        "\"kind\":\"%s\",\"name\":\"web\",\"uid\":\"%s\",\"controller\":true}]}",
                        name, owner->kind, owner->uid);
}

#define CONTAINERS(cores)                                                                          \
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":"        \
    "\"" cores "\"}}}]"
#define RUNNING "{\"phase\":\"Running\"}"

/* Creates a workload of the group "apps" whose template requests 100 cores. */
static struct owner create_workload(struct world *world, const char *kind, const char *plural,
                                    const struct owner *owner)
{
    struct owner created = {.ns = owner->ns, .kind = kind};
    TT_AUTO_FREE char *metadata = metadata_new("web", owner);
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":%s,\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{"
        "\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{" CONTAINERS("100") "}}}}",
        metadata);
    world_create(world, "apps/v1", kind, owner->ns, json);
    copy_uid(world, world_ref("apps", plural, owner->ns, "web"), created.uid);
    return created;
}

static void create_pod(struct world *world, const char *name, const struct owner *owner, int cores,
                       const char *status)
{
    TT_AUTO_FREE char *metadata = metadata_new(name, owner);
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":%s,\"spec\":{" CONTAINERS("%d") "}}", metadata, cores);
    world_create(world, "v1", "Pod", owner->ns, json);
    set_status(world, world_ref("", "pods", owner->ns, name), status);
}

/* Creates a Deployment with one running pod, "web", and returns its ReplicaSet. */
static struct owner create_deployment(struct world *world, const char *ns, int cores)
{
    const struct owner deployment =
        create_workload(world, "Deployment", "deployments", &(struct owner){.ns = ns});
    const struct owner set = create_workload(world, "ReplicaSet", "replicasets", &deployment);
    set_status(world, world_ref("apps", "deployments", ns, "web"), "{\"replicas\":1}");
    create_pod(world, "web", &set, cores, RUNNING);
    world_settle(world);
    return set;
}

/* Runs the passes that are due after a minute. */
static void wait_a_minute(struct world *world)
{
    world_run(world);
    world->now_ms += 60000;
    world_settle(world);
}

/* Asserts that the report contains `part`. A report by day is written as a FOCUS export. */
static void expect(struct world *world, struct tt_report_query query, const char *part)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    TT_AUTO_PRICE_CACHE struct tt_price_cache cache = {0};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO_BUF struct tt_buf out;
    TT_AUTO(tt_scan) scan = NULL;
    query.to_ms = query.now_ms = world->now_ms;
    query.prices = tt_price_cache_get(&cache, version);
    TT_AUTO(tt_report) report = tt_report_new(&query);
    tt_report_range(&query, &from, &to);
    assert_int_equal(tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL), 0);
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        assert_int_equal(tt_report_add(report, item->value.bytes, NULL), 0);
    }
    tt_buf_init(&out, 1 << 20);
    if (query.by == TT_REPORT_BY_DAY) {
        tt_report_write_focus(report, TT_STR("account"), &out);
    } else {
        tt_report_write(report, &out);
    }
    if (strstr(out.ptr, part) == NULL) {
        fail_msg("no %s in %s", part, out.ptr);
    }
}

#define SAVINGS                                                                                    \
    ((struct tt_report_query){.ns = TT_STR("dev"), .by = TT_REPORT_BY_TARGET, .is_savings = true})
#define DEV      ((struct tt_report_query){.ns = TT_STR("dev"), .by = TT_REPORT_BY_TARGET})
#define SPENDING ((struct tt_report_query){.by = TT_REPORT_BY_NAMESPACE})

/* Three weeks also fill the account, so some of it is archived. */
static void office_weeks_are_exact_to_the_second(void **state)
{
    struct world *world = *state;
    create_server(world, "big");
    set_server(world, "{" EXISTS ",\"powerState\":\"Stopped\"," STOPPED "}");
    for (uint64_t day = 0; day < 21; day += day % 7 == 4 ? 3 : 1) {
        world->now_ms = MONDAY + day * TT_DAY_MS + 8 * TT_HOUR_MS - 72000;
        set_server(world, "{" EXISTS ",\"powerState\":\"Starting\"}");
        world->now_ms += 10 * TT_HOUR_MS + 75000;
        set_server(world, "{" EXISTS ",\"powerState\":\"Stopped\"," STOPPED "}");
    }
    world->now_ms = MONDAY + 21 * TT_DAY_MS;
    expect(world, SAVINGS,
           "\"cost\":541.125000000,\"baselineCost\":1814.400000000,\"saved\":1273.275000000,"
           "\"runningSeconds\":541125,\"baselineSeconds\":1814400,\"unpricedSeconds\":0,"
           "\"savedPercent\":70.18,\"decision\":\"Schedule/office\"");
    /* A working day has 36,075 running seconds, and a Saturday none. */
    expect(world, SAVINGS, "\"stepSeconds\":86400,\"saved\":[50.325000000,");
    expect(world, SAVINGS, ",50.325000000,86.400000000,86.400000000]");
    struct tt_report_query hourly = SAVINGS;
    hourly.by = TT_REPORT_BY_HOUR;
    expect(world, hourly, "\"start\":\"2027-01-22T07:00:00Z\",\"cost\":0.072000000,");
}

static void transition_before_an_outage_keeps_its_time(void **state)
{
    struct world *world = *state;
    create_server(world, "big");
    set_status(world, world_ref(INFRA, "servers", "dev", "db"),
               "{" EXISTS ",\"powerState\":\"Stopped\",\"powerStateTime\":"
               "\"2027-01-04T00:01:40Z\"," STOPPED "}");
    world->now_ms += 5 * TT_HOUR_MS;
    world_settle(world);
    expect(world, SAVINGS, "\"runningSeconds\":100,\"baselineSeconds\":18000,");
}

static void clock_set_back_books_no_hour_twice(void **state)
{
    struct world *world = *state;
    create_server(world, "big");
    world->now_ms += 3 * TT_HOUR_MS;
    set_server(world, "{" EXISTS ",\"powerState\":\"Stopped\"," STOPPED "}");
    world->now_ms -= 2 * TT_HOUR_MS;
    set_server(world, "{" EXISTS "}");
    world->now_ms = MONDAY + 4 * TT_HOUR_MS;
    expect(world, SPENDING, "\"runningSeconds\":14400,\"baselineSeconds\":14400,");
}

static void unpriced_is_not_free(void **state)
{
    struct world *world = *state;
    create_server(world, "unknown");
    world->now_ms += TT_HOUR_MS;
    expect(world, SPENDING, "\"unpricedSeconds\":3600");
}

static void machine_without_a_provision_time_is_billed(void **state)
{
    struct world *world = *state;
    create_server(world, "big");
    set_server(world, "{\"address\":\"10.0.0.1\"}");
    world->now_ms += TT_HOUR_MS;
    expect(world, SPENDING, "\"runningSeconds\":3600,");
}

static void failed_creation_is_billed_only_if_a_machine_may_run(void **state)
{
    struct world *world = *state;
    create_server(world, "big");
    set_server(world, "{\"provisioned\":true}"); /* the provider rejected it: not billed */
    world->now_ms += TT_HOUR_MS;
    set_server(world, "{\"provisioned\":true,\"unconfirmed\":true}");
    world->now_ms += TT_HOUR_MS;
    expect(world, SPENDING, "\"runningSeconds\":3600,");
}

static void new_price_applies_from_its_start_date(void **state)
{
    struct world *world = *state;
    create_server(world, "big");
    world->now_ms += 29 * TT_DAY_MS; /* one day after it */
    world_settle(world);
    expect(world, SPENDING, "\"cost\":2592.000000000");
}

static void allocation_adds_up_and_idle_is_never_negative(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "Node", "",
                 "{\"metadata\":{\"name\":\"n\",\"labels\":{\"node.kubernetes.io/instance-type\":"
                 "\"n\"}}}");
    create_server(world, "big");
    create_deployment(world, "dev", 3);
    create_deployment(world, "kube-system", 1);
    world->now_ms += TT_HOUR_MS;
    expect(world, SPENDING,
           "\"assets\":13.600000000,\"workloads\":6.600000000,\"idle\":6.000000000,"
           "\"overhead\":1.000000000,\"excess\":0.000000000");
    create_deployment(world, "greedy", 32);
    world->now_ms += TT_HOUR_MS;
    expect(world, SPENDING,
           "\"assets\":27.200000000,\"workloads\":26.200000000,\"idle\":0.000000000,"
           "\"overhead\":1.000000000,\"excess\":20.000000000");
}

/* Stores the usage of the Deployment dev/web on Monday. */
static void put_usage(struct world *world, const struct tt_usage_hour *hours, size_t count)
{
    const struct tt_workload_ref web = {TT_STR("dev"), TT_STR("Deployment"), TT_STR("web")};
    char id[TT_USAGE_ID_SIZE];
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 4096);
    assert_true(tt_usage_row_merge(TT_STR(""), hours, count, &row));
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_USAGE_TABLE),
                                     tt_usage_row_id(&web, MONDAY / TT_DAY_MS, id), &row, NULL),
                     0);
    world_commit(world, pass);
}

/* Stores the usage of the Deployment dev/web, and runs it for 4.5 hours. */
static void run_with_hours(struct world *world, const struct tt_usage_hour *hours, size_t count)
{
    put_usage(world, hours, count);
    for (uint64_t hour = 1; hour <= 4; hour++) {
        world->now_ms = MONDAY + hour * TT_HOUR_MS + TT_HOUR_MS / 2;
        world_settle(world);
    }
}

/* Runs a Deployment that requests `cores` for 4.5 hours. It uses 0.5 cores in the first hour and 3
 * in the second. */
static void run_with_usage(struct world *world, int cores)
{
    const struct tt_usage_hour hours[] = {
        {"c", MONDAY / TT_HOUR_MS, 3600, 3600, .cpu_average_nanocores = 500000000},
        {"c", MONDAY / TT_HOUR_MS + 1, 3600, 3600, .cpu_average_nanocores = 3000000000}};
    create_deployment(world, "dev", cores);
    run_with_hours(world, hours, 2);
}

static void usage_beyond_the_request_is_charged_once(void **state)
{
    run_with_usage(*state, 1);
    expect(*state, (struct tt_report_query){.ns = TT_STR("dev")}, "\"cost\":6.500000000");
}

static void usage_of_sidecars_and_undeclared_containers_is_charged(void **state)
{
    struct world *world = *state;
    const struct tt_usage_hour hours[] = {
        {"", MONDAY / TT_HOUR_MS, 3600, 3600, .cpu_average_nanocores = 23000000000},
        {"adopted", MONDAY / TT_HOUR_MS, 3600, 3600, .cpu_average_nanocores = 20000000000},
        {"sidecar", MONDAY / TT_HOUR_MS, 3600, 3600, .cpu_average_nanocores = 3000000000}};
    create_deployment(world, "dev", 1);
    run_with_hours(world, hours, 3);
    expect(world, (struct tt_report_query){.ns = TT_STR("dev")}, "\"cost\":26.500000000");
}

static void request_100_cores(struct tt_object *pod)
{
    yyjson_mut_val *containers = tt_json_mut_get(pod->root, "spec.containers");
    assert_true(tt_json_set_str(pod->doc, yyjson_mut_arr_get_first(containers),
                                "resources.requests.cpu", TT_STR("100")));
}

static void requests_raised_after_the_hour_do_not_hide_its_usage(void **state)
{
    struct world *world = *state;
    const struct tt_usage_hour hour = {"c", MONDAY / TT_HOUR_MS, 3600, 3600,
                                       .cpu_average_nanocores = 3000000000};
    create_deployment(world, "dev", 1);
    world->now_ms += TT_HOUR_MS;
    put_usage(world, &hour, 1);
    world_edit(world, world_ref("", "pods", "dev", "web"), request_100_cores);
    world_settle(world);
    expect(world, DEV, "\"cost\":3.000000000");
}

static void unused_cpu_does_not_pay_for_memory(void **state)
{
    const struct tt_usage_hour hour = {"c", MONDAY / TT_HOUR_MS, 3600, 3600,
                                       .memory_average_bytes = 1 << 30};
    create_deployment(*state, "dev", 2);
    run_with_hours(*state, &hour, 1);
    expect(*state, DEV, "\"cost\":10.000000000");
}

/* The pod count changes in every hour, so the account is archived meanwhile. */
static void usage_is_charged_in_hours_that_fill_the_account(void **state)
{
    struct world *world = *state;
    struct tt_usage_hour hours[24];
    world->now_ms = MONDAY - 12 * TT_HOUR_MS;
    const struct owner set = create_deployment(world, "dev", 1);
    for (uint64_t i = 0; i < 36; i++) {
        if (i % 2 == 0) {
            create_pod(world, "extra", &set, 0, RUNNING);
        } else {
            world_delete(world, world_ref("", "pods", "dev", "extra"));
        }
        world_run(world);
        world->now_ms += TT_HOUR_MS;
        if (i >= 12) {
            hours[i - 12] = (struct tt_usage_hour){"c", MONDAY / TT_HOUR_MS + i - 12, 3600, 3600,
                                                   .cpu_average_nanocores = 2000000000};
            world_run(world); /* the summary is stored after the hour has been booked */
            put_usage(world, hours, i - 11);
        }
    }
    world_set_clock(world, 0);
    expect(world, DEV, "\"cost\":60.000000000");
}

static void usage_without_requests_is_exported(void **state)
{
    const struct tt_report_query export = {.ns = TT_STR("dev"), .by = TT_REPORT_BY_DAY};
    run_with_usage(*state, 0);
    expect(*state, (struct tt_report_query){.ns = TT_STR("dev")}, "\"cost\":3.500000000");
    expect(*state, export, ",4.500000000,Hours,3.500000000,0.777777");
}

static void server_that_is_a_node_is_billed_once(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "Node", "",
                 "{\"metadata\":{\"name\":\"db\",\"labels\":{\"node.kubernetes.io/instance-type\":"
                 "\"n\"}}}");
    set_status(world, world_ref("", "nodes", "", "db"),
               "{\"addresses\":[{\"type\":\"InternalIP\",\"address\":\"10.0.0.1\"}]}");
    /* A tenant's Server that only has the name hides neither the node's cost nor its own. */
    create_server(world, "big");
    world->now_ms += TT_HOUR_MS;
    expect(world, SPENDING, "\"assets\":13.600000000,\"workloads\":3.600000000,\"idle\":10.0");
    set_server(world, "{" EXISTS ",\"address\":\"10.0.0.1\"}");
    world->now_ms += TT_HOUR_MS;
    expect(world, SPENDING, "\"assets\":17.200000000");
}

static void account_of_another_controller_closes_with_its_owner_and_expires(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "dev", "{\"metadata\":{\"name\":\"owner\"}}");
    const struct tt_ledger_target target = {.ns = TT_STR("dev"),
                                            .kind = TT_STR("EC2Instance"),
                                            .name = TT_STR("i-1"),
                                            .owner = TT_STR("o/core/configmaps/dev/owner")};
    const struct tt_ledger_state running = {
        .running = 1, .baseline = 1, .rate = TT_MONEY_ONE, .is_priced = true};
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_ledger_record(pass, &target, &running, world->now_ms, NULL), 0);
    world_commit(world, pass);
    world->now_ms += 2 * TT_HOUR_MS;
    world_delete(world, world_ref("", "configmaps", "dev", "owner"));
    world_settle(world);
    world->now_ms += 2 * TT_HOUR_MS;
    expect(world, SPENDING, "\"cost\":2.000000000");
    world->wall_offset_ms = 2 * WORLD_YEAR_MS; /* a brief clock step expires nothing */
    world->now_ms += TT_HOUR_MS;
    world_settle(world);
    world->wall_offset_ms = 0;
    expect(world, SPENDING, "\"cost\":2.000000000");
    world->now_ms += TT_LEDGER_RETENTION_MS;
    world_settle(world);
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    assert_int_equal(
        tt_version_count_range(version, TT_STR(TT_LEDGER_PREFIX), TT_STR(TT_LEDGER_PREFIX "~")), 0);
}

static void workload_is_charged_for_its_pods_and_not_its_template(void **state)
{
    struct world *world = *state;
    const struct owner set = create_deployment(world, "dev", 1);
    const struct owner stateful =
        create_workload(world, "StatefulSet", "statefulsets", &(struct owner){.ns = "dev"});
    create_pod(world, "large", &set, 500, RUNNING);
    create_pod(world, "web-0", &stateful, 2, RUNNING);
    world_settle(world);
    world->now_ms += TT_HOUR_MS;
    expect(world, DEV, "\"Deployment/web\",\"namespace\":\"dev\",\"cost\":501.000000000");
    expect(world, DEV, "\"StatefulSet/web\",\"namespace\":\"dev\",\"cost\":2.000000000");
    world_delete(world, world_ref("", "pods", "dev", "large"));
    world_edit(world, world_ref("", "pods", "dev", "web-0"), request_100_cores);
    world_settle(world);
    world->now_ms += TT_HOUR_MS;
    expect(world, DEV, "\"total\":{\"cost\":604.000000000");
}

static void pod_is_charged_only_while_it_holds_its_requests(void **state)
{
    struct world *world = *state;
    const struct owner set = create_deployment(world, "dev", 1), none = {.ns = "dev"};
    const char *starting = "{\"phase\":\"Pending\",\"startTime\":\"2027-01-04T00:00:00Z\"}";
    create_pod(world, "unschedulable", &set, 1000, "{\"phase\":\"Pending\"}");
    create_pod(world, "rejected", &set, 1000, "{\"phase\":\"Failed\"}");
    create_pod(world, "starting", &set, 4, starting);
    create_pod(world, "alone", &none, 1, starting);
    create_pod(world, "shrinking", &set, 1,
               "{\"phase\":\"Running\",\"containerStatuses\":[{\"name\":\"c\",\"resources\":{"
               "\"requests\":{\"cpu\":\"4\"}}}]}");
    wait_a_minute(world);
    expect(world, DEV, "\"monthlyRate\":7300.0");
}

static void pod_that_outlives_its_workload_is_charged_itself(void **state)
{
    struct world *world = *state;
    create_deployment(world, "dev", 10);
    wait_a_minute(world);
    world_delete(world, world_ref("apps", "replicasets", "dev", "web"));
    wait_a_minute(world);
    expect(world, DEV, "\"monthlyRate\":7300.0");
    world->now_ms += TT_HOUR_MS;
    expect(world, DEV, "\"Pod/web\"");
}

static void stopped_workload_saves_the_price_of_its_template(void **state)
{
    struct world *world = *state;
    create_deployment(world, "dev", 1);
    set_status(world, world_ref("apps", "deployments", "dev", "web"), "{" STOPPED "}");
    world_delete(world, world_ref("", "pods", "dev", "web"));
    world_settle(world);
    world->now_ms += TT_HOUR_MS;
    expect(world, SAVINGS, "\"cost\":0.000000000,\"baselineCost\":100.000000000");
}

static void forged_owner_reference_does_not_hide_a_pod(void **state)
{
    struct world *world = *state;
    struct owner forged = create_deployment(world, "dev", 1);
    forged.kind = "StatefulSet";
    create_pod(world, "no-owner", &forged, 10, RUNNING);
    copy_uid(world, world_ref("apps", "deployments", "dev", "web"), forged.uid);
    forged.kind = "ReplicaSet";
    create_pod(world, "wrong-uid", &forged, 10, RUNNING);
    forged.kind = "Deployment";
    create_pod(world, "wrong-kind", &forged, 10, RUNNING);
    wait_a_minute(world);
    /* The Deployment and three pods: 31 cores. */
    expect(world, (struct tt_report_query){.ns = TT_STR("dev")}, "\"monthlyRate\":22630.0");
}

static void pod_cannot_be_charged_to_another_namespace(void **state)
{
    struct world *world = *state;
    struct owner forged = create_deployment(world, "dev", 1);
    forged.ns = "other";
    create_pod(world, "p", &forged, 10, RUNNING);
    wait_a_minute(world);
    expect(world, DEV, "\"monthlyRate\":730.0");
    expect(world, (struct tt_report_query){.ns = TT_STR("other")}, "\"monthlyRate\":7300.0");
}

static void set_impossible_owner(struct tt_object *pod)
{
    yyjson_mut_val *owners = tt_json_mut_get(pod->root, "metadata.ownerReferences");
    assert_true(tt_json_set_str(pod->doc, yyjson_mut_arr_get_first(owners), "name", TT_STR("a/b")));
}

static void impossible_owner_name_does_not_hide_a_pod(void **state)
{
    struct world *world = *state;
    create_pod(world, "p", &(struct owner){"dev", "ReplicaSet", "u"}, 10, RUNNING);
    world_edit(world, world_ref("", "pods", "dev", "p"), set_impossible_owner);
    world_observe(world);
    world->now_ms += 60000;
    world_settle(world);
    expect(world, (struct tt_report_query){.ns = TT_STR("dev")}, "\"monthlyRate\":7300.0");
}

static void set_usage_account_as_owner(struct tt_object *set)
{
    yyjson_mut_val *owners = tt_json_mut_get(set->root, "metadata.ownerReferences");
    assert_true(
        tt_json_set_str(set->doc, yyjson_mut_arr_get_first(owners), "name", TT_STR("web:usage")));
}

static void crafted_owner_name_does_not_charge_usage_twice(void **state)
{
    struct world *world = *state;
    const struct tt_usage_hour hour = {"c", MONDAY / TT_HOUR_MS, 3600, 3600,
                                       .cpu_average_nanocores = 3000000000};
    create_deployment(world, "dev", 1);
    put_usage(world, &hour, 1);
    world->now_ms += TT_HOUR_MS + TT_HOUR_MS / 2;
    world_settle(world);
    expect(world, DEV, "\"total\":{\"cost\":3.500000000");
    world_edit(world, world_ref("apps", "replicasets", "dev", "web"), set_usage_account_as_owner);
    world_run(world);
    set_status(world, world_ref("apps", "deployments", "dev", "web"), "{\"replicas\":2}");
    world_run(world);
    expect(world, DEV, "\"total\":{\"cost\":3.500000000");
}

/* Each span of an account repeats the owner, in which a control character takes six bytes. */
static void crafted_owner_of_a_bound_does_not_overflow_an_account(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 8192);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"b\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                    "\"name\":\"a\",\"uid\":\"u\",\"controller\":true,\"kind\":\"");
    for (int i = 0; i < 512; i++) {
        tt_buf_c(&json, "\\u0001");
    }
    tt_buf_c(&json, "\"}]},\"spec\":{\"targetRef\":{\"kind\":\"Deployment\",\"name\":\"web\"},"
                    "\"source\":\"Override\",\"min\":3}}");
    world_add(world, tt_arbiter_controller_new());
    const struct owner set = create_deployment(world, "dev", 1);
    world_create(world, "cost.tutti.dev/v1", "ScalingBound", "dev", json.ptr);
    for (int hour = 0; hour < TT_LEDGER_SPANS_MAX; hour++) {
        char name[16];
        snprintf(name, sizeof name, "p%d", hour);
        create_pod(world, name, &set, 1, RUNNING);
        world_run(world);
        world->now_ms += TT_HOUR_MS;
    }
    expect(world, (struct tt_report_query){.ns = TT_STR("dev")}, "\"monthlyRate\":24090.0");
}

#define BOUND_OF_STACK                                                                             \
    "\"scaling\":{\"bounds\":[{\"name\":\"b\",\"owner\":\"Stack/"                                  \
    "s\",\"source\":\"Override\",\"min\":3}]}"

/* Owner references are not validated, so the bound on a Stack can name that Stack as its owner. */
static void cycle_of_large_stacks_does_not_hide_a_workload(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref stack = world_ref(INFRA, "stacks", "dev", "s");
    const struct owner set = create_deployment(world, "dev", 1);
    world_create(world, INFRA "/v1", "Stack", "dev",
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"resources\":[]}}");
    set_status(world, stack, "{" BOUND_OF_STACK "}");
    world_edit(world, stack, large_inflate);
    set_status(world, world_ref("apps", "deployments", "dev", "web"),
               "{\"replicas\":3," BOUND_OF_STACK "}");
    create_pod(world, "second", &set, 2, RUNNING);
    world_run(world);
    world->now_ms += TT_HOUR_MS;
    expect(world, (struct tt_report_query){.ns = TT_STR("dev")}, "\"monthlyRate\":2190.0");
}

static void recreated_namespace_does_not_see_its_predecessor(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ns = world_ref("", "namespaces", "", "reused");
    char uid[64];
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"reused\"}}");
    create_deployment(world, "reused", 7);
    world->now_ms += TT_HOUR_MS;
    /* The controller sees only the end result, so the predecessor's account is still open. */
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref refs[] = {ns, world_ref("apps", "deployments", "reused", "web"),
                                         world_ref("apps", "replicasets", "reused", "web"),
                                         world_ref("", "pods", "reused", "web")};
    for (size_t i = 0; i < sizeof refs / sizeof refs[0]; i++) {
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &refs[i], &view, NULL), 0);
        assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
    }
    world_commit(world, pass);
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"reused\"}}");
    create_deployment(world, "reused", 2);
    world->now_ms += TT_HOUR_MS;
    copy_uid(world, ns, uid);
    expect(world, (struct tt_report_query){.ns = ns.name, .ns_uid = tt_str_c(uid)},
           "\"cost\":2.000000000");
    expect(world, (struct tt_report_query){.ns = ns.name}, "\"cost\":9.000000000");
}

/* Opens or closes 16 accounts of 1 per hour in one pass. */
static void record_jobs(struct world *world, bool is_running)
{
    const struct tt_ledger_state running = {
        .running = 1, .baseline = 1, .rate = TT_MONEY_ONE, .is_priced = true};
    struct tt_pass *pass = world_pass(world);
    for (size_t i = 0; i < 16; i++) {
        const struct tt_ledger_target job = {.ns = TT_STR("dev"),
                                             .kind = TT_STR("Job"),
                                             .name = tt_str(&"abcdefghijklmnop"[i], 1),
                                             .class = TT_COST_WORKLOAD};
        assert_int_equal(
            tt_pass_ledger_record(pass, &job, is_running ? &running : NULL, world->now_ms, NULL),
            0);
    }
    world_commit(world, pass);
}

static void full_archive_keeps_the_cost_of_each_month(void **state)
{
    struct world *world = *state;
    create_server(world, "free");
    for (size_t i = 0; i <= 400; i++) { /* 28 days of January, then 1 day and 40 hours */
        record_jobs(world, true);
        world->now_ms += i == 0 ? 29 * TT_DAY_MS : TT_HOUR_MS / 10;
        record_jobs(world, false);
    }
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    assert_in_range(
        tt_version_count_range(version, TT_STR(TT_LEDGER_PREFIX), TT_STR(TT_LEDGER_PREFIX "~")),
        TT_LEDGER_ARCHIVE_MAX - 64, TT_LEDGER_ARCHIVE_MAX + 17);
    char uid[64];
    copy_uid(world, world_ref("", "namespaces", "", "dev"), uid);
    struct tt_report_query query = {.ns = TT_STR("dev"), .ns_uid = tt_str_c(uid)};
    expect(world, query, "\"cost\":11776.000000000");
    query.from_ms = tt_month_start_ms(world->now_ms);
    expect(world, query, "\"cost\":1024.000000000");
    expect(world, DEV, "Workload/(summarized)");

    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    assert_int_equal(tt_label_selector_parse(arena, TT_STR("env!=prod"), &query.selector, NULL), 0);
    expect(world, query, "\"cost\":40");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* Advances the store's clock to the present, and then sets the wall clock back. */
static void step_back(struct world *world, uint64_t step_ms)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_bytes *command = NULL;
    struct tt_apply_result result;
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 16);
    tt_buf_c(&row, "{}");
    assert_int_equal(tt_pass_put_row(pass, TT_STR("test"), TT_STR("a"), &row, NULL), 0);
    assert_int_equal(tt_pass_encode(pass, TT_STR("test"), &command, NULL), 0);
    TT_AUTO_FREE uint8_t *copy = tt_xcalloc(1, command->size);
    memcpy(copy, command->ptr, command->size);
    assert_int_equal(tt_command_stamp(copy, command->size, world->now_ms, NULL), 0);
    struct tt_str bytes = tt_str((const char *)copy, command->size);
    assert_int_equal(tt_store_apply(world->store, ++world->index, bytes, &result, NULL), 0);
    tt_store_publish(world->store);
    tt_bytes_unref(command);
    tt_pass_free(pass);
    world->now_ms -= step_ms;
}

static void corrected_backward_step_is_not_billed(void **state)
{
    struct world *world = *state;
    step_back(world, 20 * TT_HOUR_MS);
    create_server(world, "big");
    world->now_ms = MONDAY + TT_HOUR_MS;
    expect(world, SPENDING, "\"runningSeconds\":3600,"); /* also before the next pass */
    world_settle(world);
    expect(world, SPENDING, "\"runningSeconds\":3600,");
}

static void time_after_a_corrected_forward_step_is_billed(void **state)
{
    struct world *world = *state;
    step_back(world, TT_HOUR_MS);
    create_server(world, "big");
    while (world->now_ms < MONDAY + TT_HOUR_MS) {
        world->now_ms += 20000;
        world_settle(world);
    }
    expect(world, SPENDING, "\"runningSeconds\":7200,");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(time_after_a_corrected_forward_step_is_billed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(corrected_backward_step_is_not_billed, setup, teardown),
        TEST(office_weeks_are_exact_to_the_second),
        TEST(transition_before_an_outage_keeps_its_time),
        TEST(clock_set_back_books_no_hour_twice),
        TEST(full_archive_keeps_the_cost_of_each_month),
        TEST(unpriced_is_not_free),
        TEST(machine_without_a_provision_time_is_billed),
        TEST(failed_creation_is_billed_only_if_a_machine_may_run),
        TEST(workload_is_charged_for_its_pods_and_not_its_template),
        TEST(pod_is_charged_only_while_it_holds_its_requests),
        TEST(pod_that_outlives_its_workload_is_charged_itself),
        TEST(stopped_workload_saves_the_price_of_its_template),
        TEST(pod_cannot_be_charged_to_another_namespace),
        TEST(forged_owner_reference_does_not_hide_a_pod),
        TEST(impossible_owner_name_does_not_hide_a_pod),
        TEST(crafted_owner_name_does_not_charge_usage_twice),
        TEST(crafted_owner_of_a_bound_does_not_overflow_an_account),
        TEST(cycle_of_large_stacks_does_not_hide_a_workload),
        TEST(recreated_namespace_does_not_see_its_predecessor),
        TEST(new_price_applies_from_its_start_date),
        TEST(allocation_adds_up_and_idle_is_never_negative),
        TEST(usage_beyond_the_request_is_charged_once),
        TEST(usage_of_sidecars_and_undeclared_containers_is_charged),
        TEST(requests_raised_after_the_hour_do_not_hide_its_usage),
        TEST(unused_cpu_does_not_pay_for_memory),
        TEST(usage_is_charged_in_hours_that_fill_the_account),
        TEST(usage_without_requests_is_exported),
        TEST(server_that_is_a_node_is_billed_once),
        TEST(account_of_another_controller_closes_with_its_owner_and_expires),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
