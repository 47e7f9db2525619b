/* Tests the resolution of bounds and the evaluation of windows, against times from a calendar. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "model/cost/scaling.h"
#include "model/cost/schedule.h"

#include <stdlib.h>

#define ANY    TT_SCALING_UNBOUNDED
#define OFFICE "{'days':['Mon','Tue','Wed','Thu','Fri'],'start':'08:00','end':'18:00'}"

/* Parses JSON that is written with single quotes. */
static yyjson_val *json(struct tt_arena *arena, const char *text)
{
    char *copy = tt_arena_printf(arena, "%s", text);
    yyjson_doc *doc;
    for (char *c = copy; *c != '\0'; c++) {
        *c = *c == '\'' ? '"' : *c;
    }
    assert_int_equal(tt_json_read(arena, tt_str_c(copy), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

static int64_t seconds(const char *time)
{
    uint64_t ms = 0;
    assert_true(time == NULL || tt_time_parse(tt_str_c(time), &ms));
    return (int64_t)(ms / 1000);
}

static void windows_open_and_close(void **state)
{
    static const struct {
        const char *zone, *windows, *now, *change;
        bool is_open;
    } cases[] = {
        {"Europe/Berlin", OFFICE, "2027-01-04T07:00:00Z", "2027-01-04T17:00:00Z", true},
        {"Europe/Berlin", OFFICE, "2027-01-04T17:00:00Z", "2027-01-05T07:00:00Z", false},
        /* A holiday and a weekend; a weekend with a clock change. */
        {"Europe/Berlin", OFFICE, "2026-12-31T20:00:00Z", "2027-01-04T07:00:00Z", false},
        {"Europe/Berlin", OFFICE, "2027-03-26T20:00:00Z", "2027-03-29T06:00:00Z", false},
        /* The weekday is that of the zone: Sunday in UTC is Monday in Auckland. */
        {"Pacific/Auckland", OFFICE, "2027-01-03T20:00:00Z", "2027-01-04T05:00:00Z", true},
        {"America/Los_Angeles", OFFICE, "2027-01-09T01:00:00Z", "2027-01-09T02:00:00Z", true},
        /* A skipped start is at the end of the gap, and a window within the gap does not open. */
        {"Europe/Berlin", "{'start':'02:30','end':'04:00'}", "2027-03-28T00:00:00Z",
         "2027-03-28T01:00:00Z", false},
        {"Europe/Berlin", "{'start':'02:10','end':'02:50'}", "2027-03-28T00:00:00Z",
         "2027-03-29T00:10:00Z", false},
        /* A repeated hour is on. */
        {"Europe/Berlin", "{'start':'02:15','end':'02:30'}", "2027-10-31T01:05:00Z",
         "2027-10-31T01:30:00Z", true},
        /* Across midnight; overlapping and adjacent windows; always open. */
        {"UTC", "{'days':['Sun'],'start':'22:00','end':'06:00'}", "2027-01-04T05:00:00Z",
         "2027-01-04T06:00:00Z", true},
        {"UTC", "{'start':'17:00','end':'24:00'},{'start':'00:00','end':'01:00'}," OFFICE,
         "2027-01-04T09:00:00Z", "2027-01-05T01:00:00Z", true},
        {"UTC", "{'start':'00:00','end':'24:00'}", "2027-01-04T09:00:00Z", NULL, true},
    };
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, 16 << 20);
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_zone *zone = NULL;
        struct tt_calendar calendar;
        const char *spec =
            tt_arena_printf(arena, "{'windows':[%s],'holidays':['2027-01-01']}", cases[i].windows);
        assert_int_equal(tt_zone_read(tt_str_c(cases[i].zone), &zone, NULL), TT_OK);
        assert_int_equal(tt_calendar_read(arena, json(arena, spec), zone, &calendar, NULL), TT_OK);
        struct tt_window_state found = tt_calendar_state(&calendar, seconds(cases[i].now));
        assert_int_equal(found.is_open, cases[i].is_open);
        assert_int_equal(found.change, seconds(cases[i].change));
        tt_zone_free(zone);
    }
}

static void calendar_files_add_holidays(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, 16 << 20);
    struct tt_calendar calendar;
    yyjson_val *spec = json(arena, "{'windows':[" OFFICE "," OFFICE "]}");
    struct tt_str file = TT_STR(
        "BEGIN:VCALENDAR\r\nBEGIN:VTIMEZONE\r\nRRULE:FREQ=YEARLY;BYMONTH=3\r\nEND:VTIMEZONE\r\n"
        "BEGIN:VEVENT\r\nDTSTART;VALUE=DATE:20270104\r\nDTEND;VALUE=DATE:20270106\r\nEND:VEVENT\r\n"
        "BEGIN:VEVENT\r\nDTSTART;VALUE=DATE:20200106\r\nRRULE:FREQ=YEARLY\r\nEND:VEVENT\r\n"
        "BEGIN:VEVENT\r\nDTSTART:20270107T100000Z\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n");
    struct tt_str weekly =
        TT_STR("BEGIN:VEVENT\nDTSTART:20270107\nEND:VEVENT\nBEGIN:VEVENT\nDTSTART:20270108\n"
               "RRULE:FREQ=WEEKLY\nEND:VEVENT\nEND:VCALENDAR");
    (void)state;
    assert_int_equal(tt_calendar_read(arena, spec, NULL, &calendar, NULL), TT_OK);
    assert_int_equal(tt_calendar_closed_s(&calendar), 118 * 3600);
    assert_int_equal(tt_calendar_import(&calendar, file, NULL), TT_OK);
    assert_int_equal(tt_calendar_import(&calendar, weekly, NULL), TT_EINVALID);
    assert_int_equal(tt_calendar_import(&calendar, TT_STR("<html>"), NULL), TT_EINVALID);
    assert_int_equal(tt_calendar_state(&calendar, seconds("2027-01-02T00:00:00Z")).change,
                     seconds("2027-01-07T08:00:00Z"));
}

