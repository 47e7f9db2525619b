/* Tests failed changes to a Stack: when a change counts as failed, and which spec the Stack rolls
 * back to. */
#include "reconciler/engine/time/downtime.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

static void failed_change_rolls_back_to_the_last_ready_spec(void **state)
{
    struct world *world = *state;
    struct tt_object_ref first =
        world_ref("infra.tutti.dev", "stackrevisions", "default", "shop-1");
    bring_up(world);
    assert_string_equal(text_at(world, first, "stack"), "shop");
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    update_spec(world,
                SPEC_THAT("Rollback", LAST
                          "," WEB "," CONFIG ",{\"name\":\"theirs\",\"object\":{\"apiVersion\":"
                          "\"v1\",\"kind\":\"ConfigMap\"}},{\"name\":\"new\",\"object\":{"
                          "\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}"));
    assert_true(
        world_has_event(world, "Warning RollingBack generation 2 failed, rolling back to 1"));
    assert_false(exists(world, map_ref("new")));
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    assert_true(exists(world, map_ref("theirs")));
    assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "adopt: true") != NULL);
    update_spec(world, SPEC(WEB "," CONFIG)); /* a new spec gets a new attempt */
    assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
}

static const char *ready_reason(struct world *world)
{
    static char text[64];
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(text, sizeof text, "%.*s",
                   TT_STR_ARG(tt_json_get_str(tt_view_condition(&view, "Ready"), "reason")));
    tt_pass_free(pass);
    return text;
}

static void make_unavailable(struct tt_object *web)
{
    assert_true(tt_json_remove_path(web->root, "status.availableReplicas"));
}

static void rollback_is_reported_only_when_it_has_finished(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, web_ref(), make_unavailable);
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    update_spec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG "," LINK("theirs", "1")));
    assert_string_equal(ready_reason(world), "RollingBack");
    world->now_ms += 700000;
    world_settle(world);
    assert_string_equal(ready_reason(world), "RollbackFailed");
    world_edit(world, web_ref(), set_ready);
    world_settle(world);
    assert_string_equal(ready_reason(world), "RolledBack");
    world_edit(world, web_ref(), make_unavailable); /* a later outage is not part of it */
    world_settle(world);
    assert_string_equal(ready_reason(world), "RolledBack");
}

static void change_manually(struct tt_object *map)
{
    assert_true(tt_json_set_str(map->doc, map->root, "data.text", TT_STR("by hand")));
}

static void spec_with_reported_drift_is_a_rollback_target(void **state)
{
#define REPORTING(resources)                                                                       \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"driftPolicy\":\"Report\",\"resources\":"        \
    "[" resources "]}}"
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", REPORTING(LINK("a", "1")));
    world_settle(world);
    world_edit(world, map_ref("a"), change_manually);
    update_spec(world, REPORTING(LINK("a", "1") "," LINK("data", "1")));
    assert_string_equal(steps(world), "a:Drifted data:Ready");
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    update_spec(world, REPORTING(LINK("a", "1") "," LINK("data", "1") "," LINK("theirs", "1")));
    assert_true(
        world_has_event(world, "Warning RollingBack generation 3 failed, rolling back to 2"));
    assert_true(exists(world, map_ref("data")));
#undef REPORTING
}

static void set_unready(struct tt_object *web)
{
    assert_true(
        tt_json_set(web->doc, web->root, "status.availableReplicas", yyjson_mut_sint(web->doc, 0)));
}

/* A resource that was unhealthy before the change does not shorten the deadline, because the change
 * may be meant to fix it. */
static void each_change_has_its_own_progress_deadline(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, web_ref(), set_unready);
    world_settle(world);
    world->now_ms += 700000;
    update_spec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG "," LINK("new", "1")));
    assert_string_equal(steps(world), "config:Ready new:Ready web:Progressing last:Waiting");
    assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
    world->now_ms += 700000;
    world_settle(world);
    assert_true(
        world_has_event(world, "Warning RollingBack generation 2 failed, rolling back to 1"));
    assert_string_equal(ready_reason(world), "RollingBack"); /* and so has the rollback */
}

