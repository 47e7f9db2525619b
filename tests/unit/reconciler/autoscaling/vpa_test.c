/* Tests the VerticalPodAutoscaler's recommender, rollouts and Server sizing. */
#include <stdio.h>

#include "api/admission/review.h"
#include "lib/json/build.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "reconciler/autoscaling/vpa_recommend.h"
#include "reconciler/engine/condition.h"
#include "tests/unit/reconciler/settle.h"

#define MI(n) ((uint64_t)(n) << 20)
#define CONTAINERS                                                                                 \
    "\"containers\":[{\"name\":\"main\",\"image\":\"i\",\"resources\":{"                           \
    "\"requests\":{\"cpu\":\"300m\",\"memory\":\"1Gi\"},"                                          \
    "\"limits\":{\"cpu\":\"1\",\"memory\":\"2Gi\"}}}]"
#define VPA    world_ref("autoscaling.k8s.io", "verticalpodautoscalers", "t", "v")
#define SERVER world_ref("infra.tutti.dev", "servers", "t", "db")

struct fixture {
    struct world *world;
    struct tt_metric_store *metrics;
    struct tt_resource_usage usage; /* of every pod and of the Node */
    size_t pod_count;
};

static struct tt_object_ref pod_ref(size_t i)
{
    static const char *const names[] = {"web-0", "web-1", "web-2"};
    return world_ref("", "pods", "t", names[i]);
}

static yyjson_val *stored(struct fixture *f, struct tt_object_ref ref)
{
    TT_AUTO(tt_pass) pass = world_pass(f->world);
    struct tt_view view;
    yyjson_doc *doc;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_arena_reset(f->world->scratch);
    assert_int_equal(tt_json_read(f->world->scratch, view.item->value.bytes, &doc, NULL), 0);
    return yyjson_doc_get_root(doc);
}

static const char *text(struct fixture *f, struct tt_object_ref ref, const char *dotted)
{
    const char *value = yyjson_get_str(tt_json_get(stored(f, ref), dotted));
    return value != NULL ? value : "";
}

static struct tt_size size_of(struct fixture *f, size_t pod)
{
    return tt_size_of(
        yyjson_arr_get_first(tt_json_get(stored(f, pod_ref(pod)), "spec.containers")));
}

static void set(struct fixture *f, struct tt_object_ref ref, const char *dotted, const char *json)
{
    struct tt_pass *pass = world_pass(f->world);
    struct tt_view view;
    struct tt_object object;
    yyjson_doc *doc;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(json), &doc, NULL), 0);
    assert_true(tt_json_set(object.doc, object.root, dotted,
                            yyjson_val_mut_copy(object.doc, yyjson_doc_get_root(doc))));
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), 0);
    world_commit(f->world, pass);
}

