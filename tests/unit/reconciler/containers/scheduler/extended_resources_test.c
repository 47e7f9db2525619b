/* Tests the scheduler with pods that request many extended resources. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "reconciler/containers/containers.h"
#include "tests/support/heap.h"

#define BOUND "\"nodeName\":\"n0\","
#define GPU   "\"z.io/gpu\":1"
#define NICS  "\"z.io/a\":1,\"z.io/b\":1,\"z.io/c\":1,\"z.io/d\":1,"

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

/* Creates bound pods that each request `name_count` resources of their own. */
static void add_pods(struct world *world, int pod_count, int name_count)
{
    for (int i = 0; i < pod_count; i++) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 1 << 20);
        tt_buf_printf(&text,
                      "{\"metadata\":{\"name\":\"p%d\"},\"spec\":{" BOUND
                      "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"resources\":{\"limits\":{",
                      i);
        for (int k = 0; k < name_count; k++) {
            tt_buf_printf(&text, "%s\"a/%d\":\"1\"", k > 0 ? "," : "", i * name_count + k);
        }
        tt_buf_c(&text, "}}}]}}");
        tt_buf_char(&text, '\0');
        world_create(world, "v1", "Pod", "default", tt_buf_view(&text).ptr);
    }
    world_settle(world);
}

static void memory_is_proportional_to_stored_size(void **state)
{
    enum { PODS = 400, NAMES = 64, SIZE_PER_NAME = 150 /* including the store */ };
    add_node(*state, "n0", "");
    world_settle(*state);
    size_t before = heap_size();
    add_pods(*state, PODS, NAMES);
    assert_in_range((heap_size() - before) / PODS / NAMES, 0, SIZE_PER_NAME);
}

static void assert_gpu_is_counted(struct world *world)
{
    add_pod(world, "second", GPU, "");
    world_settle(world);
    assert_string_equal(node_of(world, "second"), "");
    force_delete_pod(world, "first");
    world_settle(world);
    assert_string_equal(node_of(world, "second"), "n0");
}

static void other_pods_cannot_displace_offered_resources(void **state)
{
    add_node(*state, "n0", ",\"pods\":\"1000\",\"z.io/gpu\":\"1\"");
    add_pods(*state, 300, 4);
    add_pod(*state, "first", NICS GPU, BOUND);
    assert_gpu_is_counted(*state);
}

static void resources_count_before_the_node_offers_them(void **state)
{
    add_pod(*state, "first", NICS GPU, BOUND);
    world_settle(*state);
    add_node(*state, "n0", ",\"z.io/gpu\":\"1\"");
    assert_gpu_is_counted(*state);
}

static void pod_with_few_resources_is_always_counted(void **state)
{
    add_pods(*state, 2, 64);
    add_pod(*state, "first", GPU, BOUND);
    world_settle(*state);
    add_node(*state, "n0", ",\"z.io/gpu\":\"1\"");
    assert_gpu_is_counted(*state);
}

static void ignored_resource_counts_once_the_node_offers_it(void **state)
{
    add_pods(*state, 2, 64);
    add_pod(*state, "first", NICS GPU, BOUND);
    world_settle(*state);
    add_node(*state, "n0", ",\"z.io/gpu\":\"1\"");
    assert_gpu_is_counted(*state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(ignored_resource_counts_once_the_node_offers_it, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(memory_is_proportional_to_stored_size, setup, teardown),
        cmocka_unit_test_setup_teardown(other_pods_cannot_displace_offered_resources, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(resources_count_before_the_node_offers_them, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pod_with_few_resources_is_always_counted, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
