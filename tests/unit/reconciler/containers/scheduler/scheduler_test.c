/* Tests the scheduler in isolation: freed resources wake it regardless of the number of pods, and
 * its incrementally updated cache equals what a new leader builds from a full list. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "base/rng.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/scheduler/cache.h"
#include "reconciler/containers/scheduler/resources.h"
#include "reconciler/engine/condition.h"
#include "tests/support/steps.h"
#include "tests/unit/reconciler/large.h"

enum { NODES = 4, PODS = 24, STEPS = 200 };

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_scheduler_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void finish(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Succeeded")));
}

static void label(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.labels.keep", TT_STR("yes")));
}

static void uncordon(struct tt_object *object)
{
    (void)tt_json_remove_path(object->root, "spec.unschedulable"); /* the field may be absent */
}

static void cordon(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "spec.unschedulable",
                            yyjson_mut_bool(object->doc, true)));
}

static void freed_resources_go_to_pending_pods(void **state)
{
    struct world *world = *state;
    add_node(world, "n0", "");
    add_pod(world, "first", "\"cpu\":\"600m\"", "");
    world_settle(world);
    add_pod(world, "second", "\"cpu\":\"600m\"", "");
    add_pod(world, "third", "\"cpu\":\"600m\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "second"), "");
    world_edit(world, world_ref("", "pods", "default", "first"), finish);
    world_settle(world);
    assert_string_equal(node_of(world, "second"), "n0");
    force_delete_pod(world, "second");
    world_settle(world);
    assert_string_equal(node_of(world, "third"), "n0");
    world_edit(world, world_ref("", "nodes", "", "n0"), cordon);
    force_delete_pod(world, "third");
    add_pod(world, "fourth", "\"cpu\":\"600m\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "fourth"), "");
    world_edit(world, world_ref("", "nodes", "", "n0"), uncordon);
    world_settle(world);
    assert_string_equal(node_of(world, "fourth"), "n0");
}

static void pod_waits_for_a_missing_device(void **state)
{
    struct world *world = *state;
    add_node(world, "n0", "");
    add_pod(world, "a", "\"example.com/gpu\":\"1\"", "");
    add_pod(world, "b", "\"example.com/gpu\":\"1\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "a"), "");
    assert_true(world_has_event(world, "1 had too little free example.com/gpu"));
    add_node(world, "n1", ",\"example.com/gpu\":\"1\"");
    world_settle(world);
    assert_string_equal(node_of(world, "a"), "n1");
    assert_string_equal(node_of(world, "b"), "");
    force_delete_pod(world, "a");
    world_settle(world);
    assert_string_equal(node_of(world, "b"), "n1");
}

/* Thousands of pods may be bound per second, so a binding must not trigger a reconcile of its
 * node. */
static void binding_to_a_healthy_node_causes_no_reconcile(void **state)
{
    enum { NODE_CONTROLLER = 1 };
    struct world *world = *state;
    struct tt_str key;
    world_add(world, tt_node_controller_new());
    add_node(world, "n1", "");
    world_settle(world);
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"direct\"},\"spec\":{\"nodeName\":\"n1\","
                 "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}");
    world_observe(world);
    assert_false(tt_key_queue_take(world->queues[NODE_CONTROLLER], world->now_ms, &key));
}

/* Applies one random change to a pod or a node. */
static void disturb(struct world *world, struct tt_rng *rng)
{
    static const char *const requests[] = {"\"cpu\":\"100m\"", "\"cpu\":\"400m\"",
                                           "\"memory\":\"400Mi\"", "\"example.com/gpu\":\"1\""};
    char name[16];
    (void)snprintf(name, sizeof name, "n%llu", (unsigned long long)tt_rng_below(rng, NODES));
    if (tt_rng_below(rng, 6) == 0) {
        world_edit(world, world_ref("", "nodes", "", name),
                   tt_rng_below(rng, 2) == 0 ? cordon : uncordon);
        return;
    }
    (void)snprintf(name, sizeof name, "p%llu", (unsigned long long)tt_rng_below(rng, PODS));
    if (strcmp(node_of(world, name), "-") == 0) {
        add_pod(world, name, requests[tt_rng_below(rng, 4)],
                tt_rng_below(rng, 8) == 0 ? "\"nodeName\":\"n1\"," : "");
    } else if (tt_rng_below(rng, 3) == 0) {
        world_edit(world, world_ref("", "pods", "default", name), finish);
    } else {
        force_delete_pod(world, name);
    }
}

static int charge(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct resources *used = ctx; /* one per node */
    struct tt_str node = tt_view_str(pod, "spec.nodeName");
    struct resources requests;
    (void)err;
    if (node.len > 0 && !tt_str_eq_c(tt_view_str(pod, "status.phase"), "Succeeded")) {
        resources_of_pod(pod, &requests);
        resources_add(&used[node.ptr[1] - '0'], &requests);
        resources_fini(&requests);
    }
    return 0;
}

/* Asserts that no node uses more than its one CPU and 1 GiB. Node n1 is exempt, because pods are
 * bound to it directly. */
static void assert_no_node_overcommitted(struct world *world)
{
    struct resources used[NODES] = {{.pods = 0}};
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    assert_int_equal(tt_pass_each(pass, &pods, charge, used, NULL), 0);
    for (size_t i = 0; i < NODES; i++) {
        assert_true(i == 1 || (used[i].cpu_milli <= 1000 && used[i].memory <= 1 << 30));
        resources_fini(&used[i]);
    }
    tt_pass_free(pass);
}

static void incremental_cache_matches_a_full_list(void **state)
{
    struct world *world = *state;
    struct tt_rng rng;
    tt_rng_seed(&rng, 11);
    for (int i = 0; i < NODES; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "n%d", i);
        add_node(world, name, i == 2 ? ",\"example.com/gpu\":\"2\"" : "");
        world_edit(world, world_ref("", "nodes", "", name), cordon);
    }
    for (int i = 0; i < STEPS; i++) {
        disturb(world, &rng);
        world_settle(world);
        assert_no_node_overcommitted(world); /* resources counted as free are free */
        if (i % 10 == 0) {                   /* a new leader also has nothing to do */
            uint64_t index = world->index;
            tt_controller_reset(world->controllers[0]);
            world->cursor.next_revision = 1;
            world_settle(world);
            assert_int_equal(world->index, index);
        }
    }
}

/* Creates more pods than one pass could parse. */
static void scheduler_handles_thousands_of_pods(void **state)
{
    enum { MANY = 9000 };
    struct world *world = *state;
    char *padding = tt_xcalloc(1, 8001);
    char name[16];
    char json[9000];
    memset(padding, 'x', 8000);
    add_node(world, "n0", ",\"pods\":\"100000\"");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"default\"}}");
    for (int i = 0; i < MANY; i += 100) {
        struct tt_pass *pass = world_pass(world);
        const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Pod"));
        for (int k = i; k < i + 100; k++) {
            yyjson_mut_doc *doc;
            (void)snprintf(
                json, sizeof json,
                "{\"metadata\":{\"name\":\"m%d\",\"annotations\":{\"a\":\"%s\"}},\"spec\":{"
                "\"nodeName\":\"n0\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                k, padding);
            assert_int_equal(tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT,
                                           NULL, &doc, NULL),
                             0);
            assert_int_equal(tt_pass_create(pass, kind, TT_STR("default"), doc, NULL), 0);
        }
        world_commit(world, pass);
    }
    tt_free(padding);
    (void)snprintf(name, sizeof name, "late");
    add_pod(world, name, "\"cpu\":\"1m\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, name), "n0");
}

static void add_host_port_pod(struct world *world, const char *name, const char *port)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                   "\"image\":\"i\",\"ports\":[{\"containerPort\":53,\"hostPort\":53,%s}]}]}}",
                   name, port);
    world_create(world, "v1", "Pod", "default", json);
    world_settle(world);
}

