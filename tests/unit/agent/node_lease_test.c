/* Tests when an agent may acquire its node's Lease after a boot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/node_lease.h"

enum { RENEW_MS = 1000000, NEVER = 1000 };

/* Returns the second in which the agent starts. `script` has one sample per second, and its last
 * sample repeats: . unchanged, r renewed, b restored from a backup, u unreachable, f failed,
 * o own boot ID, n no Lease. */
static uint64_t start_s(const char *script, uint64_t wall_ms)
{
    struct node_lease_observer observer = {0};
    uint64_t renew_ms = RENEW_MS;
    for (uint64_t s = 0; s < NEVER; s++, script += script[1] != '\0') {
        renew_ms = *script == 'b' ? 1 : renew_ms + (*script == 'r');
        const struct node_lease_sample sample = {*script == 'f', *script == 'o', *script == 'u',
                                                 *script == 'n' ? 0 : renew_ms};
        if (node_lease_observe(&observer, sample, s * 1000, wall_ms) != NODE_LEASE_WAIT) {
            return s;
        }
    }
    return NEVER;
}

static void the_only_agent_starts(void **state)
{
    (void)state;
    assert_int_equal(start_s("n", RENEW_MS), 0);
    assert_int_equal(start_s("o", RENEW_MS), 0);
    assert_int_equal(start_s("f", RENEW_MS), 0);
    assert_int_equal(start_s("u", 2 * RENEW_MS), 0);
    assert_int_equal(start_s("u", 0), 10);
    assert_int_equal(start_s(".", RENEW_MS), 10);
    assert_int_equal(start_s("..b", RENEW_MS), 12);
    assert_int_equal(start_s(".rf", RENEW_MS), 2);
}

static void a_clone_waits_for_the_holder(void **state)
{
    (void)state;
    assert_int_equal(start_s("...r", 0), NEVER);
    assert_int_equal(start_s("...r", 2 * RENEW_MS), NEVER);
    assert_int_equal(start_s("uuur", RENEW_MS), NEVER);
    assert_int_equal(start_s(".rrf", RENEW_MS), NEVER);
    assert_int_equal(start_s(".rru", 2 * RENEW_MS), 242);
    assert_int_equal(start_s(".rrn", RENEW_MS), 242);
    assert_int_equal(start_s(".rrfff.", RENEW_MS), 245);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_only_agent_starts),
        cmocka_unit_test(a_clone_waits_for_the_holder),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
