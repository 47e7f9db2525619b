/* Tests how NetworkPolicies resolve to addresses: the cases in
 * tests/golden/containers/isolation.json, and updates when pods, labels and policies change. */
#include "base/cpu_share.h"
#include "base/file.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "reconciler/containers/containers.h"
#include "reconciler/engine/backpressure/backpressure.h"
#include "tests/unit/reconciler/settle.h"

static void add_pod(struct world *world, yyjson_val *from)
{
    struct tt_view view;
    struct tt_object pod;
    char json[1024];
    struct tt_str name = tt_json_get_str(from, "name");
    struct tt_str ns = tt_json_get_str(from, "namespace");
    TT_AUTO_BUF struct tt_buf labels;
    tt_buf_init(&labels, 512);
    tt_json_write(&labels, yyjson_obj_get(from, "labels"));
    ns = ns.len > 0 ? ns : TT_STR("default");
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"%.*s\",\"labels\":%.*s},\"spec\":{\"nodeName\":\"n1\","
        "\"hostNetwork\":%s,\"containers\":[{\"name\":\"main\",\"image\":\"i\","
        "\"ports\":[{\"name\":\"www\",\"containerPort\":%lld,\"protocol\":\"TCP\"}]}]}}",
        TT_STR_ARG(name), (int)labels.len, labels.ptr,
        yyjson_is_true(yyjson_obj_get(from, "hostNetwork")) ? "true" : "false",
        (long long)tt_json_get_i64(from, "www", 80));
    char space[64];
    char id[64];
    (void)snprintf(space, sizeof space, "%.*s", TT_STR_ARG(ns));
    (void)snprintf(id, sizeof id, "%.*s", TT_STR_ARG(name));
    world_create(world, "v1", "Pod", space, json);
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", space, id);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &pod, NULL), 0);
    yyjson_mut_val *status =
        TT_JSON_BUILD(pod.doc, "{podIP: %?, phase: %?}", TT_IN(tt_json_get_str(from, "ip")),
                      TT_IN(tt_json_get_str(from, "phase")));
    assert_true(tt_json_set(pod.doc, pod.root, "status", status));
    assert_int_equal(tt_pass_replace(pass, &view, &pod, NULL), 0);
    world_commit(world, pass);
}

static void write_list(yyjson_val *list, struct tt_buf *out)
{
    size_t i, n;
    yyjson_val *item;
    yyjson_arr_foreach(list, i, n, item)
    {
        tt_buf_c(out, i > 0 ? "," : "");
        if (yyjson_is_str(item)) {
            tt_buf_str(out, tt_json_str_of(item));
        } else {
            int64_t number;
            assert_true(tt_json_to_i64(item, &number));
            tt_buf_printf(out, "%d", (int)number);
        }
    }
}

static void write_traffic(yyjson_val *policy, const char *side, struct tt_buf *out)
{
    size_t i, n, j, m;
    yyjson_val *traffic;
    yyjson_val *ports;
    yyjson_arr_foreach(yyjson_obj_get(policy, side), i, n, traffic)
    {
        yyjson_arr_foreach(yyjson_obj_get(traffic, "ports"), j, m, ports)
        {
            tt_buf_printf(out, "%.*s %s ", TT_STR_ARG(tt_json_get_str(policy, "name")), side);
            write_list(yyjson_obj_get(traffic, "peers"), out);
            tt_buf_printf(out, " %.*s %d-%d", TT_STR_ARG(tt_json_get_str(ports, "protocol")),
                          (int)tt_json_get_i64(ports, "first", 0),
                          (int)tt_json_get_i64(ports, "last", 0));
            tt_buf_c(out, yyjson_obj_get(ports, "pods") != NULL ? " at " : "");
            write_list(yyjson_obj_get(ports, "pods"), out);
            tt_buf_char(out, '\n');
        }
    }
}

/* Writes a line such as "web 10.244.0.2 ingress 0,1 egress 0" for each pod, then the traffic that
 * the policies allow. */
