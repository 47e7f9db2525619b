/* Tests base/clock: RFC 3339 formatting and parsing, and the real clock. */
#include "base/clock.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/clock_filter.h"

static void known_instants_format_as_known(void **state)
{
    (void)state; /* no fixture */
    char text[TT_TIME_TEXT_SIZE];
    tt_time_format(0, text);
    assert_string_equal(text, "1970-01-01T00:00:00Z");
    tt_time_format(UINT64_C(951782400000), text);
    assert_string_equal(text, "2000-02-29T00:00:00Z");
    tt_time_format_ms(UINT64_C(1767323045004), text);
    assert_string_equal(text, "2026-01-02T03:04:05.004Z");
    tt_time_format_micro(UINT64_C(1767323045000006), text);
    assert_string_equal(text, "2026-01-02T03:04:05.000006Z");
}

static void every_day_round_trips_for_centuries(void **state)
{
    (void)state; /* no fixture */
    char text[TT_TIME_TEXT_SIZE];
    for (uint64_t day = 0; day < 366 * 500; day++) {
        uint64_t ms = day * UINT64_C(86400000) + day % 86400 * 1000;
        uint64_t back = 0;
        size_t len = tt_time_format(ms, text);
        assert_true(tt_time_parse(tt_str(text, len), &back));
        assert_true(back == ms);
    }
}

static void times_before_1970_round_trip(void **state)
{
    (void)state; /* no fixture */
    static const char *const texts[] = {"0001-01-01T00:00:02.000Z", "1600-02-29T23:59:59.999Z",
                                        "1969-12-31T23:59:59.500Z", "9999-12-31T23:59:59.000Z"};
    char text[TT_TIME_TEXT_SIZE];
    struct tt_time time;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_true(tt_time_read(tt_str_c(texts[i]), &time));
        (void)tt_time_write(&time, text);
        assert_string_equal(text, texts[i]);
    }
    assert_true(tt_time_read(TT_STR("1970-01-01T01:00:00+02:00"), &time));
    assert_int_equal(time.wall_s, -3600);
    assert_true(tt_time_read(TT_STR("9999-12-31T23:59:59Z"), &time));
    assert_true(tt_time_read(TT_STR("0001-01-01T01:00:00+01:00"), &time));
    /* In UTC, these are outside the years 1 to 9999. */
    assert_false(tt_time_read(TT_STR("9999-12-31T23:59:59-23:00"), &time));
    assert_false(tt_time_read(TT_STR("9999-12-31T23:59:60Z"), &time));
    assert_false(tt_time_read(TT_STR("0001-01-01T00:59:59+01:00"), &time));
}

static void offsets_and_fractions_are_understood(void **state)
{
    (void)state; /* no fixture */
    uint64_t ms = 0;
    assert_true(tt_time_parse(TT_STR("2026-01-02T05:04:05.0049+02:00"), &ms));
    assert_true(ms == UINT64_C(1767323045004));
    assert_true(tt_time_parse(TT_STR("2026-01-01T22:34:05-04:30"), &ms));
    assert_true(ms == UINT64_C(1767323045000));
    assert_true(tt_time_parse(TT_STR("2026-01-02t03:04:05.123456789z"), &ms));
    assert_true(ms == UINT64_C(1767323045123));
}

static void invalid_time_is_rejected_and_output_unchanged(void **state)
{
    (void)state; /* no fixture */
    const char *const bad[] = {"",
                               "2026-01-02",
                               "2026-01-02T03:04:05",
                               "2026-01-02 03:04:05Z",
                               "2026-13-02T03:04:05Z",
                               "2026-02-29T03:04:05Z",
                               "2026-04-31T03:04:05Z",
                               "2026-01-02T24:04:05Z",
                               "2026-01-02T03:04:05.Z",
                               "2026-01-02T03:04:05+0200",
                               "2026-01-02T03:04:05Zx",
                               "1969-12-31T23:59:59Z"};
    uint64_t ms = 42;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(tt_time_parse(tt_str_c(bad[i]), &ms));
    }
    assert_true(ms == 42);
}

static void the_monotonic_clock_does_not_go_back(void **state)
{
    (void)state; /* no fixture */
    uint64_t last = 0;
    for (unsigned i = 0; i < 1000; i++) {
        uint64_t now = tt_clock_ns(tt_clock_real());
        assert_true(now >= last);
        last = now;
    }
}

static void dates_convert_to_days_and_back(void **state)
{
    (void)state;
    assert_int_equal(tt_date_to_days((struct tt_date){2000, 2, 29}), 11016);
    for (int64_t days = -1000; days < 50000; days++) {
        assert_int_equal(tt_date_to_days(tt_date_of_days(days)), days);
    }
}

static void filter_distrusts_a_jump_after_a_pending_step(void **state)
{
    (void)state; /* no fixture */
    const uint64_t hour = TT_CLOCK_STEPOUT_MS, start = 1000 * hour, jump = 500 * hour;
    struct tt_clock_filter filter = {0};
    assert_int_equal(tt_clock_filter_update(&filter, start, 0).earliest_ms, start);
    assert_int_equal(tt_clock_filter_update(&filter, start + hour / 10, 0).earliest_ms, start);
    uint64_t wall = start + hour + jump;
    assert_int_equal(tt_clock_filter_update(&filter, wall, hour).earliest_ms, start + hour);
    assert_int_equal(tt_clock_filter_update(&filter, wall + hour, 2 * hour).earliest_ms,
                     wall + hour);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(known_instants_format_as_known),
        cmocka_unit_test(filter_distrusts_a_jump_after_a_pending_step),
        cmocka_unit_test(every_day_round_trips_for_centuries),
        cmocka_unit_test(times_before_1970_round_trip),
        cmocka_unit_test(offsets_and_fractions_are_understood),
        cmocka_unit_test(invalid_time_is_rejected_and_output_unchanged),
        cmocka_unit_test(the_monotonic_clock_does_not_go_back),
        cmocka_unit_test(dates_convert_to_days_and_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
