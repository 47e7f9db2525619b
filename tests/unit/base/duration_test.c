/* Tests the units, signs and ranges that each form of a duration accepts. */
#include "base/duration.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void go_duration_rejects_days_and_overflow(void **state)
{
    (void)state;
    int64_t ns = 0;
    assert_false(tt_duration_parse(TT_STR("1d"), &ns));
    assert_false(tt_duration_parse(TT_STR("1h0d"), &ns));
    assert_false(tt_duration_parse(TT_STR("9223372036854775808ns"), &ns));
    assert_true(tt_duration_parse(TT_STR("9223372036854775807ns"), &ns));
    assert_int_equal(ns, INT64_MAX);
}

static void seconds_are_whole_and_unsigned(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t value;
    } valid[] = {{"0", 0},
                 {"90", 90},
                 {"1h30m", 5400},
                 {"1m30", 90},
                 {"1.5h", 5400},
                 {"2000ms", 2},
                 {"4294967295h", 15461882262000}};
    static const char *const invalid[] = {
        "", "1d", "-1", "-1s", "1.5", "1.5s", "1ns", "h", "4294967296", "99999999999999999999h"};
    uint64_t value = 0;
    for (size_t i = 0; i < sizeof valid / sizeof valid[0]; i++) {
        assert_true(tt_duration_parse_seconds(tt_str_c(valid[i].text), &value));
        assert_int_equal(value, valid[i].value);
    }
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        assert_false(tt_duration_parse_seconds(tt_str_c(invalid[i]), &value));
    }
}

static void age_accepts_days(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t value;
    } valid[] = {{"0s", 0},
                 {"1ns", 1},
                 {"30m", 1800000},
                 {"1h30m", 5400000},
                 {"1.5d", 129600000},
                 {"1d12h", 129600000},
                 {"9999999d", 863999913600000}};
    static const char *const invalid[] = {
        "", "0", "7", "d", "-1h", "+1h", "1w", "2027-01-31", "99999999999999999999d"};
    uint64_t value = 0;
    for (size_t i = 0; i < sizeof valid / sizeof valid[0]; i++) {
        assert_true(tt_duration_parse_age(tt_str_c(valid[i].text), &value));
        assert_int_equal(value, valid[i].value);
    }
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        assert_false(tt_duration_parse_age(tt_str_c(invalid[i]), &value));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(go_duration_rejects_days_and_overflow),
        cmocka_unit_test(seconds_are_whole_and_unsigned),
        cmocka_unit_test(age_accepts_days),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