static void write_isolation(struct world *world, const char *ns, struct tt_buf *out)
{
    struct tt_view view;
    size_t i, n;
    yyjson_val *item;
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref =
        world_ref("network.tutti.dev", "networkisolations", ns, "policies");
    tt_buf_reset(out);
    tt_buf_c(out, "");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    if (view.item == NULL) {
        tt_buf_c(out, "none\n");
    }
    yyjson_arr_foreach(view.item != NULL ? tt_json_get(view.root, "pods") : NULL, i, n, item)
    {
        assert_true(tt_json_get_str(item, "uid").len > 0);
        tt_buf_printf(out, "%.*s %.*s ingress ", TT_STR_ARG(tt_json_get_str(item, "name")),
                      TT_STR_ARG(tt_json_get_str(item, "address")));
        write_list(yyjson_obj_get(item, "ingress"), out);
        tt_buf_c(out, " egress ");
        write_list(yyjson_obj_get(item, "egress"), out);
        tt_buf_char(out, '\n');
    }
    yyjson_arr_foreach(view.item != NULL ? tt_json_get(view.root, "policies") : NULL, i, n, item)
    {
        write_traffic(item, "ingress", out);
        write_traffic(item, "egress", out);
    }
    tt_pass_free(pass);
}

static void assert_isolation(struct world *world, const char *expected)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    write_isolation(world, "default", &text);
    assert_string_equal(text.ptr, expected);
}

static void create(struct world *world, const char *kind, const char *ns, yyjson_val *object)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    tt_json_write(&text, object);
    world_create(world, tt_str_eq_c(tt_str_c(kind), "Namespace") ? "v1" : "networking.k8s.io/v1",
                 kind, ns, text.ptr);
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_isolation_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void check_case(yyjson_val *one)
{
    TT_AUTO_BUF struct tt_buf expected;
    void *world = NULL;
    size_t i, n;
    yyjson_val *item;
    assert_int_equal(setup(&world), 0);
    print_message("case: %.*s\n", TT_STR_ARG(tt_json_get_str(one, "name")));
    yyjson_arr_foreach(yyjson_obj_get(one, "namespaces"), i, n, item)
    {
        create(world, "Namespace", "", item);
    }
    yyjson_arr_foreach(yyjson_obj_get(one, "policies"), i, n, item)
    {
        create(world, "NetworkPolicy", "default", item);
    }
    yyjson_arr_foreach(yyjson_obj_get(one, "pods"), i, n, item)
    {
        add_pod(world, item);
    }
    world_settle(world);
    tt_buf_init(&expected, 1 << 16);
    yyjson_arr_foreach(yyjson_obj_get(one, "isolation"), i, n, item)
    {
        tt_buf_printf(&expected, "%s\n", yyjson_get_str(item));
    }
    assert_isolation(world, expected.ptr);
    assert_int_equal(teardown(&world), 0);
}

static void policies_resolve_to_addresses(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 16, 1 << 24);
    TT_AUTO_BUF struct tt_buf file = {0};
    yyjson_doc *doc = NULL;
    size_t i, n;
    yyjson_val *one;
    (void)state; /* each case creates its own world */
    assert_int_equal(tt_file_read("tests/golden/containers/isolation.json", 1 << 20, &file, NULL),
                     0);
    assert_int_equal(tt_json_read(arena, tt_buf_view(&file), &doc, NULL), 0);
    yyjson_arr_foreach(yyjson_doc_get_root(doc), i, n, one)
    {
        check_case(one);
    }
    assert_true(n > 0);
}

/* ---- changes ---- */

static const char from_friends[] =
    "{\"metadata\":{\"name\":\"friends\"},\"spec\":{\"podSelector\":{\"matchLabels\":{\"app\":"
    "\"db\"}},\"ingress\":[{\"from\":[{\"namespaceSelector\":{\"matchLabels\":{\"team\":\"a\"}}}]}]"
    "}}";

