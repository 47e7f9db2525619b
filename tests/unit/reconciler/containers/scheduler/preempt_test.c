/* Tests that the tenant of the namespace "default" cannot prevent the pod prod/high from preempting
 * its pods on a node with one CPU. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/system_namespace.h"
#include "model/object/storable.h"
#include "reconciler/containers/containers.h"

#define BOUND "\"nodeName\":\"n0\","
#define SLOW  BOUND "\"terminationGracePeriodSeconds\":100000000,"
#define HALF  "\"cpu\":\"500m\""
#define CONTAINERS(requests)                                                                       \
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"resources\":{\"requests\":{" requests "}}}" \
    "]"
#define HIGH(requests)                                                                             \
    "{\"metadata\":{\"name\":\"high\"},\"spec\":{\"priorityClassName\":\"high\"," CONTAINERS(      \
        requests) "}}"

static int setup(void **state)
{
    struct world *world = *state = world_new();
    world_add(world, tt_scheduler_controller_new());
    world_create(world, "v1", "Namespace", "",
                 "{\"metadata\":{\"name\":\"default\",\"annotations\":{\"" TT_TENANTS_ANNOTATION
                 "\":\"true\"}}}");
    world_create(world, "scheduling.k8s.io/v1", "PriorityClass", "",
                 "{\"metadata\":{\"name\":\"high\"},\"value\":1000}");
    add_node(world, "n0", "");
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void advance(struct world *world, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        world_run(world);
        world->now_ms += 1000;
    }
}

static struct tt_object_ref pod_ref(const char *name)
{
    return world_ref("", "pods", "default", name);
}

static void preempt_from(struct world *world, const char *ns)
{
    world_create(world, "v1", "Pod", ns, HIGH("\"cpu\":\"1\""));
    advance(world, 3);
}

static bool is_bound(struct world *world)
{
    const struct tt_object_ref ref = world_ref("", "pods", "prod", "high");
    struct tt_view view;
    advance(world, 2);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return tt_view_str(&view, "spec.nodeName").len > 0;
}

/* Returns the grace period of a terminating pod, or -1. */
static int64_t grace_of(struct world *world, const char *name)
{
    const struct tt_object_ref ref = pod_ref(name);
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return tt_view_i64(&view, "metadata.deletionGracePeriodSeconds", -1);
}

/* Reports whether admission accepts a pod of `ns` that names the node. */
static bool may_bind(struct world *world, const char *ns)
{
    const struct tt_str json =
        TT_STR("{\"metadata\":{\"name\":\"new\"},\"spec\":{" BOUND CONTAINERS(HALF) "}}");
    TT_AUTO(tt_pass) pass = world_pass(world);
    yyjson_mut_doc *doc;
    assert_int_equal(tt_json_parse(pass->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     0);
    return tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Pod")),
                          tt_str_c(ns), doc, NULL) == TT_OK;
}

static void grace_period_is_capped(void **state)
{
    add_pod(*state, "slow", HALF, SLOW);
    add_pod(*state, "fast", "\"cpu\":\"1m\"", BOUND "\"terminationGracePeriodSeconds\":5,");
    add_pod(*state, "terminating", "\"cpu\":\"1m\"", SLOW);
    add_pod(*state, "harmless", "", SLOW);
    world_delete(*state, pod_ref("terminating"));
    world_delete(*state, pod_ref("harmless"));
    preempt_from(*state, "prod");
    assert_int_equal(grace_of(*state, "slow"), 30);
    assert_int_equal(grace_of(*state, "fast"), 5);
    assert_int_equal(grace_of(*state, "terminating"), 30);
    assert_int_equal(grace_of(*state, "harmless"), 100000000);
}

static void grace_period_is_kept_within_a_namespace(void **state)
{
    add_pod(*state, "slow", HALF, SLOW);
    preempt_from(*state, "default");
    assert_int_equal(grace_of(*state, "slow"), 100000000);
}

static void remove_tenants(struct tt_object *ns)
{
    assert_true(tt_json_remove_path(ns->root, "metadata.annotations"));
}