/* Reports the pod's desired size as actual, as its agent would. */
static void report(struct fixture *f, size_t pod, bool is_ready)
{
    TT_AUTO_BUF struct tt_buf json;
    char now[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(f->world->now_ms, now);
    tt_buf_init(&json, 4096);
    tt_buf_c(&json, "{\"phase\":\"Running\",\"conditions\":[");
    for (size_t i = 0; i < 2; i++) {
        tt_buf_printf(&json, "{\"type\":\"%s\",\"status\":\"%s\",\"lastTransitionTime\":\"%s\"}%s",
                      i == 0 ? "Ready" : "ContainersReady", is_ready ? "True" : "False", now,
                      i == 0 ? "," : "]");
    }
    tt_buf_printf(&json,
                  ",\"containerStatuses\":[{\"name\":\"main\",\"ready\":%s,\"state\":{"
                  "\"running\":{\"startedAt\":\"2023-01-01T00:00:00Z\"}},\"resources\":",
                  is_ready ? "true" : "false");
    yyjson_val *containers = tt_json_get(stored(f, pod_ref(pod)), "spec.containers");
    tt_json_write(&json, yyjson_obj_get(yyjson_arr_get_first(containers), "resources"));
    tt_buf_c(&json, "}]}");
    set(f, pod_ref(pod), "status", json.ptr);
}

static void sample(struct fixture *f, const struct tt_metrics_target *target)
{
    const struct tt_workload_ref workload = {target->ns, TT_STR("Pod"), target->name};
    struct tt_metrics metrics = {.window_ms = 1000,
                                 .usage = f->usage,
                                 .container_count = target->ns.len > 0,
                                 .containers = {{"main", f->usage}}};
    if (tt_metric_store_put(f->metrics, target, TT_STR("db"), &metrics)) {
        return;
    }
    assert_int_equal(tt_metric_store_register(f->metrics, target, TT_STR("db"), &workload, NULL),
                     0);
    assert_true(tt_metric_store_put(f->metrics, target, TT_STR("db"), &metrics));
}

static void run_for(struct fixture *f, unsigned seconds)
{
    for (unsigned s = 0; s < seconds; s++) {
        f->world->now_ms += 1000;
        sample(f, &(struct tt_metrics_target){TT_STR(""), TT_STR("db"), TT_STR("node")});
        for (size_t i = 0; i < f->pod_count; i++) {
            sample(f, &(struct tt_metrics_target){TT_STR("t"), pod_ref(i).name,
                                                  tt_str_c(text(f, pod_ref(i), "metadata.uid"))});
        }
        world_run(f->world);
    }
}

static void add_pod(struct fixture *f)
{
    char json[1024];
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"web-%zu\",\"ownerReferences\":[{\"apiVersion\":\"apps/v1\","
        "\"kind\":\"StatefulSet\",\"name\":\"web\",\"uid\":\"u\",\"controller\":true}]},"
        "\"spec\":{" CONTAINERS "}}",
        f->pod_count);
    world_create(f->world, "v1", "Pod", "t", json);
    report(f, f->pod_count++, true);
}

static void add_vpa(struct fixture *f, const char *kind, const char *policy)
{
    char json[1024];
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"v\"},\"spec\":{\"targetRef\":{\"kind\":\"%s\",\"name\":\"%s\"},"
        "\"updatePolicy\":{\"canarySeconds\":10,%s}}}",
        kind, strcmp(kind, "Server") == 0 ? "db" : "web", policy);
    world_create(f->world, "autoscaling.k8s.io/v1", "VerticalPodAutoscaler", "t", json);
    run_for(f, 1);
}

static int setup(void **state)
{
    struct fixture *f = *state = TT_NEW(struct fixture);
    f->world = world_new();
    f->metrics = tt_metric_store_new(&f->world->clock);
    f->usage = (struct tt_resource_usage){100000000, MI(200), 0};
    world_add(f->world, tt_vpa_controller_new(&(struct tt_domain_env){.metrics = f->metrics}));
    world_create(
        f->world, "apps/v1", "StatefulSet", "t",
        "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
        "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{" CONTAINERS "}}}}");
    add_pod(f);
    add_pod(f);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_metric_store_free(f->metrics);
    world_free(f->world);
    tt_free(f);
    return 0;
}

static void memory_follows_an_old_peak_and_cpu_forgets_it(void **state)
{
    TT_AUTO_FREE struct tt_usage_hour *hours = tt_xcalloc(190, sizeof *hours);
    struct vpa_usage usage = {.hours = hours, .now_ms = UINT64_C(190) * TT_USAGE_HOUR_MS};
    struct vpa_estimate estimate;
    (void)state;
    assert_false(vpa_recommend(&usage, &estimate));
    for (; usage.hour_count < 190; usage.hour_count++) {
        bool is_old = usage.hour_count < 48;
        hours[usage.hour_count] =
            (struct tt_usage_hour){.hour = usage.hour_count,
                                   .covered_s = 3600,
                                   .cpu_p95_nanocores = is_old ? 2000000000 : 200000000,
                                   .memory_peak_bytes = MI(100)};
    }
    hours[0].memory_peak_bytes = MI(1000);
    assert_true(vpa_recommend(&usage, &estimate));
    assert_int_equal(estimate.target[TT_CPU], 230);
    assert_int_equal(estimate.target[TT_MEMORY], MI(1150));
    hours[0].memory_peak_bytes = UINT64_MAX;
    assert_true(vpa_recommend(&usage, &estimate));
    assert_int_equal(estimate.target[TT_MEMORY], TT_AMOUNT_MAX);
}