static void add(struct world *world, const char *json)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_str_c(json), &doc, NULL), 0);
    add_pod(world, yyjson_doc_get_root(doc));
}

static void join_team(struct tt_object *ns)
{
    assert_true(tt_json_set_str(ns->doc, ns->root, "metadata.labels.team", TT_STR("a")));
}

static void label_as_web(struct tt_object *pod)
{
    assert_true(tt_json_set_str(pod->doc, pod->root, "metadata.labels.app", TT_STR("web")));
}

static void set_ready(struct tt_object *pod)
{
    yyjson_mut_val *ready =
        TT_JSON_BUILD(pod->doc, "[{type: %, status: %}]", TT_IN("Ready"), TT_IN("True"));
    assert_true(tt_json_set(pod->doc, pod->root, "status.conditions", ready));
}

static void label_changes_apply_immediately(void **state)
{
    struct world *world = *state;
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", from_friends);
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    add(world, "{\"namespace\":\"other\",\"name\":\"c\",\"ip\":\"10.244.1.2\",\"labels\":{}}");
    world_settle(world);
    assert_isolation(world, "db 10.244.0.2 ingress 0 egress \n");
    world_edit(world, world_ref("", "namespaces", "", "other"), join_team);
    world_settle(world);
    assert_isolation(world, "db 10.244.0.2 ingress 0 egress \n"
                            "friends ingress 10.244.1.2 All 0-0\n");
    world_edit(world, world_ref("", "pods", "default", "db"), label_as_web);
    world_settle(world);
    assert_isolation(world, "db 10.244.0.2 ingress  egress \n"
                            "friends ingress 10.244.1.2 All 0-0\n");
}

static void without_policies_nothing_is_isolated(void **state)
{
    struct world *world = *state;
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    world_settle(world);
    assert_isolation(world, "none\n");
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", from_friends);
    world_settle(world);
    assert_isolation(world, "db 10.244.0.2 ingress 0 egress \n");
    world_delete(world, world_ref("network.tutti.dev", "networkisolations", "default", "policies"));
    world_settle(world); /* a deleted NetworkIsolation is recreated */
    assert_isolation(world, "db 10.244.0.2 ingress 0 egress \n");
    world_delete(world, world_ref("networking.k8s.io", "networkpolicies", "default", "friends"));
    world_settle(world);
    assert_isolation(world, "none\n");
}

static void readiness_change_causes_no_reconcile(void **state)
{
    struct world *world = *state;
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", from_friends);
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    world_settle(world);
    world_edit(world, world_ref("", "pods", "default", "db"), set_ready);
    assert_false(world_step(world, 0));
}

static void annotate(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.annotations.a", TT_STR("b")));
}

static void changes_that_affect_no_rule_cause_no_reconcile(void **state)
{
    struct world *world = *state;
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", from_friends);
    add(world, "{\"namespace\":\"other\",\"name\":\"pending\",\"labels\":{}}");
    world_settle(world);
    world_edit(world, world_ref("", "pods", "other", "pending"), label_as_web);
    assert_false(world_step(world, 0));
    world_edit(world, world_ref("", "namespaces", "", "other"), annotate);
    assert_false(world_step(world, 0));
}

static void other_namespaces_pods_are_parsed_only_after_a_change(void **state)
{
    struct world *world = *state;
    world_create(
        world, "networking.k8s.io/v1", "NetworkPolicy", "default",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"podSelector\":{},\"ingress\":[{\"from\":[{"
        "\"namespaceSelector\":{},\"podSelector\":{\"matchLabels\":{\"app\":\"web\"}}}]}]}}");
    add(world, "{\"namespace\":\"other\",\"name\":\"c\",\"ip\":\"10.244.1.2\",\"labels\":{}}");
    world_settle(world);
    assert_isolation(world, "");
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, TT_STR("default/"), NULL),
                     TT_OK);
    const struct tt_item *policy =
        tt_version_get(pass->version, TT_STR("o/networking.k8s.io/networkpolicies/default/p"));
    assert_int_equal(pass->scanned_size, policy->value.bytes.len);
    world_edit(world, world_ref("", "pods", "other", "c"), label_as_web);
    world_settle(world);
    assert_isolation(world, "p ingress 10.244.1.2 All 0-0\n");
}

