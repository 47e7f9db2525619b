/* Tests that the pods of one namespace cannot keep the node controller from serving the others. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "model/stack/inventory.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/nodes/nodes.h"

static void add_bound_pod(struct world *world, const char *ns, int number, const char *finalizers)
{
    char json[256];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"p%d\",\"finalizers\":[%s]},\"spec\":{\"nodeName\":"
                   "\"gone\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                   number, finalizers);
    world_create(world, "v1", "Pod", ns, json);
}

/* Runs passes for the node until it has been missing long enough, and commits those that do not
 * write a pod of `contested`, as if a tenant changed these pods all the time. */
static void reconcile_missing(struct world *world, const char *contested)
{
    const struct tt_str key = TT_STR("gone");
    for (int i = 0; i < 60; i++) {
        world->now_ms += 2000;
        world_observe(world);
        struct tt_pass *pass = world_pass_for(world, 0, key);
        int r = tt_controller_reconcile(world->controllers[0], pass, key, NULL);
        assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0));
        for (size_t k = 0; k < pass->write_count; k++) {
            if (tt_str_find_str(pass->writes[k].key, tt_str_c(contested)) >= 0) {
                tt_pass_truncate(pass, 0);
            }
        }
        world_commit(world, pass);
    }
}

static void assert_evicted_despite(int pod_count, const char *contested)
{
    struct world *world = world_new();
    world_add(world, tt_node_controller_new());
    for (int i = 0; i < pod_count; i++) {
        add_bound_pod(world, "attacker", i, "\"example.com/stay\"");
    }
    add_bound_pod(world, "default", 0, "");
    reconcile_missing(world, contested);
    assert_string_equal(node_of(world, "p0"), "-");
    world_free(world);
}

static void pods_with_finalizers_do_not_block_eviction(void **state)
{
    (void)state;
    assert_evicted_despite(101, "/none/");
}

static void changing_pods_do_not_block_eviction(void **state)
{
    (void)state;
    assert_evicted_despite(1, "/attacker/");
}

static void protected_pods_do_not_block_eviction(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 256);
    tt_buf_c(&row, "{\"kind\":\"Pod\",\"group\":\"\",\"resource\":\"pods\","
                   "\"namespace\":\"attacker\",\"name\":\"p\",\"protect\":true}");
    assert_int_equal(
        tt_pass_put_row(pass, TT_STR(TT_STACK_TABLE), TT_STR("attacker.s.p"), &row, NULL), TT_OK);
    world_commit(world, pass);
    world_add(world, tt_node_controller_new());
    world_create(world, "v1", "Node", "",
                 "{\"metadata\":{\"name\":\"gone\"},\"spec\":{\"taints\":["
                 "{\"key\":\"k\",\"effect\":\"NoExecute\"}]}}");
    world_create(world, "v1", "Pod", "attacker",
                 "{\"metadata\":{\"name\":\"p\",\"annotations\":{"
                 "\"" TT_STACK_ANNOTATION "\":\"attacker/s\"}},\"spec\":{\"nodeName\":\"gone\","
                 "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}");
    add_bound_pod(world, "default", 0, "");
    reconcile_missing(world, "/none/");
    assert_true(world_has_event(world, "Pod/p Warning DeletionBlocked"));
    assert_false(world_has_event(world, "Pod/p Normal TaintManagerEviction"));
    assert_true(world_has_event(world, "Pod/p0 Normal TaintManagerEviction"));
    world_free(world);
}

/* No lease causes passes in a cluster without nodes, so only the requeues advance the time. */
static void pods_of_the_last_node_are_removed(void **state)
{
    (void)state;
    const struct tt_str key = TT_STR("gone");
    struct world *world = world_new();
    world_add(world, tt_node_controller_new());
    add_bound_pod(world, "default", 0, "");
    for (int i = 0; i < 10; i++) {
        world_observe(world);
        struct tt_pass *pass = world_pass_for(world, 0, key);
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, key, NULL), TT_OK);
        world->now_ms += pass->requeue_after_ms;
        world_commit(world, pass);
    }
    assert_string_equal(node_of(world, "p0"), "-");
    world_free(world);
}

static void missing_nodes_leave_room_for_real_ones(void **state)
{
    (void)state;
    struct nodes *nodes = nodes_new(1);
    const struct node_lease lease = {.revision = 1, .duration_ms = 1000};
    uint64_t left_ms;
    assert_int_equal(nodes_missing_ms(nodes, TT_STR("invented"), 1), 0);
    assert_int_equal(nodes_check_lease(nodes, TT_STR("real"), &lease, 1, &left_ms),
                     NODE_UNCONFIRMED);
    assert_int_equal(nodes_check_lease(nodes, TT_STR("real"), &lease, 2000, &left_ms),
                     NODE_UNREACHABLE);
    assert_int_equal(nodes_missing_ms(nodes, TT_STR("invented"), 2001), 2000);
    nodes_free(nodes);
}

static void invented_nodes_do_not_delay_real_ones(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct tt_str key;
    char json[256];
    world_add(world, tt_node_controller_new());
    for (int i = 0; i < 20; i++) {
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"p%d\"},\"spec\":{\"nodeName\":\"x%d\","
                       "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                       i, i);
        world_create(world, "v1", "Pod", "attacker", json);
    }
    world_observe(world);
    world->now_ms++;
    world_create(world, "v1", "Node", "", "{\"metadata\":{\"name\":\"real\"}}");
    world_observe(world);
    assert_true(tt_key_queue_take(world->queues[0], world->now_ms, &key));
    assert_int_not_equal(tt_controller_account(world->controllers[0], key), 0);
    assert_true(tt_key_queue_take(world->queues[0], world->now_ms, &key));
    assert_true(tt_str_eq_c(key, "real"));
    world_free(world);
}

/* Returns whether a node without a lease is marked unreachable although the engine lists all
 * objects every six seconds, in terms that differ by `term_step`. */
static bool is_failure_detected(uint64_t term_step)
{
    struct world *world = world_new();
    world_add(world, tt_node_controller_new());
    world_create(world, "v1", "Node", "", "{\"metadata\":{\"name\":\"n\"}}");
    for (int i = 0; i < 4; i++) {
        world->term += term_step;
        tt_controller_reset(world->controllers[0]);
        world_show_all(world);
        world_run(world);
        world->now_ms += 6000;
    }
    bool is_detected = world_has_event(world, "Node/n Warning NodeNotReady");
    world_free(world);
    return is_detected;
}

static void only_a_new_term_restarts_the_timeouts_of_nodes(void **state)
{
    (void)state;
    assert_true(is_failure_detected(0));
    assert_false(is_failure_detected(1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pods_with_finalizers_do_not_block_eviction),
        cmocka_unit_test(changing_pods_do_not_block_eviction),
        cmocka_unit_test(protected_pods_do_not_block_eviction),
        cmocka_unit_test(invented_nodes_do_not_delay_real_ones),
        cmocka_unit_test(only_a_new_term_restarts_the_timeouts_of_nodes),
        cmocka_unit_test(pods_of_the_last_node_are_removed),
        cmocka_unit_test(missing_nodes_leave_room_for_real_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
