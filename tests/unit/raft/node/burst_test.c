/* Tests that snapshots are deferred until a write burst ends, as long as the log is within its
 * limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "raft/node/burst.h"

enum { MIB = 1 << 20, DUE = 256 * MIB };

static void burst_lasts_while_the_log_grows_fast(void **state)
{
    (void)state;
    struct burst burst = {.sampled_ms = 1000};
    burst_sample(&burst, 1900, 300 * MIB);
    assert_false(burst.is_active); /* less than a second has passed */
    burst_sample(&burst, 2000, 300 * MIB);
    assert_true(burst.is_active);
    burst_sample(&burst, 3000, 300 * MIB + MIB / 2);
    assert_false(burst.is_active);
    burst_sample(&burst, 5000, 324 * MIB); /* two seconds, 17 MiB */
    assert_true(burst.is_active);
    burst_sample(&burst, 6000, 2 * MIB); /* a snapshot was taken */
    assert_false(burst.is_active);
}

static void snapshot_is_deferred_only_below_the_log_limit(void **state)
{
    (void)state;
    const struct burst calm = {.is_active = false};
    const struct burst burst = {.is_active = true};
    assert_false(burst_defers_snapshot(&calm, DUE, DUE, UINT64_MAX));
    assert_true(burst_defers_snapshot(&burst, DUE, DUE, UINT64_MAX));
    assert_true(
        burst_defers_snapshot(&burst, (uint64_t)BURST_LOG_TIMES * DUE - 1, DUE, UINT64_MAX));
    assert_false(burst_defers_snapshot(&burst, (uint64_t)BURST_LOG_TIMES * DUE, DUE, UINT64_MAX));
    assert_false(burst_defers_snapshot(&burst, DUE, DUE, (uint64_t)BURST_LOG_TIMES * DUE));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(burst_lasts_while_the_log_grows_fast),
        cmocka_unit_test(snapshot_is_deferred_only_below_the_log_limit),
    };
    return cmocka_run_group_tests_name("raft/burst", tests, NULL, NULL);
}