static void set_oversized_selector(struct tt_object *policy)
{
    yyjson_mut_val *selector =
        TT_JSON_BUILD(policy->doc, "{matchExpressions: [{key: %, operator: %, values: []}]}",
                      TT_IN("app"), TT_IN("In"));
    yyjson_mut_val *first = yyjson_mut_arr_get_first(tt_json_mut_get(selector, "matchExpressions"));
    for (int i = 0; i < 300; i++) {
        assert_true(yyjson_mut_arr_add_strcpy(policy->doc, tt_json_mut_get(first, "values"), "db"));
    }
    assert_true(tt_json_set(policy->doc, policy->root, "spec.podSelector", selector));
}

static void unreadable_policy_fails_closed(void **state)
{
    struct world *world = *state;
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", from_friends);
    world_edit(world, world_ref("networking.k8s.io", "networkpolicies", "default", "friends"),
               set_oversized_selector);
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    world_settle(world);
    assert_isolation(world, ""); /* the object exists but lists no pods */
}

static void rule_that_expands_too_much_fails_closed(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(
        &json,
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"podSelector\":{},\"ingress\":[{\"from\":[");
    for (int i = 0; i < 500; i++) {
        tt_buf_printf(&json, "%s{\"ipBlock\":{\"cidr\":\"11.%d.%d.1/32\"}}", i > 0 ? "," : "",
                      i / 256, i % 256);
    }
    tt_buf_c(&json, "],\"ports\":[");
    for (int i = 1; i <= 500; i++) {
        tt_buf_printf(&json, "%s{\"port\":%d}", i > 1 ? "," : "", i);
    }
    tt_buf_c(&json, "]},{\"ports\":[{\"port\":80}]}]}}");
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", json.ptr);
    world_settle(world);
    assert_isolation(world, "p ingress 0.0.0.0-255.255.255.255 TCP 80-80\n");
    assert_true(world_has_event(world, "NetworkPolicy/p Warning TooManyAddresses"));

    /* A pass that has no memory left for the Event must not fail and keep the previous rules. */
    const struct tt_str key = TT_STR("default/");
    TT_AUTO(tt_pass) roomy = world_pass(world);
    TT_AUTO(tt_pass) tight = world_pass(world);
    assert_int_equal(tt_controller_reconcile(world->controllers[0], roomy, key, NULL), TT_OK);
    assert_non_null(
        tt_arena_alloc(tight->arena, TT_PASS_ARENA_MAX - tt_arena_used(roomy->arena) + 1024));
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_controller_reconcile(world->controllers[0], tight, key, &err), TT_OK);
}

/* Creates a policy with `count` rules that allow all ingress traffic. */
static void create_open_policy(struct world *world, const char *name, int count)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(
        &json, "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"podSelector\":{},\"ingress\":[", name);
    for (int i = 0; i < count; i++) {
        tt_buf_c(&json, i > 0 ? ",{}" : "{}");
    }
    tt_buf_c(&json, "]}}");
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", json.ptr);
}

static void policies_that_exhaust_memory_fail_closed(void **state)
{
    struct world *world = *state;
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    for (char name[] = "a"; name[0] < 'k'; name[0]++) { /* 1.5 MB, less than the size limit */
        create_open_policy(world, name, 50000);
    }
    world_run(world);
    assert_isolation(world, "");
    assert_true(world_has_event(world, "NetworkPolicy/a Warning TooManyAddresses"));
}

