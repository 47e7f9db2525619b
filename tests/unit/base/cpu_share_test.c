/* Tests that slow accounts are limited exactly while others use the thread. */
#include "base/cpu_share.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { HEAVY = 1, LIGHT = 3, RUN_MS = 1000000 };

/* Returns the percentage of time that `account` gets with steps of `cpu_ms`, while LIGHT has a
 * cheap step every `other_every_ms`. */
static uint64_t percent(uint64_t account, uint64_t cpu_ms, uint64_t other_every_ms)
{
    struct tt_cpu_share *share = tt_cpu_share_new(tt_clock_real(), 1);
    uint64_t used_ms = 0, other_due_ms = 0;
    for (uint64_t now = 1; now < RUN_MS;) {
        if (now >= other_due_ms) {
            assert_int_equal(tt_cpu_share_wait_ms(share, LIGHT, 0, now), 0);
            tt_cpu_share_record(share, (struct tt_cpu_step){LIGHT, now}, 0, now);
            other_due_ms = now + other_every_ms;
        }
        if (tt_cpu_share_wait_ms(share, account, 0, now) > 0) {
            now++;
            continue;
        }
        tt_cpu_share_record(share, (struct tt_cpu_step){account, now}, cpu_ms, now + cpu_ms);
        now += cpu_ms;
        used_ms += cpu_ms;
    }
    tt_cpu_share_free(share);
    return used_ms * 100 / RUN_MS;
}

static void only_slow_steps_under_contention_are_limited(void **state)
{
    (void)state;
    assert_in_range(percent(HEAVY, 1000, 100), 25, 26);
    assert_in_range(percent(HEAVY, 1000, RUN_MS), 99, 100);
    assert_in_range(percent(HEAVY, 20, 1000), 95, 100);
    assert_in_range(percent(HEAVY, TT_CPU_SLOW_MS - 1, 1), 99, 100);
    assert_in_range(percent(TT_CPU_EXEMPT, 1000, 100), 99, 100);
}

static void uncontended_time_leaves_one_step_of_debt(void **state)
{
    struct tt_cpu_share *share = tt_cpu_share_new(tt_clock_real(), 10);
    uint64_t now = 1;
    (void)state;
    for (; now < RUN_MS; now += 1000) {
        tt_cpu_share_record(share, (struct tt_cpu_step){HEAVY, now}, 1000, now + 1000);
    }
    tt_cpu_share_record(share, (struct tt_cpu_step){TT_CPU_EXEMPT, now}, 0, now);
    assert_int_equal(tt_cpu_share_wait_ms(share, HEAVY, 0, now), 3000);
    assert_int_equal(tt_cpu_share_wait_ms(share, HEAVY, 1000, now), 0);
    tt_cpu_share_free(share);
}

static void consecutive_slow_steps_are_not_a_quiet_period(void **state)
{
    struct tt_cpu_share *share = tt_cpu_share_new(tt_clock_real(), 1);
    uint64_t now = 1;
    (void)state;
    tt_cpu_share_record(share, (struct tt_cpu_step){LIGHT, now}, 0, now);
    for (; now < 10000; now += 1000) {
        tt_cpu_share_record(share, (struct tt_cpu_step){HEAVY, now}, 1000, now + 1000);
    }
    assert_int_equal(tt_cpu_share_wait_ms(share, HEAVY, 0, now), 1000);
    assert_int_equal(tt_cpu_share_wait_ms(share, HEAVY, 0, now + 1000), 0);
    tt_cpu_share_free(share);
}

static uint64_t read_ns(void *ctx)
{
    return *(uint64_t *)ctx * 1000000;
}

static void wall_time_is_not_charged(void **state)
{
    uint64_t now = 1;
    const struct tt_clock clock = {.monotonic_ns = read_ns, .ctx = &now};
    struct tt_cpu_share *share = tt_cpu_share_new(&clock, 10);
    (void)state;
    struct tt_cpu_step step = tt_cpu_share_begin(share, HEAVY);
    now += RUN_MS;
    tt_cpu_share_end(share, step);
    tt_cpu_share_end(share, tt_cpu_share_begin(share, LIGHT));
    assert_int_equal(tt_cpu_share_wait_ms(share, HEAVY, 0, now), 0);
    tt_cpu_share_free(share);
}

static void long_steps_of_two_accounts_leave_time_for_others(void **state)
{
    const uint64_t accounts[] = {HEAVY, HEAVY + 4};
    uint64_t now = 1;
    const struct tt_clock clock = {.monotonic_ns = read_ns, .ctx = &now};
    struct tt_cpu_share *share = tt_cpu_share_new(&clock, 10);
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct tt_cpu_step step = tt_cpu_share_begin(share, accounts[i]);
        now += 2000;
        tt_cpu_share_end(share, step);
        tt_cpu_share_turn(share);
    }
    assert_int_equal(tt_cpu_share_cooldown_ms(share, HEAVY), 250);
    for (int turn = 0; turn < 25; turn++) {
        assert_false(tt_cpu_share_has_slice(share, accounts[turn % 2]));
        assert_true(tt_cpu_share_has_slice(share, LIGHT));
        struct tt_cpu_step step = tt_cpu_share_begin(share, LIGHT);
        now += 10;
        tt_cpu_share_end(share, step);
        tt_cpu_share_turn(share);
    }
    assert_true(tt_cpu_share_has_slice(share, accounts[0]));
    assert_true(tt_cpu_share_has_slice(share, accounts[1]));
    tt_cpu_share_free(share);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_slow_steps_under_contention_are_limited),
        cmocka_unit_test(uncontended_time_leaves_one_step_of_debt),
        cmocka_unit_test(consecutive_slow_steps_are_not_a_quiet_period),
        cmocka_unit_test(wall_time_is_not_charged),
        cmocka_unit_test(long_steps_of_two_accounts_leave_time_for_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
