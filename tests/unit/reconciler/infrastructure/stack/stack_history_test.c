/* A change of a stack that fails: when it has, and which spec is in force again. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

static void a_changed_spec_that_fails_gives_way_to_the_last_good_one(void **state)
{
    struct world *world = *state;
    struct tt_object_ref first =
        world_ref("infra.tutti.dev", "stackrevisions", "default", "shop-1");
    bring_up(world);
    assert_string_equal(text_at(world, first, "stack"), "shop");
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    respec(world, SPEC_THAT("Rollback", LAST
                            "," WEB "," CONFIG ",{\"name\":\"theirs\",\"object\":{\"apiVersion\":"
                            "\"v1\",\"kind\":\"ConfigMap\"}},{\"name\":\"new\",\"object\":{"
                            "\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}"));
    assert_true(world_has_event(world, "Warning RollingBack generation 2 has failed, 1 is in force"));
    assert_false(exists(world, map_ref("new")));
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    assert_true(exists(world, map_ref("theirs")));
    assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "adopt: true") != NULL);
    respec(world, SPEC(WEB "," CONFIG)); /* a new spec is tried again */
    assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
}

static void change_by_hand(struct tt_object *map)
{
    assert_true(tt_json_set_str(map->doc, map->root, "data.text", TT_STR("by hand")));
}

static void what_came_up_beside_reported_drift_outlasts_a_later_failure(void **state)
{
#define REPORTING(resources)                                                                       \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"driftPolicy\":\"Report\",\"resources\":"        \
    "[" resources "]}}"
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", REPORTING(LINK("a", "1")));
    world_settle(world);
    world_edit(world, map_ref("a"), change_by_hand);
    respec(world, REPORTING(LINK("a", "1") "," LINK("data", "1")));
    assert_string_equal(steps(world), "a:Drifted data:Ready");
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    respec(world, REPORTING(LINK("a", "1") "," LINK("data", "1") "," LINK("theirs", "1")));
    assert_true(world_has_event(world, "Warning RollingBack generation 3 has failed, 2 is in force"));
    assert_true(exists(world, map_ref("data")));
#undef REPORTING
}

static void make_unready(struct tt_object *web)
{
    assert_true(
        tt_json_set(web->doc, web->root, "status.availableReplicas", yyjson_mut_sint(web->doc, 0)));
}

/* What is out of order already is what the change is to mend. */
static void a_change_has_its_own_time_to_come_up(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, web_ref(), make_unready);
    world_settle(world);
    world->now_ms += 700000;
    respec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG "," LINK("new", "1")));
    assert_string_equal(steps(world), "config:Ready new:Ready web:Progressing last:Waiting");
    assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
    world->now_ms += 700000;
    world_settle(world);
    assert_true(world_has_event(world, "Warning RollingBack generation 2 has failed, 1 is in force"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_changed_spec_that_fails_gives_way_to_the_last_good_one,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(what_came_up_beside_reported_drift_outlasts_a_later_failure,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_change_has_its_own_time_to_come_up, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