static void namespace_without_tenants_is_unaffected(void **state)
{
    world_edit(*state, world_ref("", "namespaces", "", "default"), remove_tenants);
    add_pod(*state, "slow", HALF, SLOW);
    add_pod(*state, "overdue", HALF, BOUND);
    preempt_from(*state, "prod");
    advance(*state, 100);
    assert_int_equal(grace_of(*state, "slow"), 100000000);
    assert_int_equal(grace_of(*state, "overdue"), 30);
    assert_true(may_bind(*state, "default"));
}

static void add_finalizer(struct tt_object *pod)
{
    assert_true(tt_object_add_finalizer(pod, TT_STR("example.com/keep")));
}

static void overdue_victim_is_force_deleted(void **state)
{
    add_pod(*state, "a", HALF, BOUND);
    world_edit(*state, pod_ref("a"), add_finalizer);
    preempt_from(*state, "prod");
    ((struct world *)*state)->now_ms += 3600000; /* an outage does not count */
    advance(*state, 55);
    assert_false(is_bound(*state));
    advance(*state, 10);
    assert_true(is_bound(*state));
}

static void node_is_reserved_until_after_the_binding(void **state)
{
    add_pod(*state, "a", HALF, BOUND);
    world_delete(*state, pod_ref("a")); /* so the preemption has no victims */
    preempt_from(*state, "prod");
    advance(*state, 20);
    assert_false(may_bind(*state, "default"));
    force_delete_pod(*state, "a");
    assert_true(is_bound(*state));
    advance(*state, 2);
    assert_false(may_bind(*state, "default"));
    advance(*state, 10);
    assert_true(may_bind(*state, "default"));
}

static void victim_in_the_same_namespace_reserves_nothing(void **state)
{
    add_pod(*state, "a", HALF, SLOW);
    preempt_from(*state, "default");
    assert_true(may_bind(*state, "default"));
    advance(*state, 10);
    assert_true(may_bind(*state, "default"));
}

static void tenant_cannot_lure_the_preemptor_to_a_slow_node(void **state)
{
    add_node(*state, "n1", "");
    world_create(*state, "v1", "Pod", "prod",
                 "{\"metadata\":{\"name\":\"slow\"},\"spec\":{" SLOW CONTAINERS(HALF) "}}");
    world_delete(*state, world_ref("", "pods", "prod", "slow"));
    add_pod(*state, "bait", "", BOUND);
    world_delete(*state, pod_ref("bait"));
    add_pod(*state, "a", HALF, "\"nodeName\":\"n1\",");
    preempt_from(*state, "prod");
    assert_int_equal(grace_of(*state, "a"), 30);
}

static void reservation_ends_with_the_preemptor(void **state)
{
    add_pod(*state, "a", HALF, BOUND);
    preempt_from(*state, "prod");
    assert_false(may_bind(*state, "default"));
    world_delete(*state, world_ref("", "pods", "prod", "high"));
    advance(*state, 15);
    assert_true(may_bind(*state, "default"));
}

static void daemonset_yields_only_the_reserved_node(void **state)
{
    struct world *world = *state;
    world_add(world, tt_daemonset_controller_new());
    world_create(
        world, "apps/v1", "DaemonSet", "default",
        "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
        "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{"
        "\"terminationGracePeriodSeconds\":0," CONTAINERS(HALF) "}}}}");
    advance(world, 1);
    world_create(world, "v1", "Pod", "prod", HIGH("\"cpu\":\"1\""));
    assert_true(is_bound(world));
    assert_true(world_has_event(world, "is reserved for a pod of higher priority"));
    tt_buf_reset(&world->events);
    add_node(world, "n1", "");
    world_run(world);
    assert_true(world_has_event(world, "FailedCreate"));
    assert_true(world_has_event(world, "SuccessfulCreate"));
}

static void add_pods(struct world *world, int count, const char *requests)
{
    for (int i = 0; i < count; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "p%03d", i);
        add_pod(world, name, requests, BOUND);
    }
}

static void batches_do_not_wait_for_each_other(void **state)
{
    add_pods(*state, 100, "\"cpu\":\"5m\"");
    preempt_from(*state, "prod");
    assert_int_equal(grace_of(*state, "p000"), 30);
    assert_int_equal(grace_of(*state, "p099"), 30);
}