static void host_ports_conflict_by_protocol_and_address(void **state)
{
    struct world *world = *state;
    add_node(world, "n0", "");
    add_host_port_pod(world, "tcp", "\"protocol\":\"TCP\",\"hostIP\":\"10.0.0.1\"");
    add_host_port_pod(world, "udp", "\"protocol\":\"UDP\",\"hostIP\":\"0.0.0.0\"");
    add_host_port_pod(world, "inside", "\"protocol\":\"TCP\",\"hostIP\":\"127.0.0.1\"");
    assert_string_equal(node_of(world, "tcp"), "n0");
    assert_string_equal(node_of(world, "udp"), "n0");
    assert_string_equal(node_of(world, "inside"), "n0");
    add_host_port_pod(world, "same", "\"protocol\":\"TCP\",\"hostIP\":\"10.0.0.1\"");
    add_host_port_pod(world, "everywhere", "\"protocol\":\"TCP\"");
    add_host_port_pod(world, "one", "\"protocol\":\"UDP\",\"hostIP\":\"10.0.0.1\"");
    assert_string_equal(node_of(world, "same"), "");
    assert_string_equal(node_of(world, "everywhere"), "");
    assert_string_equal(node_of(world, "one"), "");
}

/* Returns a pod with 400 containers, each with 64 distinct devices and its own host port. */
static char *pod_of_many_names(void)
{
    enum { CONTAINERS = 400, NAMES = 64 };
    struct tt_buf text;
    tt_buf_init(&text, 4 << 20);
    tt_buf_c(&text, "{\"metadata\":{\"name\":\"many\"},\"spec\":{\"containers\":[");
    for (int i = 0; i < CONTAINERS; i++) {
        tt_buf_printf(&text,
                      "%s{\"name\":\"c%d\",\"image\":\"i\",\"ports\":[{\"containerPort\":%d,"
                      "\"hostPort\":%d,\"protocol\":\"TCP\"}],\"resources\":{\"requests\":{",
                      i > 0 ? "," : "", i, i + 1, i + 1);
        for (int k = 0; k < NAMES; k++) {
            tt_buf_printf(&text, "%s\"a.b/%d\":\"1\"", k > 0 ? "," : "", i * NAMES + k);
        }
        tt_buf_c(&text, "}}}");
    }
    tt_buf_c(&text, "]}}");
    tt_buf_char(&text, '\0');
    size_t size;
    return tt_buf_take(&text, &size);
}

