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

struct hall {
    struct tt_strangers *strangers;
    struct tt_stranger all[MAX + 20];
};

static void up(struct hall *hall)
{
    hall->strangers = tt_strangers_new(MAX);
    memset(hall->all, 0, sizeof hall->all);
}

static void down(struct hall *hall)
{
    for (size_t i = 0; i < sizeof hall->all / sizeof hall->all[0]; i++) {
        tt_stranger_remove(&hall->all[i]);
    }
    assert_int_equal(tt_strangers_count(hall->strangers), 0);
    tt_strangers_free(hall->strangers);
}

/* Adds the connection in `slot` and returns the slot of the evicted connection, or -1. */
static int come(struct hall *hall, size_t who, const char *remote)
{
    struct tt_stranger *leaver = tt_strangers_add(hall->strangers, &hall->all[who], remote);
    return leaver ? (int)(leaver - hall->all) : -1;
}

static void the_largest_crowd_makes_room(void **state)
{
    (void)state;
    struct hall hall;
    up(&hall);
    assert_int_equal(come(&hall, 0, "10.0.0.1:1"), -1);
    assert_int_equal(come(&hall, 1, "10.0.0.2:1"), -1);
    for (size_t i = 2; i < MAX; i++) { /* one host using many addresses of its /64 */
        char remote[TT_REMOTE_SIZE];
        (void)snprintf(remote, sizeof remote, "[2001:db8:0:1::%zx]:77", i);
        assert_int_equal(come(&hall, i, remote), -1);
    }
    assert_int_equal(come(&hall, MAX, "10.0.0.3:1"), 2);
    tt_stranger_progress(&hall.all[3]);
    assert_int_equal(come(&hall, MAX + 1, "[2001:db8:0:1:5::]:1"), 4);
    assert_int_equal(tt_strangers_count(hall.strangers), MAX);
    tt_stranger_remove(&hall.all[50]); /* it has authenticated */
    assert_int_equal(come(&hall, MAX + 2, "10.0.0.4:1"), -1);
    down(&hall);
}

static void alone_the_one_without_progress_for_longest_goes(void **state)
{
    (void)state;
    struct hall hall;
    up(&hall);
    for (size_t i = 0; i < MAX; i++) {
        char remote[TT_REMOTE_SIZE];
        (void)snprintf(remote, sizeof remote, "10.0.1.%zu:1", i);
        assert_int_equal(come(&hall, i, remote), -1);
    }
    tt_stranger_progress(&hall.all[0]);
    assert_int_equal(come(&hall, MAX, "10.0.2.1:1"), 1);
    down(&hall);
}

static void who_never_said_a_word_goes_first(void **state)
{
    (void)state;
    struct hall hall;
    up(&hall);
    for (size_t i = 0; i < MAX; i++) {
        assert_int_equal(come(&hall, i, "10.0.0.1:1"), -1);
        (void)(i == 20 || tt_stranger_may_step(&hall.all[i], i));
    }
    assert_int_equal(come(&hall, MAX, "10.0.0.1:1"), 20);
    assert_int_equal(come(&hall, MAX + 1, "10.0.0.2:1"), 0); /* the newest connection is spared */
    down(&hall);
}

static void a_network_is_an_address_or_a_64(void **state)
{
    (void)state;
    assert_true(tt_remote_network("10.0.0.1:5") == tt_remote_network("10.0.0.1:65535"));
    assert_true(tt_remote_network("10.0.0.1:5") != tt_remote_network("10.0.0.2:5"));
    assert_true(tt_remote_network("[::ffff:10.0.0.1]:5") == tt_remote_network("10.0.0.1:5"));
    assert_true(tt_remote_network("[2001:db8::1]:5") == tt_remote_network("[2001:db8::ffff:2]:6"));
    assert_true(tt_remote_network("[2001:db8::1]:5") != tt_remote_network("[2001:db8:0:1::1]:5"));
    assert_true(tt_remote_network("?:5") == 0 && tt_remote_network("") == 0);
}

static void handshakes_leave_time_for_others(void **state)
{
    (void)state;
    struct hall hall;
    up(&hall);
    unsigned steps = 0;
    for (size_t i = 0; i < MAX; i++) {
        (void)come(&hall, i, "10.0.0.1:1");
        steps += tt_stranger_may_step(&hall.all[i], 1);
    }
    assert_in_range(steps, 1, 10);
    assert_true(tt_stranger_may_step(&hall.all[0], 2));
    tt_stranger_remove(&hall.all[1]);
    assert_true(tt_stranger_may_step(&hall.all[1], 1)); /* untracked connections are not throttled */
    down(&hall);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_largest_crowd_makes_room),
        cmocka_unit_test(alone_the_one_without_progress_for_longest_goes),
        cmocka_unit_test(who_never_said_a_word_goes_first),
        cmocka_unit_test(a_network_is_an_address_or_a_64),
        cmocka_unit_test(handshakes_leave_time_for_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