static void victims_free_a_slot_despite_excess_pods(void **state)
{
    for (int i = 0; i < 10; i++) {
        world_create(*state, "v1", "Pod", "a",
                     "{\"metadata\":{\"generateName\":\"p\"},\"spec\":{" BOUND CONTAINERS("") "}}");
    }
    add_pods(*state, 105, "");
    preempt_from(*state, "prod");
    assert_int_equal(grace_of(*state, "p098"), -1);
    assert_int_equal(grace_of(*state, "p099"), 30);
    assert_int_equal(grace_of(*state, "p104"), 30);
}

static void excess_pods_can_all_be_reprieved(void **state)
{
    add_pods(*state, 101, "");
    add_pod(*state, "slow", HALF, SLOW);
    preempt_from(*state, "prod");
    assert_int_equal(grace_of(*state, "p100"), -1);
    assert_int_equal(grace_of(*state, "slow"), 30);
    advance(*state, 100);
    assert_true(is_bound(*state));
}

static void terminating_victim_frees_a_slot_of_its_namespace(void **state)
{
    world_create(
        *state, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"other\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    world_create(*state, "v1", "Pod", "other",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{" BOUND CONTAINERS("") "}}");
    world_delete(*state, world_ref("", "pods", "other", "p"));
    add_pods(*state, 100, "");
    preempt_from(*state, "default");
    advance(*state, 3);
    assert_int_equal(grace_of(*state, "p099"), 30);
    assert_int_equal(grace_of(*state, "p098"), -1);
}

static void toggle_label(struct tt_object *pod)
{
    assert_true(tt_json_remove_path(pod->root, "metadata.labels") ||
                tt_json_set_str(pod->doc, pod->root, "metadata.labels.a", TT_STR("b")));
}

static void victim_that_always_conflicts_is_force_deleted(void **state)
{
    struct world *world = *state;
    int passes = 0;
    add_pod(world, "a", HALF, BOUND);
    world_create(world, "v1", "Pod", "prod", HIGH("\"cpu\":\"1\""));
    for (; passes < 20 && strcmp(node_of(world, "a"), "-") != 0; passes++) {
        struct tt_bytes *command = NULL;
        struct tt_apply_result result;
        world_observe(world);
        TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("0"));
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
        assert_int_equal(tt_pass_encode(pass, TT_STR("test"), &command, NULL), 0);
        world_edit(world, pod_ref("a"), toggle_label);
        assert_int_equal(tt_store_apply(world->store, ++world->index,
                                        tt_str((const char *)command->ptr, command->size), &result,
                                        NULL),
                         0);
        tt_store_publish(world->store);
        tt_bytes_unref(command);
        assert_int_equal(may_bind(world, "default"), passes == 0);
        world->now_ms += 1000;
    }
    assert_in_range(passes, 10, 12);
    assert_true(is_bound(world));
}

/* Enlarges a terminating pod until it has no room for another condition. */
static void fill(struct tt_object *pod)
{
    TT_AUTO_BUF struct tt_buf text;
    uint32_t splice;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    assert_int_equal(tt_object_encode(pod, &text, &splice, NULL), TT_OK);
    size_t size = TT_OBJECT_GROWN_MAX - text.len - 64;
    char *padding = memset(tt_arena_alloc(pod->arena, size), 'x', size);
    assert_true(tt_json_set_str(pod->doc, pod->root, "status.message", tt_str(padding, size)));
}

static void victim_of_the_largest_size_does_not_block_the_preemptor(void **state)
{
    add_pod(*state, "a", HALF, SLOW);
    world_delete(*state, pod_ref("a"));
    world_edit(*state, pod_ref("a"), fill);
    preempt_from(*state, "prod");
    assert_true(is_bound(*state));
}

static void overdue_pod_that_is_not_in_the_way_is_kept(void **state)
{
    add_pod(*state, "a", HALF, BOUND);
    add_pod(*state, "small", "", BOUND);
    world_delete(*state, pod_ref("small"));
    preempt_from(*state, "prod");
    advance(*state, 110);
    assert_true(is_bound(*state));
    assert_string_equal(node_of(*state, "small"), "n0");
}

