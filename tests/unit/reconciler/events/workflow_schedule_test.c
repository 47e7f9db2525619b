/* Tests WorkflowSchedules with a virtual clock. Every settle also acts as a new leader. */
#include "tests/unit/reconciler/large.h"
#include "tests/unit/reconciler/settle.h"

#include "base/zone.h"
#include "reconciler/events/events.h"

#define FLOWS "workflow.tutti.dev"

static bool is_zone_missing;

__typeof__(tt_zone_read) __real_tt_zone_read, __wrap_tt_zone_read;
int __wrap_tt_zone_read(struct tt_str name, struct tt_zone **ret_zone, struct tt_err *err)
{
    return __real_tt_zone_read(is_zone_missing ? TT_STR("Missing") : name, ret_zone, err);
}

static void at(struct world *world, const char *time)
{
    assert_true(tt_time_parse(tt_str_c(time), &world->now_ms));
    world_show_all(world);
    world_settle(world);
}

/* Creates the schedule "s" at `time`. In `spec`, ' stands for ". Its executions never end. */
static struct world *begin(const char *time, const char *spec)
{
    struct world *world = world_new();
    char text[512];
    world_add(world, tt_workflow_schedule_controller_new());
    assert_true(tt_time_parse(tt_str_c(time), &world->now_ms));
    world_create(world, FLOWS "/v1", "StateMachine", "shop",
                 "{\"metadata\":{\"name\":\"m\"},\"spec\":{\"definition\":\"{\\\"StartAt\\\":"
                 "\\\"A\\\",\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":\\\"Succeed\\\"}}}\"}}");
    (void)snprintf(
        text, sizeof text,
        "{'metadata':{'name':'s'},'spec':{%s,'target':{'workflow':{'stateMachine':'m'}}}}", spec);
    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    world_create(world, "events.tutti.dev/v1", "WorkflowSchedule", "shop", text);
    world_settle(world);
    return world;
}

static int add_tick(void *ticks, const struct tt_view *view, struct tt_err *err)
{
    (void)err;
    struct tt_str time = tt_view_str(view, "spec.input.scheduledTime");
    tt_buf_printf(ticks, "%.8s%s ", time.ptr + 8, tt_json_get(view->root, "spec.stop") ? "!" : "");
    return TT_OK;
}

/* Compares the executions' ticks, as "DDThh:mm" with "!" if stopped, and frees the world. */
static void finish(struct world *world, const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref all = world_ref(FLOWS, "executions", "shop", "");
    TT_AUTO_BUF struct tt_buf ticks;
    tt_buf_init(&ticks, 4096);
    assert_int_equal(tt_pass_each(pass, &all, add_tick, &ticks, NULL), TT_OK);
    tt_buf_char(&ticks, '\0');
    assert_string_equal(ticks.ptr, expected);
    tt_pass_free(pass);
    world_free(world);
}

static void each_day_has_one_tick_when_clocks_change(void **state)
{
    static const char *const cases[][2] = {
        {"2026-03-28T00:00:00Z", "28T01:30 29T01:00 30T00:30 "},
        {"2026-10-24T00:00:00Z", "24T00:30 25T00:30 26T01:30 "},
    };
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct world *world =
            begin(cases[i][0], "'cron':'30 2 * * *','timeZone':'Europe/Berlin','missed':'Skip'");
        for (int step = 0; step < 2 * 52; step++) {
            world->now_ms += 30 * 60000;
            world_show_all(world);
            world_settle(world);
        }
        finish(world, cases[i][1]);
    }
}

static void skip_missed_ticks(struct tt_object *schedule)
{
    struct tt_object old = *schedule;
    struct tt_issues causes = {.arena = schedule->arena};
    old.root = tt_json_copy(schedule->doc, schedule->root);
    assert_true(tt_json_set_str(schedule->doc, schedule->root, "spec.missed", TT_STR("Skip")));
    assert_int_equal(tt_object_validate_update(schedule, &old, TT_PART_MAIN, &causes, NULL), 0);
}

static void a_schedule_without_its_zone_waits_and_can_be_updated(void **state)
{
    struct world *world = begin("2026-01-01T00:30:00Z", "'cron':'@hourly','timeZone':'UTC'");
    (void)state;
    is_zone_missing = true;
    at(world, "2026-01-01T01:00:00Z");
    world_edit(world, world_ref("events.tutti.dev", "workflowschedules", "shop", "s"),
               skip_missed_ticks);
    is_zone_missing = false;
    at(world, "2026-01-01T02:00:00Z");
    finish(world, "01T02:00 ");
}