static void sidecar_requests_add_to_later_containers(void **state)
{
    struct world *world = *state;
    struct tt_view view;
    struct resources requests;
    const struct tt_object_ref ref = world_ref("", "pods", "default", "p");
    world_create(
        world, "v1", "Pod", "default",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"initContainers\":["
        "{\"name\":\"a\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"350m\"}}},"
        "{\"name\":\"b\",\"image\":\"i\",\"restartPolicy\":\"Always\",\"resources\":{"
        "\"requests\":{\"cpu\":\"100m\"}}},"
        "{\"name\":\"c\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"300m\"}}}],"
        "\"containers\":[{\"name\":\"d\",\"image\":\"i\",\"resources\":{\"requests\":{"
        "\"cpu\":\"200m\"}}}]}}");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    resources_of_pod(&view, &requests);
    assert_int_equal(requests.cpu_milli, 400); /* c + b exceeds both a alone and b + d */
    resources_fini(&requests);
    tt_pass_free(pass);
}

static void pod_with_many_resource_names_is_fast(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *json = pod_of_many_names();
    struct tt_pass *pass = world_pass(world);
    struct resources requests;
    struct resources sum = {.pods = 0};
    yyjson_doc *doc = NULL;
    /* Validation rejects so many containers, but an earlier release may have stored the pod. */
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(json), &doc, NULL), 0);
    const struct tt_view view = {.root = yyjson_doc_get_root(doc)};
    uint64_t began = steps_now();
    resources_of_pod(&view, &requests);
    for (int i = 0; i < 10; i++) {
        resources_add(&sum, &requests);
        resources_subtract(&sum, &requests);
    }
    assert_steps_since(began, 500 * 400 * 64);
    assert_int_equal(resources_amount(&requests, TT_STR("a.b/25599")), 1);
    assert_int_equal(tt_map_count(sum.extras) + tt_map_count(sum.ports), 0);
    resources_fini(&requests);
    resources_fini(&sum);
    tt_pass_free(pass);
}