static void holidays_recur_yearly(void **state)
{
    static const struct {
        const char *first, *rule, *noon;
        bool is_holiday;
    } cases[] = {
        {"20201126", "BYMONTH=11;BYDAY=4TH", "2027-11-25T12:00:00Z", true},
        {"20201126", "BYMONTH=11;BYDAY=4TH", "2027-11-26T12:00:00Z", false},
        {"20200525", "BYDAY=-1MO;BYMONTH=5;WKST=SU", "2027-05-31T12:00:00Z", true},
        {"20201225", "BYMONTH=12;BYMONTHDAY=25;COUNT=8", "2027-12-25T12:00:00Z", true},
        {"20201225", "COUNT=7", "2027-12-25T12:00:00Z", false},
        {"20201225", "UNTIL=20271224T000000Z", "2027-12-25T12:00:00Z", false},
        {"20200229", "INTERVAL=1", "2027-03-01T12:00:00Z", false},
        {"20200229", "INTERVAL=1", "2028-02-29T12:00:00Z", true},
    };
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, 16 << 20);
    yyjson_val *spec = json(arena, "{'windows':[{'start':'08:00','end':'18:00'}]}");
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_calendar calendar;
        const char *file = tt_arena_printf(
            arena, "BEGIN:VEVENT\nDTSTART:%s\nRRULE:FREQ=YEARLY;%s\nEND:VEVENT\nEND:VCALENDAR",
            cases[i].first, cases[i].rule);
        assert_int_equal(tt_calendar_read(arena, spec, NULL, &calendar, NULL), TT_OK);
        assert_int_equal(tt_calendar_import(&calendar, tt_str_c(file), NULL), TT_OK);
        assert_int_equal(tt_calendar_state(&calendar, seconds(cases[i].noon)).is_open,
                         !cases[i].is_holiday);
    }
}

static void an_open_window_overrules_only_schedules(void **state)
{
    struct tt_scaling_bound bounds[] = {
        {.name = TT_STR("a"), .source = TT_SOURCE_SCHEDULE, .max = 0, .until_ms = 9},
        {.name = TT_STR("b"), .source = TT_SOURCE_SCHEDULE, .max = 0, .until_ms = 5},
        {.name = TT_STR("c"), .source = TT_SOURCE_SCHEDULE, .max = ANY},
        {.name = TT_STR("d"), .source = TT_SOURCE_IDLE, .max = 0},
    };
    (void)state;
    assert_int_equal(tt_scaling_resolve(bounds, 2).until_ms, 5);
    assert_int_equal(tt_scaling_resolve(bounds, 3).max, ANY);
    struct tt_scaling_range range = tt_scaling_resolve(bounds, 4);
    assert_int_equal(range.max, 0);
    assert_int_equal(range.until_ms, 0);
}

static void the_strongest_bound_holds_in_any_order(void **state)
{
    enum { COUNT = 5 };
    static const char names[] = "abcde";
    unsigned seed = 1;
    (void)state;
    for (int trial = 0; trial < 20000; trial++) {
        struct tt_scaling_bound bounds[COUNT], reversed[COUNT];
        for (size_t i = 0; i < COUNT; i++) {
            int64_t min = rand_r(&seed) % 3, width = rand_r(&seed) % 4;
            bounds[i] =
                (struct tt_scaling_bound){.name = tt_str(names + i, 1),
                                          .source = (unsigned)rand_r(&seed) % TT_SOURCE_COUNT,
                                          .min = min,
                                          .max = width == 3 ? ANY : min + width};
            reversed[COUNT - 1 - i] = bounds[i];
        }
        struct tt_scaling_range a = tt_scaling_resolve(bounds, COUNT);
        struct tt_scaling_range b = tt_scaling_resolve(reversed, COUNT);
        assert_true(a.min == b.min && a.max == b.max && a.min <= a.max);
        assert_true(bounds[0].min <= a.min && a.max <= bounds[0].max);
        for (size_t i = 1; i < COUNT; i++) {
            assert_true(bounds[i - 1].source <= bounds[i].source);
            assert_int_equal(bounds[i].is_overruled, reversed[i].is_overruled);
        }
    }
}

static void the_lead_follows_the_measurements(void **state)
{
    static const struct {
        const char *object;
        uint64_t lead_ms;
    } cases[] = {
        {"{}", 144000},
        {"{'status':{'scaling':{'startSeconds':[3]}}}", 18000},
        {"{'status':{'scaling':{'startSeconds':[90,100,80]}}}", 120000},
        {"{'status':{'scaling':{'startSeconds':[1,1,1,1,1,1,1,1,50,900,1,1,1,1,1,1,1,1,1,1]}}}",
         65000},
    };
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, 16 << 20);
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(
            tt_scaling_lead_ms(tt_scaling_kind(TT_STR("Server")), json(arena, cases[i].object)),
            cases[i].lead_ms);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(windows_open_and_close),
        cmocka_unit_test(calendar_files_add_holidays),
        cmocka_unit_test(holidays_recur_yearly),
        cmocka_unit_test(an_open_window_overrules_only_schedules),
        cmocka_unit_test(the_strongest_bound_holds_in_any_order),
        cmocka_unit_test(the_lead_follows_the_measurements),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