static void off_and_short_history_only_recommend(void **state)
{
    struct fixture *f = *state;
    add_vpa(f, "StatefulSet", "\"updateMode\":\"Off\",\"minHistorySeconds\":0");
    yyjson_val *list =
        tt_json_get(stored(f, VPA), "status.recommendation.containerRecommendations");
    assert_string_equal(yyjson_get_str(tt_json_get(yyjson_arr_get_first(list), "target.cpu")),
                        "115m");
    set(f, VPA, "spec.updatePolicy", "{\"updateMode\":\"Auto\"}");
    run_for(f, 80);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "");
    assert_int_equal(size_of(f, 0).requests[TT_CPU] + size_of(f, 1).requests[TT_CPU], 600);
}

static void unmeasured_pod_prevents_a_decrease(void **state)
{
    struct fixture *f = *state;
    f->pod_count = 1; /* the second pod gets no samples */
    add_vpa(f, "StatefulSet", "\"minHistorySeconds\":0");
    run_for(f, 80);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "");
    f->pod_count = 2;
    run_for(f, 80);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "Canary");
}

/* Starts a decrease and returns the canary. */
static size_t start_canary(struct fixture *f)
{
    add_vpa(f, "StatefulSet", "\"minHistorySeconds\":0");
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "Canary");
    size_t canary = strcmp(text(f, VPA, "status.rollout.pod"), "web-1") == 0;
    assert_int_equal(size_of(f, canary).requests[TT_MEMORY], MI(230));
    assert_int_equal(size_of(f, canary).limits[TT_MEMORY], MI(460));
    assert_int_equal(size_of(f, 1 - canary).requests[TT_MEMORY], MI(1024));
    report(f, canary, true);
    return canary;
}

static void assert_rolled_back(struct fixture *f, const char *cause)
{
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "RolledBack");
    assert_non_null(strstr(text(f, VPA, "status.rollout.message"), cause));
    for (size_t i = 0; i < f->pod_count; i++) {
        assert_int_equal(size_of(f, i).requests[TT_CPU], 300);
        assert_int_equal(size_of(f, i).limits[TT_CPU], 1000);
        report(f, i, true);
    }
    f->usage.throttled_permille = 0;
    run_for(f, 400);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "RolledBack");
}

static void rollout_reaches_all_pods_and_throttling_reverts_it(void **state)
{
    struct fixture *f = *state;
    size_t canary = start_canary(f);
    run_for(f, 15);
    assert_int_equal(size_of(f, 1 - canary).requests[TT_CPU], 115);
    add_pod(f);
    assert_int_equal(size_of(f, 2).requests[TT_CPU], 115);
    f->usage.throttled_permille = 900;
    run_for(f, 40);
    assert_rolled_back(f, "throttled");
}

static void failing_probe_reverts_the_canary(void **state)
{
    struct fixture *f = *state;
    report(f, start_canary(f), false);
    run_for(f, 4);
    assert_rolled_back(f, "readiness probe");
}

/* Adds an OOM kill at `at_ms` to the pod's status. */
static void report_oom_kill(struct fixture *f, size_t pod, uint64_t at_ms)
{
    TT_AUTO_BUF struct tt_buf json;
    char at[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(at_ms, at);
    tt_buf_init(&json, 4096);
    tt_buf_printf(&json,
                  "[{\"name\":\"main\",\"ready\":true,\"lastState\":{\"terminated\":{"
                  "\"reason\":\"OOMKilled\",\"finishedAt\":\"%s\"}},\"resources\":",
                  at);
    yyjson_val *statuses = tt_json_get(stored(f, pod_ref(pod)), "status.containerStatuses");
    tt_json_write(&json, yyjson_obj_get(yyjson_arr_get_first(statuses), "resources"));
    tt_buf_c(&json, "}]");
    set(f, pod_ref(pod), "status.containerStatuses", json.ptr);
}

static const char *memory_floor(struct fixture *f)
{
    yyjson_val *floor = yyjson_arr_get_first(tt_json_get(stored(f, VPA), "status.floors"));
    return yyjson_get_str(tt_json_get(floor, "requests.memory"));
}

/* Returns a canary that was OOM-killed at 460Mi. Its node has yet to restore the limit of 2Gi. */
static size_t start_oom_rollback(struct fixture *f)
{
    size_t canary = start_canary(f);
    report_oom_kill(f, canary, f->world->now_ms);
    run_for(f, 4);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "RolledBack");
    assert_int_equal(size_of(f, canary).limits[TT_MEMORY], MI(2048));
    assert_string_equal(memory_floor(f), "1Gi");
    return canary;
}

