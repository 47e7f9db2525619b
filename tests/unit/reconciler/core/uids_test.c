/* Tests the set of live uids against a plain array, under random additions and removals. */
#include "reconciler/core/uids.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/rng.h"

enum { NAMES = 4000, STEPS = 60000 };

static struct tt_str name_of(uint64_t number, char out[32])
{
    int len = snprintf(out, 32, "uid-%llu", (unsigned long long)number);
    return tt_str(out, (size_t)len);
}

static void set_matches_a_plain_array(void **state)
{
    static bool is_live[NAMES];
    struct uids *uids = uids_new(NAMES);
    struct tt_rng rng;
    char text[32];
    (void)state;
    tt_rng_seed(&rng, 7);
    for (size_t i = 0; i < STEPS; i++) {
        uint64_t number = tt_rng_below(&rng, NAMES);
        is_live[number] = tt_rng_below(&rng, 5) < (i < STEPS / 2 ? 4u : 1u);
        if (is_live[number]) {
            uids_add(uids, name_of(number, text));
        } else {
            uids_remove(uids, name_of(number, text));
        }
        number = tt_rng_below(&rng, NAMES);
        assert_int_equal(uids_has(uids, name_of(number, text)), is_live[number]);
    }
    for (uint64_t number = 0; number < NAMES; number++) {
        assert_int_equal(uids_has(uids, name_of(number, text)), is_live[number]);
    }
    uids_free(uids);
}

static void overflowed_set_never_reports_a_live_uid_missing(void **state)
{
    (void)state;
    struct uids *uids = uids_new(1);
    uids_add(uids, TT_STR("a"));
    uids_add(uids, TT_STR("a"));
    assert_false(uids_has(uids, TT_STR("b")));
    uids_add(uids, TT_STR("b"));
    uids_remove(uids, TT_STR("a"));
    assert_true(uids_has(uids, TT_STR("b")));
    uids_free(uids);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(set_matches_a_plain_array),
        cmocka_unit_test(overflowed_set_never_reports_a_live_uid_missing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