static void policies_whose_names_exceed_the_object_fail_closed(void **state)
{
    struct world *world = *state;
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    for (int i = 0; i < 3500; i++) {
        char name[254];
        (void)snprintf(name, sizeof name, "%0253d", i);
        create_open_policy(world, name, 1);
    }
    world_run(world);
    assert_isolation(world, "");
    assert_true(world_has_event(world, "Warning TooManyAddresses"));
}

static void add_open_rule(struct tt_object *policy)
{
    assert_true(yyjson_mut_arr_append(tt_json_mut_get(policy->root, "spec.ingress"),
                                      yyjson_mut_obj(policy->doc)));
}

static void omitted_rule_is_reported_although_nothing_is_written(void **state)
{
    struct world *world = *state;
    create_open_policy(world, "p", 2100);
    world_run(world);
    tt_buf_reset(&world->events);
    world_edit(world, world_ref("networking.k8s.io", "networkpolicies", "default", "p"),
               add_open_rule);
    world_run(world);
    assert_true(world_has_event(world, "NetworkPolicy/p Warning TooManyAddresses"));
}

static void clear_protocol(struct tt_object *policy)
{
    yyjson_mut_val *rules = TT_JSON_BUILD(policy->doc, "[{ports: [{protocol: %}]}]", TT_IN(""));
    assert_true(tt_json_set(policy->doc, policy->root, "spec.ingress", rules));
}

/* An earlier version accepted the empty protocol, which a new NetworkIsolation must not have. */
static void invalid_first_policy_fails_closed(void **state)
{
    struct world *world = *state;
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    create_open_policy(world, "p", 1);
    world_edit(world, world_ref("networking.k8s.io", "networkpolicies", "default", "p"),
               clear_protocol);
    world_run(world);
    assert_true(world_has_event(world, "NetworkPolicy/p Warning FailedResolve"));
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_non_null(tt_version_get(
        pass->version, TT_STR("o/network.tutti.dev/networkisolations/default/policies")));
}

static void rewrites_wait_for_a_write_rate_of_their_own(void **state)
{
    struct world *world = *state;
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"a\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    TT_AUTO(tt_pass) pass = world_pass(world);
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    struct tt_engine engine = {.config.clock = &world->clock,
                               .seen = version,
                               .cpu = tt_cpu_share_new(&world->clock, 0),
                               .appending = tt_map_new(1, tt_free)};
    struct tt_controller other = {.name = "other"};
    struct lane lane = {.engine = &engine, .controller = tt_isolation_controller_new()};
    struct lane other_lane = {.engine = &engine, .controller = &other};
    pass->writes[pass->write_count++] =
        (struct tt_pass_write){.kind = TT_OP_PUT,
                               .key = TT_STR("o/network.tutti.dev/networkisolations/a/policies"),
                               .json.len = 1 << 30};
    uint64_t at_ms = now_ms(&engine);
    (void)backpressure_charge(&lane, TT_STR("a/"), pass);
    assert_true(backpressure_wait_ms(&lane, TT_STR("a/"), at_ms) > 0);
    assert_int_equal(backpressure_wait_ms(&lane, TT_STR("b/"), at_ms), 0);
    assert_int_equal(backpressure_wait_ms(&other_lane, TT_STR("a/"), at_ms), 0);
    other_lane.controller = NULL; /* as for fan-outs */
    assert_int_equal(backpressure_wait_ms(&other_lane, TT_STR("a/"), at_ms), 0);
    tt_controller_free(lane.controller);
    tt_map_free(engine.appending);
    tt_cpu_share_free(engine.cpu);
}

static void add_many_ports(struct tt_object *pod)
{
    yyjson_mut_val *container =
        yyjson_mut_arr_get_first(tt_json_mut_get(pod->root, "spec.containers"));
    for (int64_t i = 1000; i < 5000; i++) {
        assert_true(yyjson_mut_arr_append(
            yyjson_mut_obj_get(container, "ports"),
            TT_JSON_BUILD(pod->doc, "{containerPort: %, protocol: %}", TT_IN(i), TT_IN("TCP"))));
    }
}