static void oom_kill_is_not_attributed_to_a_later_limit(void **state)
{
    struct fixture *f = *state;
    size_t canary = start_oom_rollback(f);
    run_for(f, 60);
    uint64_t killed_ms = f->world->now_ms;
    report_oom_kill(f, canary, killed_ms);
    run_for(f, 20);
    assert_string_equal(memory_floor(f), "1Gi");
    report(f, canary, true);
    report_oom_kill(f, canary, killed_ms);
    run_for(f, 20);
    assert_string_equal(memory_floor(f), "1Gi");
    report_oom_kill(f, canary, f->world->now_ms);
    run_for(f, 20);
    assert_string_equal(memory_floor(f), "2458Mi");
}

static void oom_kill_reported_with_the_rollback_is_attributed_to_the_lower_limit(void **state)
{
    struct fixture *f = *state;
    size_t canary = start_oom_rollback(f);
    report(f, canary, true);
    report_oom_kill(f, canary, f->world->now_ms);
    run_for(f, 20);
    assert_string_equal(memory_floor(f), "1Gi");
}

static void restart_on_resize(struct tt_object *pod)
{
    yyjson_mut_val *container =
        yyjson_mut_arr_get_first(tt_json_mut_get(pod->root, "spec.containers"));
    assert_true(tt_json_set(pod->doc, container, "resizePolicy",
                            TT_JSON_BUILD(pod->doc, "[{resourceName: %, restartPolicy: %}]",
                                          TT_IN("memory"), TT_IN("RestartContainer"))));
}

static void rollback_restarts_ready_pods_one_at_a_time(void **state)
{
    struct fixture *f = *state;
    start_canary(f);
    run_for(f, 15);
    add_pod(f);
    for (size_t i = 0; i < 3; i++) {
        world_edit(f->world, pod_ref(i), restart_on_resize);
        report(f, i, i != 2);
    }
    static const size_t order[] = {2, 0, 1};
    for (size_t step = 0; step < 3; step++) {
        run_for(f, 20);
        report(f, order[step], false);
        run_for(f, 20);
        for (size_t i = 0; i < 3; i++) {
            assert_int_equal(size_of(f, order[i]).requests[TT_CPU], i <= step ? 300 : 115);
        }
        report(f, order[step], true);
    }
    assert_rolled_back(f, "readiness probe");
}

static void stopped_target_keeps_its_requests(void **state)
{
    struct fixture *f = *state;
    const struct tt_object_ref target = world_ref("apps", "statefulsets", "t", "web");
    add_vpa(f, "StatefulSet", "\"updateMode\":\"Auto\"");
    set(f, target, "status.scaling", "{\"bounds\":[{\"source\":\"Schedule\",\"max\":0}]}");
    for (size_t i = 0; i < 2; i++) {
        set(f, pod_ref(i), "status.phase", "\"Failed\""); /* leaves the usage, but no canary */
    }
    f->usage.memory_bytes = MI(1900);
    run_for(f, 40);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "");
    set(f, target, "status.scaling", "{\"phase\":\"Starting\"}");
    run_for(f, 20);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "");
    set(f, VPA, "spec.resourcePolicy",
        "{\"containerPolicies\":[{\"containerName\":\"*\",\"maxAllowed\":{\"cpu\":\"200m\"}}]}");
    run_for(f, 16);
    add_pod(f);
    assert_int_equal(size_of(f, 2).requests[TT_CPU], 200);
    assert_int_equal(size_of(f, 2).requests[TT_MEMORY], MI(1024));
    run_for(f, 16);
    assert_true(size_of(f, 2).requests[TT_MEMORY] > (int64_t)MI(1024));
}

