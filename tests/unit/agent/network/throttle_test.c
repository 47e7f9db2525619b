/* Tests the namespaces' shares of the DNS server's time and of the connection tracking table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/network/throttle.h"

static void pods_of_a_namespace_share_its_cpu_time(void **state)
{
    struct throttle *throttle = throttle_new(NULL);
    unsigned served = 0;
    (void)state;
    throttle_add_pod(throttle, 1, TT_STR("noisy/a"));
    throttle_add_pod(throttle, 2, TT_STR("noisy/b"));
    throttle_add_pod(throttle, 3, TT_STR("quiet/a"));
    for (uint32_t now_ms = 1000; now_ms < 11000; now_ms++) {
        if (throttle_wait_ms(throttle, 1 + now_ms % 2, now_ms) == 0) {
            throttle_charge(throttle, 1 + now_ms % 2, 1000000, now_ms);
            served++;
        }
        assert_int_equal(throttle_wait_ms(throttle, 3, now_ms), 0);
        throttle_charge(throttle, 3, 200000, now_ms);
    }
    assert_in_range(served, 2500 + THROTTLE_CPU_BURST_MS - 1, 2500 + THROTTLE_CPU_BURST_MS + 1);

    throttle_remove_pod(throttle, 2);
    throttle_add_pod(throttle, 2, TT_STR("quiet/b"));
    assert_int_equal(throttle_account(throttle, 2), throttle_account(throttle, 3));
    throttle_free(throttle);
}

static void namespace_may_hold_as_many_entries_as_remain_free(void **state)
{
    (void)state;
    assert_false(throttle_exceeds_share(800, 800, 1600));
    assert_true(throttle_exceeds_share(801, 801, 1600));
    assert_false(throttle_exceeds_share(400, 1200, 1600));
    assert_true(throttle_exceeds_share(401, 1201, 1600));
    assert_false(throttle_exceeds_share(100, 1600, 1600)); /* others have filled the table */
    assert_false(throttle_exceeds_share(100, 100, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pods_of_a_namespace_share_its_cpu_time),
        cmocka_unit_test(namespace_may_hold_as_many_entries_as_remain_free),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