/* Creates a pod with an annotation of `size` bytes and returns the size of its stored text. */
static size_t add_large_pod(struct world *world, const char *name, size_t size)
{
    char *padding = tt_xcalloc(1, size + 1);
    memset(padding, 'x', size);
    char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%s\",\"annotations\":{\"a\":\"%s\"}},"
                              "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                              name, padding);
    world_create(world, "v1", "Pod", "default", json);
    tt_free(json);
    tt_free(padding);
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", "default", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    size_t stored = view.item->value.bytes.len;
    tt_pass_free(pass);
    return stored;
}

static void shrink(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.annotations"));
}

/* The size limit for clients leaves headroom for the fields that binding and deletion add. */
static void the_largest_pod_of_a_client_is_bound_and_deleted(void **state)
{
    enum { ONE = 1 << 10 };
    struct world *world = *state;
    add_node(world, "n0", "");
    size_t rest = add_large_pod(world, "full0", ONE) - ONE;
    assert_int_equal(add_large_pod(world, "full1", TT_OBJECT_SIZE_MAX - rest), TT_OBJECT_SIZE_MAX);
    world_settle(world);
    assert_string_equal(node_of(world, "full1"), "n0");
    world_delete(world, world_ref("", "pods", "default", "full1"));
}

static void pod_too_large_to_bind_does_not_block_others(void **state)
{
    struct world *world = *state;
    add_node(world, "n0", "");
    add_pod(world, "full1", "", "");
    add_pod(world, "full2", "", "");
    world_edit(world, world_ref("", "pods", "default", "full1"), large_fill);
    world_edit(world, world_ref("", "pods", "default", "full2"), large_fill);
    add_pod(world, "small", "\"cpu\":\"1m\"", "");
    for (int i = 0; i < 4; i++) { /* each large pod starts a later pass */
        world_run(world);
        world->now_ms += 10;
    }
    assert_string_equal(node_of(world, "small"), "n0");
    assert_string_equal(node_of(world, "full1"), "");
    assert_true(world_has_event(world, "Pod/full1 Warning FailedScheduling"));
    world_edit(world, world_ref("", "pods", "default", "full2"), shrink);
    world_run(world);
    assert_string_equal(node_of(world, "full2"), "n0");
}

static void large_pods_share_transactions(void **state)
{
    struct world *world = *state;
    char name[24];
    add_node(world, "n0", "");
    for (int i = 0; i < 5; i++) {
        (void)snprintf(name, sizeof name, "large%d", i);
        (void)add_large_pod(world, name, 750 << 10); /* the stored size is about the same */
    }
    world_settle(world);
    for (int i = 0; i < 5; i++) {
        (void)snprintf(name, sizeof name, "large%d", i);
        assert_string_equal(node_of(world, name), "n0");
    }
}

static void add_class(struct world *world, const char *name, int value, const char *more)
{
    char json[256];
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"%s\"},\"value\":%d%s}", name,
                   value, more);
    world_create(world, "scheduling.k8s.io/v1", "PriorityClass", "", json);
}

static bool is_preempted(struct world *world, const char *name)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", "default", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    bool is_deleting = tt_view_is_deleting(&view);
    assert_int_equal(is_deleting, tt_view_condition_true(&view, "DisruptionTarget", NULL));
    tt_pass_free(pass);
    return is_deleting;
}

#define HIGH "\"priorityClassName\":\"high\","
#define LOW  "\"priorityClassName\":\"low\","