static void resource_of_an_hpa_is_not_changed(void **state)
{
    struct fixture *f = *state;
    world_create(f->world, "autoscaling/v2", "HorizontalPodAutoscaler", "t",
                 "{\"metadata\":{\"name\":\"h\"},\"spec\":{\"maxReplicas\":3,\"scaleTargetRef\":"
                 "{\"apiVersion\":\"apps/v1\",\"kind\":\"StatefulSet\",\"name\":\"web\"}}}");
    assert_int_equal(size_of(f, start_canary(f)).requests[TT_CPU], 300);
}

static void set_power(struct fixture *f, const char *state)
{
    set(f, SERVER, "spec.powerState", state);
    set(f, SERVER, "status.powerState", state);
    run_for(f, 3);
}

static void server_changes_type_only_while_stopped(void **state)
{
    struct fixture *f = *state;
    f->pod_count = 0;
    world_create(f->world, "cost.tutti.dev/v1", "PriceBook", "",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"prices\":["
                 "{\"provider\":\"aws\",\"sku\":\"t3.large\",\"price\":0.08,\"cpu\":\"2\","
                 "\"memory\":\"8Gi\"},"
                 "{\"provider\":\"aws\",\"sku\":\"t3.small\",\"price\":0.02,\"cpu\":\"2\","
                 "\"memory\":\"2Gi\"},"
                 "{\"provider\":\"aws\",\"sku\":\"t4g.small\",\"price\":0.01,\"cpu\":\"2\","
                 "\"memory\":\"2Gi\"}]}}");
    world_create(
        f->world, "infra.tutti.dev/v1", "Server", "t",
        "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"aws\":{\"region\":\"r\",\"imageId\":\"ami-1\","
        "\"instanceType\":\"t3.large\",\"credentialsSecretRef\":{\"name\":\"s\"}}}}");
    world_create(f->world, "v1", "Node", "", "{\"metadata\":{\"name\":\"db\"}}");
    set(f, world_ref("", "nodes", "", "db"), "status.addresses",
        "[{\"type\":\"InternalIP\",\"address\":\"10.0.0.1\"}]");
    add_vpa(f, "Server", "\"minHistorySeconds\":0");
    run_for(f, 300);
    assert_string_equal(text(f, VPA, "status.recommendation.instanceType"),
                        ""); /* another machine */
    set(f, SERVER, "status.address", "\"10.0.0.1\"");
    run_for(f, 3);
    assert_string_equal(text(f, VPA, "status.recommendation.instanceType"), "t3.small");
    assert_string_equal(text(f, VPA, "status.recommendation.monthlySaving"), "43.80 USD");
    assert_string_equal(text(f, SERVER, "status.instanceType"), "");
    set_power(f, "\"Stopped\"");
    assert_string_equal(text(f, SERVER, "status.instanceType"), "t3.small");
    set_power(f, "\"Running\"");
    f->usage.memory_bytes = MI(2000);
    run_for(f, 20);
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "RolledBack");
    assert_string_equal(text(f, SERVER, "status.instanceType"), "t3.small");
    set_power(f, "\"Stopped\"");
    assert_string_equal(text(f, SERVER, "status.instanceType"), "t3.large");
}

static void other_provider_is_resized_only_if_it_can(void **state)
{
    struct fixture *f = *state;
    f->pod_count = 0;
    world_create(f->world, "cost.tutti.dev/v1", "PriceBook", "",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"prices\":["
                 "{\"provider\":\"az\",\"sku\":\"Standard_D16s_v5\",\"price\":0.8,\"cpu\":\"16\","
                 "\"memory\":\"64Gi\"},"
                 "{\"provider\":\"az\",\"sku\":\"Standard_D2s_v5\",\"price\":0.1,\"cpu\":\"2\","
                 "\"memory\":\"8Gi\"},"
                 "{\"provider\":\"az\",\"sku\":\"Standard_D2ps_v5\",\"price\":0.07,\"cpu\":\"2\","
                 "\"memory\":\"8Gi\"}]}}");
    world_create(f->world, "infra.tutti.dev/v1", "Server", "t",
                 "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"provider\":\"az\","
                 "\"settings\":{\"size\":\"Standard_D16s_v5\"}}}");
    world_create(f->world, "v1", "Node", "", "{\"metadata\":{\"name\":\"db\"}}");
    set(f, world_ref("", "nodes", "", "db"), "status.addresses",
        "[{\"type\":\"InternalIP\",\"address\":\"10.0.0.1\"}]");
    set(f, SERVER, "status.address", "\"10.0.0.1\"");
    add_vpa(f, "Server", "\"minHistorySeconds\":0");
    run_for(f, 300);
    set_power(f, "\"Stopped\"");
    assert_string_equal(text(f, VPA, "status.recommendation.instanceType"), "Standard_D2s_v5");
    assert_string_equal(text(f, SERVER, "status.instanceType"), "");
    set(f, SERVER, "status.resizable", "true");
    run_for(f, 3);
    assert_string_equal(text(f, SERVER, "status.instanceType"), "Standard_D2s_v5");
}

