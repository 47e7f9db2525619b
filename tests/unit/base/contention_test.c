/* Tests when repeated writes are delayed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/contention.h"

static void fast_repetitions_back_off_until_a_pause(void **state)
{
    (void)state;
    static const uint64_t waits_ms[] = {0,    0,    0,    0,    0,     0,     0,
                                        1000, 2000, 4000, 8000, 16000, 30000, 30000};
    struct tt_contention contention = {0};
    uint64_t now_ms = 1;
    for (size_t i = 0; i < sizeof waits_ms / sizeof waits_ms[0]; i++) {
        tt_contention_repeat(&contention, now_ms);
        assert_int_equal(tt_contention_wait_ms(&contention, now_ms), waits_ms[i]);
        now_ms += waits_ms[i] + 5;
    }
    now_ms = tt_contention_end_ms(&contention);
    tt_contention_repeat(&contention, now_ms);
    assert_int_equal(tt_contention_wait_ms(&contention, now_ms), 0);
}

static void occasional_repetitions_never_wait(void **state)
{
    (void)state;
    struct tt_contention contention = {0};
    for (uint64_t now_ms = 1; now_ms < 1000000; now_ms += 10000) {
        tt_contention_repeat(&contention, now_ms);
        assert_int_equal(tt_contention_wait_ms(&contention, now_ms), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fast_repetitions_back_off_until_a_pause),
        cmocka_unit_test(occasional_repetitions_never_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
