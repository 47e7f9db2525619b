/* Tests the headroom that the tenant of "default" leaves on two nodes with one CPU and 1 GiB. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "lib/json/build.h"
#include "reconciler/containers/containers.h"
#include "reconciler/engine/cost/resize.h"

#define CPU(amount)    "\"cpu\":\"" amount "\""
#define MEMORY(amount) "\"memory\":\"" amount "\""
#define ON(node)       "\"nodeSelector\":{\"n\":\"" node "\"},"
#define BOUND(node)    "\"nodeName\":\"" node "\","
#define TEST(name)     cmocka_unit_test_setup_teardown(name, setup, teardown)

static void settle(struct world *world)
{
    world_run(world);
    world->now_ms += 5000;
    world_run(world);
}

static void advance(struct world *world, int seconds)
{
    for (int i = 0; i < seconds; i += 5) {
        settle(world);
    }
}

static void add_tenant(struct tt_object *ns)
{
    assert_int_equal(tt_object_annotate(ns, TT_STR("tutti.dev/tenants"), TT_STR("true"), NULL), 0);
    assert_int_equal(
        tt_object_annotate(ns, TT_STR("tutti.dev/default-quota"), TT_STR("enabled"), NULL), 0);
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_scheduler_controller_new());
    add_labelled_node(world, "a", "\"n\":\"a\"", ",\"ephemeral-storage\":\"1Gi\"");
    add_labelled_node(world, "b", "\"n\":\"b\"", ",\"ephemeral-storage\":\"1Gi\"");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"team\"}}");
    world_edit(world, world_ref("", "namespaces", "", "team"), add_tenant);
    add_pod(world, "idle", "", "");
    world_edit(world, world_ref("", "namespaces", "", "default"), add_tenant);
    settle(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void add_neighbour(struct world *world, const char *name, const char *requests)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                     "\"image\":\"i\",\"resources\":{\"requests\":{%s}}}]}}",
                     name, requests);
    settle(world);
    world_create(world, "v1", "Pod", "other", json);
    settle(world);
}

/* Asserts that a new leader schedules a pod of another namespace. */
static void assert_neighbour_fits(struct world *world)
{
    settle(world);
    tt_controller_reset(world->controllers[0]);
    world_show_all(world);
    add_neighbour(world, "small", CPU("100m") "," MEMORY("100Mi"));
    assert_true(world_has_event(world, "assigned other/small"));
}

static struct tt_view get_pod(struct tt_pass *pass, const char *name)
{
    const struct tt_object_ref ref = world_ref("", "pods", "default", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return view;
}

static bool is_gated(struct world *world, const char *name)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    yyjson_val *annotations = tt_json_get(get_pod(pass, name).root, "metadata.annotations");
    return yyjson_obj_get(annotations, "tutti.dev/allocation-gate") != NULL;
}

static void resize(struct world *world, const char *name, const char *memory)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_view view = get_pod(pass, name);
    struct tt_object pod;
    assert_int_equal(tt_pass_edit(pass, &view, &pod, NULL), 0);
    yyjson_mut_val *container = yyjson_mut_arr_get(tt_json_mut_get(pod.root, "spec.containers"), 0);
    assert_true(tt_json_set_str(pod.doc, container, "resources.requests.memory", tt_str_c(memory)));
    assert_true(tt_json_set_str(pod.doc, container, "resources.limits.memory", tt_str_c(memory)));
    assert_int_equal(tt_pass_resize(pass, &view, &pod, NULL), 0);
    world_commit(world, pass);
    settle(world);
}

static void scheduled_pods_cannot_exhaust_different_resources(void **state)
{
    static const char *const requests[] = {MEMORY("1Gi"), "\"ephemeral-storage\":\"1Gi\""};
    add_pod(*state, "cpu", CPU("1"), ON("a"));
    for (size_t i = 0; i < 2; i++) {
        add_pod(*state, "rest", requests[i], ON("b"));
        settle(*state);
        assert_string_equal(node_of(*state, "rest"), "");
        force_delete_pod(*state, "rest");
    }
    assert_true(world_has_event(*state, "ask an administrator for a ResourceQuota"));
    assert_neighbour_fits(*state);
}

static void pod_gets_the_node_that_keeps_the_headroom(void **state)
{
    add_pod(*state, "cpu", CPU("1"), ON("a"));
    add_pod(*state, "memory", MEMORY("900Mi"), "");
    settle(*state);
    assert_string_equal(node_of(*state, "memory"), "a");
}

static void pod_with_a_node_name_waits_for_headroom(void **state)
{
    add_pod(*state, "cpu", CPU("1"), BOUND("a"));
    settle(*state);
    add_pod(*state, "memory", MEMORY("1Gi"), BOUND("b"));
    settle(*state);
    assert_false(is_gated(*state, "cpu"));
    assert_true(world_has_event(*state, "The pod is waiting, because node b had only"));
    assert_neighbour_fits(*state);
    assert_true(is_gated(*state, "memory"));
    force_delete_pod(*state, "cpu");
    settle(*state);
    assert_false(is_gated(*state, "memory"));
}

