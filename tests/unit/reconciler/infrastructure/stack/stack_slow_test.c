/* Tests that a Stack converges although no pass has the time for all its resources (ADR 0915). */
#include "model/object/condition.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

enum { PASSES_MAX = 40, MAP_COUNT = 12 };

static uint64_t fake_cpu_ns;

/* Makes each resource of a pass take one second. */
static uint64_t tick(void)
{
    return fake_cpu_ns += 1000000000;
}

/* Runs at least one pass, until the Stack's Ready condition has this reason. */
static void run_until(struct world *world, const char *reason)
{
    bool is_reached = false;
    for (int i = 0; !is_reached; i++) {
        assert_true(i < PASSES_MAX);
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
        const struct tt_object_ref ref = stack_ref();
        struct tt_view view;
        pass->cpu_ns = tick;
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
        world_commit(world, pass);
        TT_AUTO(tt_pass) reader = world_pass(world);
        assert_int_equal(tt_pass_get(reader, &ref, &view, NULL), TT_OK);
        is_reached =
            tt_str_eq_c(tt_json_get_str(tt_condition_find(view.root, "Ready"), "reason"), reason);
    }
}

/* Returns a Stack of the ConfigMaps m0 and so on with `value`, followed by the resources `more`. */
static char *stack_with(const char *value, const char *more)
{
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, 1 << 16);
    for (int i = 0; i < MAP_COUNT; i++) {
        tt_buf_printf(&list,
                      "%s{\"name\":\"m%d\",\"object\":{\"apiVersion\":\"v1\","
                      "\"kind\":\"ConfigMap\",\"data\":{\"v\":\"%s\"}}}",
                      i > 0 ? "," : "", i, value);
    }
    return tt_xasprintf("{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[%s%s]}}",
                        list.ptr, more);
}

static void change_value(struct tt_object *map)
{
    assert_true(tt_json_set_str(map->doc, map->root, "data.v", TT_STR("new")));
}

static void resources_with_external_references_become_ready_and_follow_changes(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *stack = stack_with("${configmap/source:data.v}", "");
    world_create(world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"source\"},\"data\":{\"v\":\"old\"}}");
    world_create(world, STACK, "Stack", "default", stack);
    run_until(world, "Synced");
    assert_string_equal(text_at(world, map_ref("m11"), "data.v"), "old");
    world_edit(world, map_ref("source"), change_value);
    run_until(world, "Synced");
    assert_string_equal(text_at(world, map_ref("m11"), "data.v"), "new");
}

static void rollback_finishes(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *good = stack_with("old", "");
    TT_AUTO_FREE char *bad = stack_with(
        "new", ",{\"name\":\"taken\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}");
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"taken\"}}");
    world_create(world, STACK, "Stack", "default", good);
    run_until(world, "Synced");
    store_spec(world, bad);
    run_until(world, "RollingBack");
    assert_string_equal(text_at(world, map_ref("m11"), "data.v"), "new");
    run_until(world, "RolledBack");
    assert_string_equal(text_at(world, map_ref("m11"), "data.v"), "old");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            resources_with_external_references_become_ready_and_follow_changes, setup, teardown),
        cmocka_unit_test_setup_teardown(rollback_finishes, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
