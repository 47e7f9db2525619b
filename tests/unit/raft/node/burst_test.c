/* Tests that snapshots are deferred until a write burst ends, as long as the log is within its
 * limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "raft/node/burst.h"

enum { MIB = 1 << 20, DUE = 256 * MIB };

static void a_log_that_grows_fast_is_a_burst_until_it_does_not(void **state)
{
    (void)state;
    struct burst burst = {.looked_ms = 1000};
    burst_see(&burst, 1900, 300 * MIB);
    assert_false(burst.is_on); /* less than a second has passed */
    burst_see(&burst, 2000, 300 * MIB);
    assert_true(burst.is_on);
    burst_see(&burst, 3000, 300 * MIB + MIB / 2);
    assert_false(burst.is_on);
    burst_see(&burst, 5000, 324 * MIB); /* two seconds, 17 MiB */
    assert_true(burst.is_on);
    burst_see(&burst, 6000, 2 * MIB); /* a snapshot was taken */
    assert_false(burst.is_on);
}

static void a_snapshot_waits_only_while_the_log_has_room(void **state)
{
    (void)state;
    const struct burst calm = {.is_on = false};
    const struct burst burst = {.is_on = true};
    assert_false(burst_is_waited_for(&calm, DUE, DUE, UINT64_MAX));
    assert_true(burst_is_waited_for(&burst, DUE, DUE, UINT64_MAX));
    assert_true(burst_is_waited_for(&burst, (uint64_t)BURST_LOG_TIMES * DUE - 1, DUE, UINT64_MAX));
    assert_false(burst_is_waited_for(&burst, (uint64_t)BURST_LOG_TIMES * DUE, DUE, UINT64_MAX));
    assert_false(burst_is_waited_for(&burst, DUE, DUE, (uint64_t)BURST_LOG_TIMES * DUE));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_log_that_grows_fast_is_a_burst_until_it_does_not),
        cmocka_unit_test(a_snapshot_waits_only_while_the_log_has_room),
    };
    return cmocka_run_group_tests_name("raft/burst", tests, NULL, NULL);
}