static void later_deletion_does_not_spare_an_overdue_pod(void **state)
{
    add_pod(*state, "a", HALF, BOUND);
    add_pod(*state, "b", HALF, BOUND);
    world_create(*state, "v1", "Pod", "prod", HIGH(HALF));
    advance(*state, 60);
    assert_false(is_bound(*state));
    world_delete(*state, pod_ref(grace_of(*state, "a") < 0 ? "a" : "b"));
    advance(*state, 50);
    assert_true(is_bound(*state));
}

static void heartbeat_after_the_kill_deadline_ends_the_wait(void **state)
{
    const struct tt_object_ref lease =
        world_ref("coordination.k8s.io", "leases", "kube-node-lease", "n0");
    world_create(*state, "coordination.k8s.io/v1", "Lease", "kube-node-lease",
                 "{\"metadata\":{\"name\":\"n0\"}}");
    add_pod(*state, "a", HALF, BOUND);
    preempt_from(*state, "prod");
    advance(*state, 30);
    world_edit(*state, lease, toggle_label);
    advance(*state, 3);
    assert_false(is_bound(*state));
    world_edit(*state, lease, toggle_label);
    assert_true(is_bound(*state));
}

static void record_decrease(struct tt_object *pod)
{
    assert_true(
        tt_json_set(pod->doc, pod->root, "metadata.generation", yyjson_mut_int(pod->doc, 2)));
    assert_int_equal(
        tt_object_annotate(pod, TT_STR(TT_HELD_SIZES_ANNOTATION), TT_STR("c=1/1/0/0"), NULL), 0);
}

static void confirm_decrease(struct tt_object *pod)
{
    assert_int_equal(tt_object_annotate(pod, TT_STR(TT_HELD_SIZES_ANNOTATION), TT_STR(""), NULL),
                     0);
}

static void decrease_is_reused_only_after_the_node_confirms_it(void **state)
{
    add_pod(*state, "a", HALF, BOUND);
    world_edit(*state, pod_ref("a"), record_decrease);
    world_edit(*state, pod_ref("a"), toggle_label); /* the cache reads the pod again */
    add_pod(*state, "b", HALF, "");
    advance(*state, 1);
    assert_string_equal(node_of(*state, "b"), "");
    world_edit(*state, pod_ref("a"), confirm_decrease);
    advance(*state, 1);
    assert_string_equal(node_of(*state, "b"), "n0");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(heartbeat_after_the_kill_deadline_ends_the_wait, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(decrease_is_reused_only_after_the_node_confirms_it, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(later_deletion_does_not_spare_an_overdue_pod, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(overdue_pod_that_is_not_in_the_way_is_kept, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(grace_period_is_capped, setup, teardown),
        cmocka_unit_test_setup_teardown(grace_period_is_kept_within_a_namespace, setup, teardown),
        cmocka_unit_test_setup_teardown(namespace_without_tenants_is_unaffected, setup, teardown),
        cmocka_unit_test_setup_teardown(overdue_victim_is_force_deleted, setup, teardown),
        cmocka_unit_test_setup_teardown(node_is_reserved_until_after_the_binding, setup, teardown),
        cmocka_unit_test_setup_teardown(victim_in_the_same_namespace_reserves_nothing, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(tenant_cannot_lure_the_preemptor_to_a_slow_node, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(reservation_ends_with_the_preemptor, setup, teardown),
        cmocka_unit_test_setup_teardown(daemonset_yields_only_the_reserved_node, setup, teardown),
        cmocka_unit_test_setup_teardown(terminating_victim_frees_a_slot_of_its_namespace, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(excess_pods_can_all_be_reprieved, setup, teardown),
        cmocka_unit_test_setup_teardown(batches_do_not_wait_for_each_other, setup, teardown),
        cmocka_unit_test_setup_teardown(victims_free_a_slot_despite_excess_pods, setup, teardown),
        cmocka_unit_test_setup_teardown(victim_that_always_conflicts_is_force_deleted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(victim_of_the_largest_size_does_not_block_the_preemptor,
                                        setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