static void policies_select_the_ticks_after_an_outage(void **state)
{
    static const char *const cases[][3] = {
        {"'cron':'@hourly'", "2026-01-01T03:30:00Z", "01T03:00 "},
        {"'cron':'@hourly'", "2026-01-01T03:01:00Z", "01T03:00 "},
        {"'every':'2m'", "2026-01-01T03:00:00Z", "01T02:56 01T02:58 01T03:00 "},
        {"'every':'1h','missed':'Skip'", "2026-01-01T03:30:00Z", ""},
        {"'every':'1h','missed':'All'", "2026-01-01T03:30:00Z", "01T01:00 01T02:00 01T03:00 "},
        {"'cron':'0 0 2,20 * *','missed':'All'", "2030-01-10T00:00:00Z", "20T00:00 02T00:00 "},
        {"'every':'1h','missed':'All','overlap':'Forbid'", "2026-01-01T03:30:00Z", "01T01:00 "},
        {"'every':'1h','missed':'All','overlap':'Replace'", "2026-01-01T02:30:00Z",
         "01T01:00! 01T02:00 "},
        {"'every':'1h','suspend':true", "2026-01-01T03:30:00Z", ""},
        {"'at':'2026-01-01T02:00:00+01:00'", "2026-01-05T00:00:00Z", "01T01:00 "},
        {"'at':'2026-01-01T00:10:00Z'", "2026-01-05T00:00:00Z", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *world = begin("2026-01-01T00:30:00Z", cases[i][0]);
        at(world, cases[i][1]);
        finish(world, cases[i][2]);
    }
}

static void forbid_skips_a_tick_for_good(void **state)
{
    struct world *world = begin("2026-01-01T00:30:00Z", "'every':'1h','overlap':'Forbid'");
    (void)state;
    at(world, "2026-01-01T01:00:00Z");
    at(world, "2026-01-01T02:00:00Z");
    assert_true(world_has_event(world, "Normal StillRunning"));
    finish(world, "01T01:00 ");
}

static void a_wrong_clock_neither_repeats_nor_blocks_ticks(void **state)
{
    struct world *world = begin("2026-01-01T00:30:00Z", "'cron':'@hourly'");
    (void)state;
    at(world, "2026-01-01T01:00:00Z");
    at(world, "2026-01-01T00:59:00Z");
    at(world, "2026-01-01T01:00:30Z");
    at(world, "2026-01-01T04:00:00Z");
    at(world, "2026-01-01T01:30:00Z");
    assert_true(world_has_event(world, "Warning ClockMovedBack"));
    at(world, "2026-01-01T02:00:00Z");
    at(world, "2026-01-01T04:00:00Z");
    finish(world, "01T01:00 01T02:00 01T04:00 ");
}

static void a_one_time_tick_that_a_wrong_clock_skipped_still_runs(void **state)
{
    struct world *world =
        begin("2026-01-01T00:30:00Z", "'at':'2026-01-01T01:00:00Z','missed':'Skip'");
    (void)state;
    at(world, "2026-02-01T00:00:00Z");
    at(world, "2026-01-01T00:40:00Z");
    at(world, "2026-01-01T01:00:00Z");
    finish(world, "01T01:00 ");
}

static void a_corrected_backward_step_starts_no_past_tick(void **state)
{
    struct world *world = begin("2026-01-01T20:30:00Z", "'cron':'@hourly','missed':'All'");
    (void)state;
    at(world, "2026-01-01T00:30:00Z");
    at(world, "2026-01-01T01:00:00Z");
    at(world, "2026-01-01T21:10:00Z");
    assert_true(world_has_event(world, "Warning ClockRestored"));
    finish(world, "01T01:00 01T21:00 ");
}

static void a_position_that_cannot_be_saved_is_reported(void **state)
{
    struct world *world = begin("2026-01-01T20:30:00Z", "'cron':'@hourly'");
    (void)state;
    world_edit(world, world_ref("events.tutti.dev", "workflowschedules", "shop", "s"), large_fill);
    at(world, "2026-01-01T00:30:00Z");
    assert_true(world_has_event(world, "Warning FailedSavePosition"));
    finish(world, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_position_that_cannot_be_saved_is_reported),
        cmocka_unit_test(a_corrected_backward_step_starts_no_past_tick),
        cmocka_unit_test(a_one_time_tick_that_a_wrong_clock_skipped_still_runs),
        cmocka_unit_test(each_day_has_one_tick_when_clocks_change),
        cmocka_unit_test(policies_select_the_ticks_after_an_outage),
        cmocka_unit_test(forbid_skips_a_tick_for_good),
        cmocka_unit_test(a_wrong_clock_neither_repeats_nor_blocks_ticks),
        cmocka_unit_test(a_schedule_without_its_zone_waits_and_can_be_updated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