static void resize_waits_for_headroom(void **state)
{
    add_pod(*state, "cpu", CPU("1"), ON("a"));
    add_pod(*state, "memory", MEMORY("1Mi"), ON("b"));
    settle(*state);
    resize(*state, "memory", "512Mi");
    assert_false(is_gated(*state, "memory"));
    resize(*state, "memory", "1020Mi");
    resize(*state, "memory", "1Gi");
    assert_true(is_gated(*state, "memory"));
    add_neighbour(*state, "large", CPU("1m") "," MEMORY("600Mi"));
    assert_false(world_has_event(*state, "assigned other/large"));
    assert_neighbour_fits(*state);
}

static void pod_slots_count(void **state)
{
    add_node(*state, "c", ",\"pods\":\"1\"");
    add_pod(*state, "cpu", CPU("1"), BOUND("a"));
    add_pod(*state, "memory", MEMORY("1Gi"), BOUND("b"));
    settle(*state);
    add_pod(*state, "slot", "", BOUND("c"));
    assert_neighbour_fits(*state);
}

static void taint(struct tt_object *node)
{
    assert_true(tt_json_set(
        node->doc, node->root, "spec.taints",
        TT_JSON_BUILD(node->doc, "[{key: %, effect: %}]", TT_IN("gpu"), TT_IN("NoSchedule"))));
}

static void tainted_node_is_no_headroom(void **state)
{
    world_edit(*state, world_ref("", "nodes", "", "b"), taint);
    add_pod(*state, "cpu", CPU("1"), "");
    assert_neighbour_fits(*state);
}

static void enlarge(struct tt_object *node)
{
    assert_true(tt_json_set_str(node->doc, node->root, "status.allocatable.cpu", TT_STR("16")));
}

static void nodes_of_different_shapes_keep_headroom(void **state)
{
    world_edit(*state, world_ref("", "nodes", "", "b"), enlarge);
    add_pod(*state, "cpu", CPU("1"), ON("a"));
    add_pod(*state, "memory", MEMORY("1Gi"), ON("b"));
    assert_neighbour_fits(*state);
}

static void mixed_pods_can_use_the_whole_quota(void **state)
{
    for (char name[] = "a"; name[0] < 'm'; name[0]++) {
        add_pod(*state, name,
                name[0] % 2 == 0 ? CPU("240m") "," MEMORY("6Mi") : CPU("10m") "," MEMORY("250Mi"),
                "");
    }
    settle(*state);
    assert_false(world_has_event(*state, "FailedScheduling"));
}

static void pod_is_replaced_after_others_have_taken_the_headroom(void **state)
{
    add_pod(*state, "old", CPU("1"), ON("a"));
    add_neighbour(*state, "large", CPU("1"));
    force_delete_pod(*state, "old");
    settle(*state);
    add_pod(*state, "new", CPU("1"), "");
    settle(*state);
    assert_string_equal(node_of(*state, "new"), "a");
}

static void preemption_evicts_no_pod_in_vain(void **state)
{
    world_create(*state, "scheduling.k8s.io/v1", "PriorityClass", "",
                 "{\"metadata\":{\"name\":\"high\"},\"value\":1}");
    add_pod(*state, "cpu", CPU("1"), ON("a"));
    add_neighbour(*state, "victim", CPU("1m") "," MEMORY("600Mi"));
    add_pod(*state, "all", MEMORY("1Gi"), ON("b") "\"priorityClassName\":\"high\",");
    settle(*state);
    assert_false(world_has_event(*state, "Preempted"));
    add_pod(*state, "half", MEMORY("512Mi"), ON("b") "\"priorityClassName\":\"high\",");
    settle(*state);
    assert_true(world_has_event(*state, "Preempted"));
}

/* Asserts that the new object unblocks a pod that needs the rest of the nodes. */
static void assert_unblocks(struct world *world, const char *version, const char *kind,
                            const char *ns, const char *json)
{
    add_pod(world, "cpu", CPU("1"), ON("a"));
    add_pod(world, "memory", MEMORY("1Gi"), ON("b"));
    settle(world);
    world_create(world, version, kind, ns, json);
    settle(world);
    assert_string_equal(node_of(world, "memory"), "b");
}

static void explicit_quota_removes_the_limit(void **state)
{
    assert_unblocks(
        *state, "v1", "ResourceQuota", "default",
        "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{" CPU("2") "," MEMORY("2Gi") "}}}");
}

static void future_nodes_of_a_shared_pool_are_headroom(void **state)
{
    assert_unblocks(
        *state, "infra.tutti.dev/v1", "ServerPool", "kube-system",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"replicas\":0,\"server\":{\"provider\":\"a\"},"
        "\"healthCheck\":{\"agent\":true},\"nodeAutoscaling\":{\"maxReplicas\":1,\"templates\":"
        "[{\"allocatable\":{\"cpu\":\"1\",\"memory\":\"1Gi\"}}]}}}");
}

