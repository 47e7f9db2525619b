/* Tests that every node gets its own pod CIDR while free ranges remain. */
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/settle.h"

#include <stdio.h>

static void add_node(struct world *world, const char *name, const char *range)
{
    char json[256];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"podCIDR\":\"%s\"}}", name, range);
    world_create(world, "v1", "Node", "", json);
}

static void assert_range(struct world *world, const char *name, const char *range)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "nodes", "", name);
    struct tt_view node;
    assert_int_equal(tt_pass_get(pass, &ref, &node, NULL), 0);
    struct tt_str text = tt_view_str(&node, "spec.podCIDR");
    if (!tt_str_eq_c(text, range)) {
        fail_msg("%s has %.*s, not %s", name, TT_STR_ARG(text), range);
    }
    tt_pass_free(pass);
}

static struct world *world_with(const char *all)
{
    struct world *world = world_new();
    struct tt_cidr range;
    assert_true(tt_cidr_parse(tt_str_c(all), &range));
    world_add(world, tt_pod_cidr_controller_new(range));
    return world;
}

static void nodes_get_unused_ranges(void **state)
{
    struct world *world = world_with("10.244.0.0/16");
    (void)state;
    add_node(world, "by-hand", "10.244.1.0/24");
    add_node(world, "elsewhere", "192.168.0.0/24");
    add_node(world, "a", "");
    add_node(world, "b", "");
    world_settle(world);
    assert_range(world, "a", "10.244.0.0/24");
    assert_range(world, "b", "10.244.2.0/24");
    assert_range(world, "by-hand", "10.244.1.0/24");
    world_free(world);
}

static void freed_range_is_not_reused_immediately(void **state)
{
    struct world *world = world_with("10.244.0.0/16");
    (void)state;
    add_node(world, "a", "");
    world_settle(world);
    world_delete(world, world_ref("", "nodes", "", "a"));
    add_node(world, "b", "");
    world_settle(world);
    assert_range(world, "b", "10.244.1.0/24");
    world_free(world);
}

static void a_node_waits_until_a_range_is_free(void **state)
{
    struct world *world = world_with("10.244.0.0/23");
    (void)state;
    add_node(world, "a", "");
    add_node(world, "b", "");
    world_settle(world);
    add_node(world, "c", "");
    world_settle(world);
    assert_range(world, "c", "");
    assert_true(world_has_event(world, "Node/c Warning CIDRNotAvailable"));
    world_delete(world, world_ref("", "nodes", "", "a"));
    world_settle(world);
    assert_range(world, "c", "10.244.0.0/24");
    world_free(world);
}

static void recreate(struct world *world, const char *name, uint64_t delay_ms)
{
    world_delete(world, world_ref("", "nodes", "", name));
    world_settle(world);
    world->now_ms += delay_ms;
    add_node(world, name, "");
    world_settle(world);
}

static void recreated_node_keeps_its_range(void **state)
{
    struct world *world = world_with("10.244.0.0/22");
    (void)state;
    add_node(world, "manual", "192.168.0.0/26");
    add_node(world, "old", "10.244.0.0/24");
    recreate(world, "manual", 1000);
    assert_range(world, "manual", "192.168.0.0/26");
    add_node(world, "duplicate", "192.168.0.0/24");
    world_delete(world, world_ref("", "nodes", "", "old"));
    recreate(world, "duplicate", 1000);
    assert_range(world, "duplicate", "10.244.1.0/24");
    add_node(world, "old", "");
    recreate(world, "manual", 60000);
    assert_range(world, "old", "10.244.0.0/24");
    assert_range(world, "manual", "10.244.2.0/24");
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nodes_get_unused_ranges),
        cmocka_unit_test(freed_range_is_not_reused_immediately),
        cmocka_unit_test(a_node_waits_until_a_range_is_free),
        cmocka_unit_test(recreated_node_keeps_its_range),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
