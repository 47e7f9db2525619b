#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "lib/tls/address.h"
#include "lib/tls/unauthenticated.h"

enum { MAX = 100 };

struct harness {
    struct tt_unauth_set *tracker;
    struct tt_unauth_conn all[MAX + 20];
};

static void up(struct harness *harness)
{
    harness->tracker = tt_unauth_set_new(MAX);
    memset(harness->all, 0, sizeof harness->all);
}

static void down(struct harness *harness)
{
    for (size_t i = 0; i < sizeof harness->all / sizeof harness->all[0]; i++) {
        tt_unauth_conn_remove(&harness->all[i]);
    }
    assert_int_equal(tt_unauth_set_count(harness->tracker), 0);
    tt_unauth_set_free(harness->tracker);
}

/* Adds the connection in `slot` and returns the slot of the evicted connection, or -1. */
static int add_connection(struct harness *harness, size_t slot, const char *remote)
{
    struct tt_unauth_conn *evicted =
        tt_unauth_set_add(harness->tracker, &harness->all[slot], remote);
    return evicted ? (int)(evicted - harness->all) : -1;
}

static void eviction_targets_busiest_network(void **state)
{
    (void)state;
    struct harness harness;
    up(&harness);
    assert_int_equal(add_connection(&harness, 0, "10.0.0.1:1"), -1);
    assert_int_equal(add_connection(&harness, 1, "10.0.0.2:1"), -1);
    for (size_t i = 2; i < MAX; i++) { /* one host using many addresses of its /64 */
        char remote[TT_REMOTE_SIZE];
        (void)snprintf(remote, sizeof remote, "[2001:db8:0:1::%zx]:77", i);
        assert_int_equal(add_connection(&harness, i, remote), -1);
    }
    assert_int_equal(add_connection(&harness, MAX, "10.0.0.3:1"), 2);
    tt_unauth_conn_progress(&harness.all[3]);
    assert_int_equal(add_connection(&harness, MAX + 1, "[2001:db8:0:1:5::]:1"), 4);
    assert_int_equal(tt_unauth_set_count(harness.tracker), MAX);
    tt_unauth_conn_remove(&harness.all[50]); /* it has authenticated */
    assert_int_equal(add_connection(&harness, MAX + 2, "10.0.0.4:1"), -1);
    down(&harness);
}

static void longest_idle_connection_is_evicted_on_tie(void **state)
{
    (void)state;
    struct harness harness;
    up(&harness);
    for (size_t i = 0; i < MAX; i++) {
        char remote[TT_REMOTE_SIZE];
        (void)snprintf(remote, sizeof remote, "10.0.1.%zu:1", i);
        assert_int_equal(add_connection(&harness, i, remote), -1);
    }
    tt_unauth_conn_progress(&harness.all[0]);
    assert_int_equal(add_connection(&harness, MAX, "10.0.2.1:1"), 1);
    down(&harness);
}

static void connection_without_data_is_evicted_first(void **state)
{
    (void)state;
    struct harness harness;
    up(&harness);
    for (size_t i = 0; i < MAX; i++) {
        assert_int_equal(add_connection(&harness, i, "10.0.0.1:1"), -1);
        (void)(i == 20 || tt_unauth_conn_may_step(&harness.all[i], i));
    }
    assert_int_equal(add_connection(&harness, MAX, "10.0.0.1:1"), 20);
    /* The newest connection is spared. */
    assert_int_equal(add_connection(&harness, MAX + 1, "10.0.0.2:1"), 0);
    down(&harness);
}

static void network_is_ipv4_address_or_ipv6_prefix(void **state)
{
    (void)state;
    assert_true(tt_remote_network("10.0.0.1:5") == tt_remote_network("10.0.0.1:65535"));
    assert_true(tt_remote_network("10.0.0.1:5") != tt_remote_network("10.0.0.2:5"));
    assert_true(tt_remote_network("[::ffff:10.0.0.1]:5") == tt_remote_network("10.0.0.1:5"));
    assert_true(tt_remote_network("[2001:db8::1]:5") == tt_remote_network("[2001:db8::ffff:2]:6"));
    assert_true(tt_remote_network("[2001:db8::1]:5") != tt_remote_network("[2001:db8:0:1::1]:5"));
    assert_true(tt_remote_network("?:5") == 0 && tt_remote_network("") == 0);
}

static void handshakes_per_turn_are_limited(void **state)
{
    (void)state;
    struct harness harness;
    up(&harness);
    unsigned steps = 0;
    for (size_t i = 0; i < MAX; i++) {
        (void)add_connection(&harness, i, "10.0.0.1:1");
        steps += tt_unauth_conn_may_step(&harness.all[i], 1);
    }
    assert_in_range(steps, 1, 10);
    assert_true(tt_unauth_conn_may_step(&harness.all[0], 2));
    tt_unauth_conn_remove(&harness.all[1]);
    /* Untracked connections are not throttled. */
    assert_true(tt_unauth_conn_may_step(&harness.all[1], 1));
    down(&harness);
}

static void reading_time_per_turn_is_limited(void **state)
{
    (void)state;
    struct harness harness;
    up(&harness);
    (void)add_connection(&harness, 0, "10.0.0.1:1");
    (void)add_connection(&harness, 1, "10.0.0.1:2");
    (void)add_connection(&harness, 2, "10.0.0.2:1");
    (void)add_connection(&harness, 3, "10.0.0.3:1");
    tt_unauth_conn_charge(&harness.all[0], 1, 2000000);
    assert_false(tt_unauth_conn_may_read(&harness.all[1], 1));
    assert_true(tt_unauth_conn_may_read(&harness.all[2], 1));
    tt_unauth_conn_charge(&harness.all[2], 1, 8000000);
    assert_false(tt_unauth_conn_may_read(&harness.all[3], 1));
    assert_true(tt_unauth_conn_may_read(&harness.all[0], 2));
    tt_unauth_conn_remove(&harness.all[1]);
    assert_true(tt_unauth_conn_may_read(&harness.all[1], 1));
    down(&harness);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(eviction_targets_busiest_network),
        cmocka_unit_test(longest_idle_connection_is_evicted_on_tie),
        cmocka_unit_test(connection_without_data_is_evicted_first),
        cmocka_unit_test(network_is_ipv4_address_or_ipv6_prefix),
        cmocka_unit_test(handshakes_per_turn_are_limited),
        cmocka_unit_test(reading_time_per_turn_is_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