/* Writes the row t/cluster/ID, or deletes it if `value` is 0. */
static void set_row(struct world *world, const char *id, uint64_t value)
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 32);
    tt_buf_u64(&json, value);
    assert_int_equal(value > 0 ? tt_pass_put_row(pass, TT_STR("cluster"), tt_str_c(id), &json, NULL)
                               : tt_pass_remove_row(pass, TT_STR("cluster"), tt_str_c(id), NULL),
                     TT_OK);
    world_commit(world, pass);
}

static bool has_rolled_back_after(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_settle(world);
    return world_has_event(world, "Warning RollingBack generation 2 failed, rolling back to 1");
}

static void progress_deadline_restarts_when_a_restored_cluster_resumes(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, web_ref(), set_unready);
    update_spec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG "," LINK("new", "1")));
    set_row(world, "pause", 1);
    assert_false(has_rolled_back_after(world, 700000));
    set_row(world, "resumed", world_wall(world));
    set_row(world, "pause", 0);
    assert_false(has_rolled_back_after(world, 500000));
    assert_true(has_rolled_back_after(world, 200000));
}

static void start_slow_update(struct world *world)
{
    bring_up(world);
    world_edit(world, web_ref(), set_unready);
    update_spec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG "," LINK("new", "1")));
}

static void downtime_suspends_the_progress_deadline(void **state)
{
    struct world *world = *state;
    start_slow_update(world);
    assert_false(has_rolled_back_after(world, 595000));
    world->active_since_ms = world_wall(world) + 3600000;
    assert_false(has_rolled_back_after(world, 3600000));
    assert_false(has_rolled_back_after(world, 50000)); /* agents have time to report */
    assert_true(has_rolled_back_after(world, 12000));
}

static void short_terms_add_up_to_the_progress_deadline(void **state)
{
    struct world *world = *state;
    start_slow_update(world);
    for (int i = 1; i <= 67; i++) {
        world->wall_offset_ms += i % 2 == 1 ? 7200000 : -3600000;
        world->active_since_ms = world_wall(world);
        if (has_rolled_back_after(world, 2000) || has_rolled_back_after(world, 10000)) {
            assert_true(i > 50);
            return;
        }
    }
    fail();
}

static void elections_and_clock_gaps_are_downtime(void **state)
{
    static const struct tt_downtime readings[] = {{1, 1000, 1000},   {1, 2000, 1000},
                                                  {2, 3000, 3000},   {2, 90000, 90000},
                                                  {2, 89000, 90000}, {2, 5000, 5000}};
    struct tt_downtime downtime = {0};
    (void)state;
    for (size_t i = 0; i < sizeof readings / sizeof readings[0]; i++) {
        tt_downtime_update(&downtime, readings[i].term, readings[i].wall_ms);
        assert_int_equal(downtime.end_ms, readings[i].end_ms);
    }
    downtime.wall_ms = 0; /* the engine is idle */
    tt_downtime_update(&downtime, 2, 900000);
    assert_int_equal(downtime.end_ms, 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(downtime_suspends_the_progress_deadline, setup, teardown),
        cmocka_unit_test_setup_teardown(short_terms_add_up_to_the_progress_deadline, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(elections_and_clock_gaps_are_downtime, setup, teardown),
        cmocka_unit_test_setup_teardown(rollback_is_reported_only_when_it_has_finished, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(failed_change_rolls_back_to_the_last_ready_spec, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(spec_with_reported_drift_is_a_rollback_target, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(each_change_has_its_own_progress_deadline, setup, teardown),
        cmocka_unit_test_setup_teardown(progress_deadline_restarts_when_a_restored_cluster_resumes,
                                        setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