static void remove_tenant(struct tt_object *ns)
{
    assert_int_equal(tt_object_annotate(ns, TT_STR("tutti.dev/tenants"), TT_STR("false"), NULL), 0);
}

static void finish(struct tt_object *pod)
{
    assert_true(tt_json_set_str(pod->doc, pod->root, "status.phase", TT_STR("Succeeded")));
}

static void sole_tenant_needs_no_headroom(void **state)
{
    add_pod(*state, "cpu", CPU("1"), ON("a"));
    add_pod(*state, "memory", MEMORY("1Gi"), ON("b"));
    add_neighbour(*state, "idle", "");
    world_edit(*state, world_ref("", "namespaces", "", "team"), remove_tenant);
    advance(*state, 15);
    assert_string_equal(node_of(*state, "memory"), "");
    world_edit(*state, world_ref("", "pods", "other", "idle"), finish);
    world_delete(*state, world_ref("", "pods", "other", "idle"));
    advance(*state, 15);
    assert_string_equal(node_of(*state, "memory"), "b");
}

static void pod_on_a_failed_node_is_replaced(void **state)
{
    add_labelled_node(*state, "c", "\"n\":\"c\"", "");
    add_pod(*state, "cpu", CPU("1"), ON("a"));
    add_pod(*state, "old", MEMORY("1Gi"), ON("b"));
    settle(*state);
    world_edit(*state, world_ref("", "nodes", "", "b"), mark_node_unreachable);
    world_delete(*state, world_ref("", "pods", "default", "old"));
    add_pod(*state, "new", MEMORY("1Gi"), ON("c"));
    advance(*state, 25);
    assert_string_equal(node_of(*state, "new"), "");
    advance(*state, 20);
    assert_string_equal(node_of(*state, "new"), "c");
    /* After a recovery, the old pod counts again, and the overlap does not become the peak. */
    world_edit(*state, world_ref("", "nodes", "", "b"), mark_node_ready);
    settle(*state);
    force_delete_pod(*state, "new");
    add_pod(*state, "new", MEMORY("1Gi"), ON("c"));
    settle(*state);
    assert_string_equal(node_of(*state, "new"), "");
}

static void taint_opens_no_gate(void **state)
{
    add_pod(*state, "cpu", CPU("1"), BOUND("a"));
    settle(*state);
    add_pod(*state, "memory", MEMORY("1Gi"), BOUND("b"));
    for (char name[] = "a"; name[0] <= 'b'; name[0]++) {
        world_edit(*state, world_ref("", "nodes", "", name), taint);
        advance(*state, 60);
        assert_true(is_gated(*state, "memory"));
    }
}

static void pod_can_fill_a_tainted_node(void **state)
{
    world_edit(*state, world_ref("", "nodes", "", "b"), taint);
    add_pod(*state, "cpu", CPU("1"), ON("b") "\"tolerations\":[{\"operator\":\"Exists\"}],");
    settle(*state);
    assert_string_equal(node_of(*state, "cpu"), "b");
}

static void gate_does_not_repeat_its_event(void **state)
{
    struct world *world = *state;
    add_node(world, "c", "");
    add_pod(world, "early", "", BOUND("c"));
    world_delete(world, world_ref("", "nodes", "", "c"));
    world_run(world);
    assert_true(world_has_event(world, "was not registered"));
    tt_buf_reset(&world->events);
    advance(world, 600);
    assert_false(world_has_event(world, "was not registered"));
    add_node(world, "c", "");
    advance(world, 60);
    assert_false(is_gated(world, "early"));
}

static void pool_grows_only_within_the_headroom(void **state)
{
    future_nodes_of_a_shared_pool_are_headroom(state);
    add_pod(*state, "whole", CPU("1") "," MEMORY("1Mi"), "");
    advance(*state, 10);
    assert_false(world_has_event(*state, "ScaledUp"));
    assert_true(world_has_event(*state, "no node is added: a simulated node had only"));
    add_pod(*state, "half", CPU("500m") "," MEMORY("1Mi"), "");
    advance(*state, 10);
    assert_true(world_has_event(*state, "ScaledUp"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(scheduled_pods_cannot_exhaust_different_resources),
        TEST(pod_gets_the_node_that_keeps_the_headroom),
        TEST(pod_with_a_node_name_waits_for_headroom),
        TEST(resize_waits_for_headroom),
        TEST(pod_slots_count),
        TEST(tainted_node_is_no_headroom),
        TEST(nodes_of_different_shapes_keep_headroom),
        TEST(mixed_pods_can_use_the_whole_quota),
        TEST(pod_is_replaced_after_others_have_taken_the_headroom),
        TEST(preemption_evicts_no_pod_in_vain),
        TEST(explicit_quota_removes_the_limit),
        TEST(future_nodes_of_a_shared_pool_are_headroom),
        TEST(sole_tenant_needs_no_headroom),
        TEST(pod_on_a_failed_node_is_replaced),
        TEST(taint_opens_no_gate),
        TEST(pod_can_fill_a_tainted_node),
        TEST(gate_does_not_repeat_its_event),
        TEST(pool_grows_only_within_the_headroom),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