static void preemption_picks_the_fewest_lowest_victims(void **state)
{
    struct world *world = *state;
    add_class(world, "high", 1000, "");
    add_class(world, "low", 10, "");
    add_class(world, "patient", 1000, ",\"preemptionPolicy\":\"Never\"");
    add_node(world, "n0", "");
    add_pod(world, "plain", "\"cpu\":\"400m\"", "");
    add_pod(world, "low0", "\"cpu\":\"300m\"", LOW);
    add_pod(world, "low1", "\"cpu\":\"300m\"", LOW);
    world_settle(world);
    add_pod(world, "waits", "\"cpu\":\"400m\"", "\"priorityClassName\":\"patient\",");
    world_settle(world);
    assert_false(is_preempted(world, "plain"));
    add_pod(world, "high", "\"cpu\":\"400m\"", HIGH);
    world_settle(world);
    assert_true(is_preempted(world, "plain")); /* no class, so priority 0; enough by itself */
    assert_false(is_preempted(world, "low0"));
    assert_false(is_preempted(world, "low1"));
    assert_string_equal(node_of(world, "high"), "");
    assert_true(world_has_event(world, "Pod/plain Normal Preempted"));
    force_delete_pod(world, "plain"); /* as its agent eventually does */
    world_settle(world);
    assert_string_equal(node_of(world, "high"), "n0");
    assert_string_equal(node_of(world, "waits"), "");
}

static void large_victims_are_preempted_in_several_passes(void **state)
{
    static const char *const names[] = {"a", "b", "c"};
    struct world *world = *state;
    add_class(world, "high", 1000, "");
    add_node(world, "n0", "");
    for (size_t i = 0; i < 3; i++) {
        add_pod(world, names[i], "\"cpu\":\"300m\"", "");
        world_edit(world, world_ref("", "pods", "default", names[i]), large_inflate);
    }
    world_settle(world);
    add_pod(world, "high", "\"cpu\":\"900m\"", HIGH);
    for (size_t i = 0; i < 3; i++) {
        world_settle(world);
        assert_true(is_preempted(world, names[i]));
        world_edit(world, world_ref("", "pods", "default", names[i]), finish);
    }
    world_settle(world);
    assert_string_equal(node_of(world, "high"), "n0");
}

static void freed_resources_are_reserved_for_the_preemptor(void **state)
{
    struct world *world = *state;
    add_class(world, "high", 1000, "");
    add_class(world, "low", 10, "");
    add_node(world, "n0", "");
    add_pod(world, "low0", "\"cpu\":\"500m\"", LOW);
    add_pod(world, "low1", "\"cpu\":\"500m\"", LOW);
    world_settle(world);
    add_pod(world, "high", "\"cpu\":\"900m\"", HIGH);
    world_settle(world);
    assert_true(is_preempted(world, "low0") && is_preempted(world, "low1"));
    force_delete_pod(world, "low0");
    add_pod(world, "small", "\"cpu\":\"400m\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "small"), "");
    force_delete_pod(world, "low1");
    world_settle(world);
    assert_string_equal(node_of(world, "high"), "n0");
    assert_string_equal(node_of(world, "small"), "");
}

static void a_budget_is_respected_where_there_is_a_choice(void **state)
{
    struct world *world = *state;
    add_class(world, "high", 1000, "");
    add_node(world, "n0", "");
    add_node(world, "n1", "");
    add_pod(world, "kept", "\"cpu\":\"900m\"", "");
    add_pod(world, "other", "\"cpu\":\"900m\"", "");
    world_settle(world);
    world_edit(world, world_ref("", "pods", "default", "kept"), label);
    world_create(world, "policy/v1", "PodDisruptionBudget", "default",
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"minAvailable\":1,\"selector\":{"
                 "\"matchLabels\":{\"keep\":\"yes\"}}}}");
    add_pod(world, "high", "\"cpu\":\"900m\"", HIGH);
    world_settle(world);
    assert_false(is_preempted(world, "kept"));
    assert_true(is_preempted(world, "other"));
}

static void large_budgets_do_not_block_preemption(void **state)
{
    large_create(*state, "policy/v1", "PodDisruptionBudget",
                 world_ref("policy", "poddisruptionbudgets", "a", ""),
                 "},\"spec\":{\"minAvailable\":1,\"selector\":{}}}");
    a_budget_is_respected_where_there_is_a_choice(state);
}

static void allow_one(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "status.disruptionsAllowed",
                            yyjson_mut_sint(object->doc, 1)));
}