static void pod_that_costs_too_much_fails_closed(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    add(world, "{\"name\":\"db\",\"ip\":\"10.244.0.2\",\"labels\":{\"app\":\"db\"}}");
    add(world, "{\"name\":\"big\",\"ip\":\"10.244.0.3\",\"labels\":{\"app\":\"db\"}}");
    world_edit(world, world_ref("", "pods", "default", "big"), add_many_ports);
    tt_buf_c(
        &json,
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"podSelector\":{},\"ingress\":[{\"ports\":[");
    for (int i = 0; i < 10000; i++) {
        tt_buf_printf(&json, "%s{\"port\":\"x\"}", i > 0 ? "," : "");
    }
    tt_buf_c(&json, "]}]}}");
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default", json.ptr);
    world_settle(world);
    assert_isolation(world, "db 10.244.0.2 ingress 0 egress \n");
    assert_true(world_has_event(world, "NetworkPolicy/p Warning TooManyAddresses"));
}

/* Adds nine pods to `ns`. Their addresses end in `first` and up, as do their port numbers. */
static void add_nine_numbers(struct world *world, const char *ns, int first)
{
    char json[256];
    for (int i = first; i < first + 9; i++) {
        (void)snprintf(json, sizeof json,
                       "{\"namespace\":\"%s\",\"name\":\"p%d\",\"ip\":\"10.244.0.%d\","
                       "\"labels\":{},\"www\":%d}",
                       ns, i, i, i);
        add(world, json);
    }
}

static void namespaces_have_their_own_numbers_of_a_named_port(void **state)
{
    static const char *const others[] = {"a", "b", "c", "d", "d2"}; /* precede "default" */
    struct world *world = *state;
    char json[128];
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    for (int i = 0; i < 5; i++) {
        (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"%s\"}}", others[i]);
        world_create(world, "v1", "Namespace", "", json);
    }
    for (int i = 0; i < 5; i++) {
        add_nine_numbers(world, others[i], 10 * (i + 1));
    }
    add_nine_numbers(world, "default", 60);
    world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "default",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"podSelector\":{},"
                 "\"egress\":[{\"ports\":[{\"port\":\"www\"}]}]}}");
    world_settle(world);
    write_isolation(world, "default", &text);
    for (int i = 10; i < 70; i++) {
        (void)snprintf(json, sizeof json, "TCP %d-%d at 10.244.0.%d\n", i, i, i);
        assert_int_equal(strstr(text.ptr, json) != NULL, i % 10 < 8 && i / 10 != 5);
    }
    assert_true(world_has_event(world, "NetworkPolicy/p Warning TooManyAddresses"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(rule_that_expands_too_much_fails_closed, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_that_costs_too_much_fails_closed, setup, teardown),
        cmocka_unit_test_setup_teardown(policies_that_exhaust_memory_fail_closed, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_first_policy_fails_closed, setup, teardown),
        cmocka_unit_test_setup_teardown(rewrites_wait_for_a_write_rate_of_their_own, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(omitted_rule_is_reported_although_nothing_is_written, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(policies_whose_names_exceed_the_object_fail_closed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(namespaces_have_their_own_numbers_of_a_named_port, setup,
                                        teardown),
        cmocka_unit_test(policies_resolve_to_addresses),
        cmocka_unit_test_setup_teardown(changes_that_affect_no_rule_cause_no_reconcile, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(other_namespaces_pods_are_parsed_only_after_a_change, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(label_changes_apply_immediately, setup, teardown),
        cmocka_unit_test_setup_teardown(without_policies_nothing_is_isolated, setup, teardown),
        cmocka_unit_test_setup_teardown(readiness_change_causes_no_reconcile, setup, teardown),
        cmocka_unit_test_setup_teardown(unreadable_policy_fails_closed, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