/* Runs one pass of the VPA with the stored admission policies. */
static void reconcile_with_policies(struct fixture *f)
{
    struct tt_webhooks webhooks = {0};
    struct tt_reviews reviews = {0};
    struct tt_pass *pass = world_pass_for(f->world, 0, TT_STR("t/v"));
    assert_int_equal(tt_webhooks_refresh(&webhooks, pass->version, NULL), TT_OK);
    tt_reviews_begin(&reviews, &webhooks);
    pass->reviews = &reviews;
    assert_int_equal(tt_controller_reconcile(f->world->controllers[0], pass, pass->key, NULL), 0);
    world_commit(f->world, pass);
    tt_reviews_fini(&reviews);
    tt_webhooks_fini(&webhooks);
}

/* Creates a policy of the kind `kind` on the creation of Servers, and its binding. */
static void add_policy(struct fixture *f, const char *kind, const char *rules, const char *actions)
{
    TT_AUTO_FREE char *binding_kind = tt_xasprintf("%sBinding", kind);
    TT_AUTO_FREE char *binding =
        tt_xasprintf("{\"metadata\":{\"name\":\"x\"},\"spec\":{\"policyName\":\"x\"%s}}", actions);
    TT_AUTO_FREE char *policy = tt_xasprintf(
        "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"matchConstraints\":{\"resourceRules\":[{"
        "\"apiGroups\":[\"*\"],\"apiVersions\":[\"*\"],\"operations\":[\"CREATE\"],"
        "\"resources\":[\"servers\"]}]},%s}}",
        rules);
    world_create(f->world, "admissionregistration.k8s.io/v1", kind, "", policy);
    world_create(f->world, "admissionregistration.k8s.io/v1", binding_kind, "", binding);
}

/* Lets the VPA require `memory`, and returns the type that it has then set for the Server. */
static const char *type_for(struct fixture *f, const char *memory)
{
    TT_AUTO_FREE char *policy = tt_xasprintf(
        "{\"containerPolicies\":[{\"containerName\":\"*\",\"minAllowed\":{\"memory\":\"%s\"}}]}",
        memory);
    set(f, VPA, "spec.resourcePolicy", policy);
    reconcile_with_policies(f);
    return text(f, SERVER, "status.instanceType");
}

static void add_stopped_server(struct fixture *f)
{
    f->pod_count = 0;
    world_create(
        f->world, "cost.tutti.dev/v1", "PriceBook", "",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"prices\":["
        "{\"provider\":\"v\",\"sku\":\"s\",\"price\":1,\"cpu\":\"2\",\"memory\":\"2Gi\"},"
        "{\"provider\":\"v\",\"sku\":\"m\",\"price\":2,\"cpu\":\"2\",\"memory\":\"4Gi\"},"
        "{\"provider\":\"v\",\"sku\":\"l\",\"price\":4,\"cpu\":\"2\",\"memory\":\"8Gi\"}]}}");
    /* The provider ignores `instanceType`, which must not hide `size` from the policy. */
    world_create(f->world, "infra.tutti.dev/v1", "Server", "t",
                 "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"provider\":\"v\","
                 "\"settings\":{\"instanceType\":\"s\",\"size\":\"s\"}}}");
    world_create(f->world, "v1", "Node", "", "{\"metadata\":{\"name\":\"db\"}}");
    set(f, world_ref("", "nodes", "", "db"), "status.addresses",
        "[{\"type\":\"InternalIP\",\"address\":\"10.0.0.1\"}]");
    set(f, SERVER, "status", "{\"address\":\"10.0.0.1\",\"resizable\":true}");
    add_vpa(f, "Server", "\"minHistorySeconds\":0");
    run_for(f, 300);
    set_power(f, "\"Stopped\"");
}