static void budget_counts_all_victims_together(void **state)
{
    struct world *world = *state;
    add_class(world, "high", 1000, "");
    add_node(world, "n0", "");
    add_node(world, "n1", "");
    add_pod(world, "kept0", "\"cpu\":\"450m\"", "\"nodeName\":\"n0\",");
    add_pod(world, "kept1", "\"cpu\":\"450m\"", "\"nodeName\":\"n0\",");
    add_pod(world, "other0", "\"cpu\":\"450m\"", "\"nodeName\":\"n1\",");
    add_pod(world, "other1", "\"cpu\":\"450m\"", "\"nodeName\":\"n1\",");
    world_edit(world, world_ref("", "pods", "default", "kept0"), label);
    world_edit(world, world_ref("", "pods", "default", "kept1"), label);
    world_create(world, "policy/v1", "PodDisruptionBudget", "default",
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"minAvailable\":1,\"selector\":{"
                 "\"matchLabels\":{\"keep\":\"yes\"}}}}");
    world_edit(world, world_ref("policy", "poddisruptionbudgets", "default", "b"), allow_one);
    add_pod(world, "high", "\"cpu\":\"900m\"", HIGH);
    world_settle(world);
    assert_false(is_preempted(world, "kept0") || is_preempted(world, "kept1"));
    assert_true(is_preempted(world, "other0") && is_preempted(world, "other1"));
}

/* DaemonSet pods are not preempted, because they would be recreated immediately. */
static void daemonset_pods_are_not_preempted(void **state)
{
    struct world *world = *state;
    add_class(world, "high", 1000, "");
    add_node(world, "n0", "");
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"daemon\",\"ownerReferences\":[{\"apiVersion\":"
                 "\"apps/v1\",\"kind\":\"DaemonSet\",\"name\":\"d\",\"uid\":\"u\",\"controller\":"
                 "true}]},\"spec\":{\"nodeName\":\"n0\",\"containers\":[{\"name\":\"c\",\"image\":"
                 "\"i\",\"resources\":{\"requests\":{\"cpu\":\"500m\"}}}]}}");
    add_pod(world, "high", "\"cpu\":\"900m\"", HIGH);
    world_settle(world);
    assert_false(is_preempted(world, "daemon"));
    assert_string_equal(node_of(world, "high"), "");
}

/* The second preemption writes the same status to the pod as the first, so no change to the pod
 * wakes the scheduler. */
static void pod_preempts_again_if_its_resources_are_taken(void **state)
{
    struct world *world = *state;
    add_class(world, "high", 1000, "");
    add_node(world, "n0", "");
    add_pod(world, "low0", "\"cpu\":\"500m\"", "\"nodeName\":\"n0\",");
    add_pod(world, "high", "\"cpu\":\"900m\"", HIGH);
    world_run(world);
    assert_true(is_preempted(world, "low0"));
    add_pod(world, "low1", "\"cpu\":\"500m\"", "\"nodeName\":\"n0\",");
    force_delete_pod(world, "low0");
    world_run(world);
    assert_true(is_preempted(world, "low1"));
    world->now_ms += 10;
    world_run(world);
    force_delete_pod(world, "low1");
    world_run(world);
    assert_string_equal(node_of(world, "high"), "n0");
}

static void victims_are_preempted_atomically(void **state)
{
    enum {
        NODES_FULL = 3,
        SMALL = 300,
        NEEDED = 40
    }; /* preempting for two pods nearly fills a transaction */
    struct world *world = *state;
    char name[16];
    size_t preempted = 0;
    add_class(world, "high", 1000, "");
    for (int i = 0; i < NODES_FULL; i++) {
        (void)snprintf(name, sizeof name, "n%d", i);
        add_node(world, name, "");
    }
    for (int i = 0; i < SMALL; i++) {
        (void)snprintf(name, sizeof name, "low%d", i);
        add_pod(world, name, "\"cpu\":\"10m\"", "");
    }
    world_settle(world);
    for (int i = 0; i < NODES_FULL; i++) {
        (void)snprintf(name, sizeof name, "high%d", i);
        add_pod(world, name, "\"cpu\":\"400m\"", HIGH);
    }
    world_settle(world);
    for (int i = 0; i < SMALL; i++) {
        (void)snprintf(name, sizeof name, "low%d", i);
        preempted += is_preempted(world, name) ? 1 : 0;
    }
    assert_int_equal(preempted, NODES_FULL * NEEDED);
}

