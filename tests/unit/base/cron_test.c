/* Tests cron schedules against times verified with a calendar. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/cron.h"

static int64_t seconds(const char *time)
{
    uint64_t ms = 0;
    assert_true(tt_time_parse(tt_str_c(time), &ms));
    return (int64_t)(ms / 1000);
}

static void the_next_and_the_last_time_are_found(void **state)
{
    static const struct {
        const char *schedule, *at, *last, *next;
    } cases[] = {
        {"*/5 * * * *", "2026-01-01T00:07:30Z", "2026-01-01T00:05:00Z", "2026-01-01T00:10:00Z"},
        {"* * * * *", "2026-01-01T00:07:00Z", "2026-01-01T00:07:00Z", "2026-01-01T00:08:00Z"},
        {"5/18446744073709551615 * * * *", "2026-01-01T01:03:00Z", "2026-01-01T00:05:00Z",
         "2026-01-01T01:05:00Z"},
        {"0 0 29 2 *", "2026-06-01T00:00:00Z", "2024-02-29T00:00:00Z", "2028-02-29T00:00:00Z"},
        {"30 8 * * mon-fri", "2026-01-02T09:00:00Z", "2026-01-02T08:30:00Z",
         "2026-01-05T08:30:00Z"},
        {"0 12 13 * 5", "2026-01-10T00:00:00Z", "2026-01-09T12:00:00Z", "2026-01-13T12:00:00Z"},
        {"0 0 */10 * 1", "2026-01-06T00:00:00Z", "2026-01-05T00:00:00Z", "2026-01-11T00:00:00Z"},
        {"0 0 */1 * 1", "2026-01-06T00:00:00Z", "2026-01-05T00:00:00Z", "2026-01-12T00:00:00Z"},
        {"0 0 * * 7", "2026-01-05T00:00:00Z", "2026-01-04T00:00:00Z", "2026-01-11T00:00:00Z"},
        {"@yearly", "2026-03-01T00:00:00Z", "2026-01-01T00:00:00Z", "2027-01-01T00:00:00Z"},
        {"15,45 22-23/1 * dec *", "2026-01-01T00:00:00Z", "2025-12-31T23:45:00Z",
         "2026-12-01T22:15:00Z"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_cron cron;
        assert_true(tt_cron_parse(tt_str_c(cases[i].schedule), &cron));
        assert_int_equal(tt_cron_last(&cron, seconds(cases[i].at)), seconds(cases[i].last));
        assert_int_equal(tt_cron_next(&cron, seconds(cases[i].at)), seconds(cases[i].next));
    }
}

static void skipped_times_never_occur_and_repeated_times_occur_twice(void **state)
{
    static const char *const cases[][3] = {
        /* at, last, next */
        {"2026-03-29T00:45:00Z", "2026-03-28T01:30:00Z", "2026-03-30T00:30:00Z"},
        {"2026-03-29T12:00:00Z", "2026-03-28T01:30:00Z", "2026-03-30T00:30:00Z"},
        {"2026-10-25T00:45:00Z", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"},
        {"2026-10-25T01:10:00Z", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"},
        {"2026-10-25T01:45:00Z", "2026-10-25T01:30:00Z", "2026-10-26T01:30:00Z"},
    };
    struct tt_zone *zone = NULL;
    struct tt_cron cron;
    (void)state;
    assert_int_equal(tt_zone_read(TT_STR("Europe/Berlin"), &zone, NULL), TT_OK);
    assert_true(tt_cron_parse(TT_STR("30 2 * * *"), &cron));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(tt_cron_last_in(&cron, zone, seconds(cases[i][0])), seconds(cases[i][1]));
        assert_int_equal(tt_cron_next_in(&cron, zone, seconds(cases[i][0])), seconds(cases[i][2]));
    }
    tt_zone_free(zone);
}

static void local_times_can_occur_exactly_once(void **state)
{
    static const char *const cases[][4] = {
        /* zone, schedule, at, next */
        {"Europe/Berlin", "30 2 * * *", "2026-03-28T01:30:00Z", "2026-03-29T01:00:00Z"},
        {"Europe/Berlin", "30 2 * * *", "2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"},
        {"Europe/Berlin", "0,30 2,3 * * *", "2026-03-29T01:00:00Z", "2026-03-29T01:30:00Z"},
        {"Europe/Berlin", "30 2 * * *", "2026-10-24T00:30:00Z", "2026-10-25T00:30:00Z"},
        {"Europe/Berlin", "30 2 * * *", "2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"},
        {"Europe/Berlin", "30 2 * * *", "2026-10-25T01:10:00Z", "2026-10-26T01:30:00Z"},
        {"Europe/Berlin", "30 * * * *", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"},
        {"America/Santiago", "@daily", "2025-09-06T04:00:00Z", "2025-09-07T04:00:00Z"},
        {"Australia/Lord_Howe", "15 2 * * *", "2025-10-04T00:00:00Z", "2025-10-04T15:30:00Z"},
        {"Pacific/Apia", "0 12 * * *", "2011-12-29T22:00:00Z", "2011-12-30T10:00:00Z"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_zone *zone = NULL;
        struct tt_cron cron;
        assert_int_equal(tt_zone_read(tt_str_c(cases[i][0]), &zone, NULL), TT_OK);
        assert_true(tt_cron_parse(tt_str_c(cases[i][1]), &cron));
        if (tt_cron_next_once(&cron, zone, seconds(cases[i][2])) != seconds(cases[i][3])) {
            fail_msg("%s in %s after %s", cases[i][1], cases[i][0], cases[i][2]);
        }
        tt_zone_free(zone);
    }
}

static void invalid_schedules_are_rejected(void **state)
{
    static const char *const texts[] = {
        "",           "* * * *",     "* * * * * *", "60 * * * *", "* 24 * * *", "* * 0 * *",
        "* * * 13 *", "5-1 * * * *", "*/0 * * * *", "a * * * *",  "@sometimes", "1, * * * *"};
    struct tt_cron cron;
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_false(tt_cron_parse(tt_str_c(texts[i]), &cron));
    }
    assert_true(tt_cron_parse(TT_STR("0 0 31 2 *"), &cron)); /* never fires */
    assert_int_equal(tt_cron_next(&cron, 0), INT64_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_next_and_the_last_time_are_found),
        cmocka_unit_test(skipped_times_never_occur_and_repeated_times_occur_twice),
        cmocka_unit_test(local_times_can_occur_exactly_once),
        cmocka_unit_test(invalid_schedules_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