static void fail_start(struct fixture *f)
{
    set(f, SERVER, "status.powerState", "\"Starting\"");
    set(f, SERVER, "status.conditions",
        "[{\"type\":\"Ready\",\"status\":\"False\",\"reason\":\"StartFailed\",\"message\":\"\","
        "\"lastTransitionTime\":\"2023-01-01T00:00:00Z\"}]");
    run_for(f, 3);
    set(f, SERVER, "status.conditions", "[]");
    set_power(f, "\"Stopped\"");
}

static void failed_start_reverts_only_a_type_that_has_never_run(void **state)
{
    struct fixture *f = *state;
    add_stopped_server(f);
    assert_string_equal(type_for(f, "4Gi"), "m");
    set_power(f, "\"Running\"");
    set_power(f, "\"Stopped\"");
    fail_start(f);
    assert_string_equal(text(f, SERVER, "status.instanceType"), "m");
    assert_string_equal(type_for(f, "8Gi"), "l");
    fail_start(f);
    assert_string_equal(text(f, SERVER, "status.instanceType"), "m");
}

static void admission_restricts_the_instance_type(void **state)
{
    struct fixture *f = *state;
    add_stopped_server(f);
    add_policy(f, "ValidatingAdmissionPolicy",
               "\"validations\":[{\"expression\":\"object.spec.settings.size != 'l'\"}]",
               ",\"validationActions\":[\"Deny\"]");
    assert_string_equal(type_for(f, "8Gi"), "");
    assert_string_equal(text(f, VPA, "status.recommendation.instanceType"), "l");
    assert_string_equal(text(f, VPA, "status.rollout.phase"), "");
    assert_string_equal(type_for(f, "4Gi"), "m");

    /* A rollback is reviewed too. */
    set(f, VPA, "status.rollout.phase", "\"RolledBack\"");
    set(f, VPA, "status.rollout.previousInstanceType", "\"l\"");
    assert_string_equal(type_for(f, "4Gi"), "m");
    set(f, VPA, "status.rollout.previousInstanceType", "\"s\"");
    assert_string_equal(type_for(f, "4Gi"), "s");

    set(f, VPA, "status.rollout", "{}");
    add_policy(f, "MutatingAdmissionPolicy",
               "\"reinvocationPolicy\":\"Never\",\"mutations\":[{\"patchType\":\"JSONPatch\","
               "\"jsonPatch\":{\"expression\":"
               "\"[JSONPatch{op: 'add', path: '/spec/settings/size', value: 's'}]\"}}]",
               "");
    assert_string_equal(type_for(f, "4Gi"), "s");
    const struct tt_view vpa = {.root = stored(f, VPA)};
    assert_true(tt_str_ends(tt_json_get_str(tt_view_condition(&vpa, "Ready"), "message"),
                            TT_STR("replaces the type")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(memory_follows_an_old_peak_and_cpu_forgets_it),
        cmocka_unit_test_setup_teardown(off_and_short_history_only_recommend, setup, teardown),
        cmocka_unit_test_setup_teardown(rollout_reaches_all_pods_and_throttling_reverts_it, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(failing_probe_reverts_the_canary, setup, teardown),
        cmocka_unit_test_setup_teardown(oom_kill_is_not_attributed_to_a_later_limit, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            oom_kill_reported_with_the_rollback_is_attributed_to_the_lower_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(rollback_restarts_ready_pods_one_at_a_time, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(stopped_target_keeps_its_requests, setup, teardown),
        cmocka_unit_test_setup_teardown(resource_of_an_hpa_is_not_changed, setup, teardown),
        cmocka_unit_test_setup_teardown(unmeasured_pod_prevents_a_decrease, setup, teardown),
        cmocka_unit_test_setup_teardown(server_changes_type_only_while_stopped, setup, teardown),
        cmocka_unit_test_setup_teardown(other_provider_is_resized_only_if_it_can, setup, teardown),
        cmocka_unit_test_setup_teardown(failed_start_reverts_only_a_type_that_has_never_run, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(admission_restricts_the_instance_type, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