#define ON(terms)                                                                                  \
    "\"affinity\":{\"nodeAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":{"         \
    "\"nodeSelectorTerms\":[" terms "]}}},"

static void required_node_affinity_is_honored(void **state)
{
    struct world *world = *state;
    add_node(world, "n0", "");
    add_node(world, "n1", "");
    add_pod(world, "named", "\"cpu\":\"1m\"",
            ON("{\"matchFields\":[{\"key\":\"metadata.name\",\"operator\":\"In\",\"values\":"
               "[\"n1\"]}]}"));
    add_pod(world, "nowhere", "\"cpu\":\"1m\"",
            ON("{\"matchExpressions\":[{\"key\":\"disk\",\"operator\":\"Exists\"}]}"));
    add_pod(world, "either", "\"cpu\":\"1m\"",
            ON("{\"matchExpressions\":[{\"key\":\"disk\",\"operator\":\"Exists\"}]},"
               "{\"matchExpressions\":[{\"key\":\"disk\",\"operator\":\"DoesNotExist\"}]}"));
    world_settle(world);
    assert_string_equal(node_of(world, "named"), "n1");
    assert_string_equal(node_of(world, "nowhere"), "");
    assert_string_not_equal(node_of(world, "either"), "");
}

/* A pod beyond the limit on missing nodes is charged only when it changes. */
static void pods_of_missing_nodes_cannot_fill_the_cache(void **state)
{
    enum { MISSING = 256 };
    struct world *world = *state;
    for (int i = 0; i <= MISSING; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("p%d", i);
        TT_AUTO_FREE char *spec = tt_xasprintf("\"nodeName\":\"n%d\",", i);
        add_pod(world, name, "\"cpu\":\"600m\"", spec);
    }
    world_settle(world);
    add_node(world, "n0", "");
    add_node(world, "n256", "");
    add_pod(world, "first", "\"cpu\":\"600m\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "first"), "n256");
    world_edit(world, world_ref("", "pods", "default", "p256"), label);
    force_delete_pod(world, "first");
    add_pod(world, "second", "\"cpu\":\"600m\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "second"), "");
}

static void retried_pods_do_not_starve_lower_priorities(void **state)
{
    enum { COUNT = 2000 };
    static struct pod_info pods[COUNT];
    struct sched_cache *cache = sched_cache_new();
    struct pod_info *pod;
    (void)state;
    for (size_t i = 0; i < COUNT; i++) {
        pods[i] = (struct pod_info){.priority = i > 0 ? 10 : 0, .is_counted = true};
        tt_list_init(&pods[i].link);
        sched_cache_retry(cache, &pods[i]);
    }
    for (int attempts = 0; (pod = sched_cache_pop(cache)) != &pods[0]; attempts++) {
        assert_true(attempts < 2 * COUNT);
        sched_cache_park(cache, pod);
        assert_true(sched_cache_retry_all(cache));
    }
    size_t retried = 0; /* the deferred retry is not lost */
    while (sched_cache_pop(cache) != NULL) {
        retried++;
    }
    assert_int_equal(retried, COUNT - 1);
    sched_cache_free(cache);
}

static void a_flood_of_new_pods_does_not_starve_other_namespaces(void **state)
{
    struct pod_info flood = {.priority = 10, .ns = TT_STR("flood")};
    struct pod_info other = {.ns = TT_STR("other")};
    struct sched_cache *cache = sched_cache_new();
    int attempts = 0;
    (void)state;
    tt_list_init(&flood.link);
    tt_list_init(&other.link);
    sched_cache_retry(cache, &other);
    do { /* each scheduled pod is replaced by a new one */
        sched_cache_retry(cache, &flood);
        assert_true(++attempts < 1100);
    } while (sched_cache_pop(cache) != &other);
    assert_true(attempts > 1000); /* priority decides until then */
    assert_ptr_equal(sched_cache_pop(cache), &flood);
    assert_null(sched_cache_pop(cache));
    sched_cache_free(cache);
}

static void pods_beyond_the_slots_of_their_namespace_take_none(void **state)
{
    struct world *world = *state;
    add_node(world, "n0", ",\"pods\":\"11\"");
    for (char name[] = "a"; name[0] < 'n'; name[0]++) {
        add_pod(world, name, "", "\"nodeName\":\"n0\",");
    }
    world_settle(world);
    force_delete_pod(world, "a");
    for (char name[] = "a"; name[0] < 'c'; name[0]++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{"
                         "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                         name);
        world_create(world, "v1", "Pod", "kube-system", json);
        world_settle(world);
    }
    assert_true(world_has_event(world, "kube-system/a to n0"));
    assert_false(world_has_event(world, "kube-system/b to n0"));
}

static void one_namespace_cannot_take_every_pod_slot(void **state)
{
    struct world *world = *state;
    add_node(world, "n0", ",\"pods\":\"11\"");
    for (int i = 0; i <= 10; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("p%d", i);
        add_pod(world, name, "", "");
        world_settle(world);
        assert_string_equal(node_of(world, name), i < 10 ? "n0" : "");
    }
    assert_true(world_has_event(world, "pods of this namespace"));
    force_delete_pod(world, "p10");
    world_create(world, "v1", "Pod", "kube-system",
                 "{\"metadata\":{\"name\":\"other\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i\"}]}}");
    world_settle(world);
    assert_true(world_has_event(world, "kube-system/other to n0"));
    world_create(world, "scheduling.k8s.io/v1", "PriorityClass", "",
                 "{\"metadata\":{\"name\":\"high\"},\"value\":9}");
    add_pod(world, "high", "", "\"priorityClassName\":\"high\",");
    world_settle(world);
    assert_true(world_has_event(world, "Preempted"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pods_of_missing_nodes_cannot_fill_the_cache, setup,
                                        teardown),
        cmocka_unit_test(a_flood_of_new_pods_does_not_starve_other_namespaces),
        cmocka_unit_test_setup_teardown(pods_beyond_the_slots_of_their_namespace_take_none, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(one_namespace_cannot_take_every_pod_slot, setup, teardown),
        cmocka_unit_test(retried_pods_do_not_starve_lower_priorities),
        cmocka_unit_test_setup_teardown(freed_resources_go_to_pending_pods, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_waits_for_a_missing_device, setup, teardown),
        cmocka_unit_test_setup_teardown(binding_to_a_healthy_node_causes_no_reconcile, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(incremental_cache_matches_a_full_list, setup, teardown),
        cmocka_unit_test_setup_teardown(preemption_picks_the_fewest_lowest_victims, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(large_victims_are_preempted_in_several_passes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(freed_resources_are_reserved_for_the_preemptor, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_budget_is_respected_where_there_is_a_choice, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(large_budgets_do_not_block_preemption, setup, teardown),
        cmocka_unit_test_setup_teardown(budget_counts_all_victims_together, setup, teardown),
        cmocka_unit_test_setup_teardown(daemonset_pods_are_not_preempted, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_preempts_again_if_its_resources_are_taken, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(victims_are_preempted_atomically, setup, teardown),
        cmocka_unit_test_setup_teardown(required_node_affinity_is_honored, setup, teardown),
        cmocka_unit_test_setup_teardown(large_pods_share_transactions, setup, teardown),
        cmocka_unit_test_setup_teardown(the_largest_pod_of_a_client_is_bound_and_deleted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pod_too_large_to_bind_does_not_block_others, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(host_ports_conflict_by_protocol_and_address, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(sidecar_requests_add_to_later_containers, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_with_many_resource_names_is_fast, setup, teardown),
        cmocka_unit_test_setup_teardown(scheduler_handles_thousands_of_pods, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
