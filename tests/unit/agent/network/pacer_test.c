/* Tests the scheduling of nftables commits. */
#include "agent/network/proxy/pacer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/loop.h"

struct test {
    struct tt_loop *loop;
    struct tt_timer timer;
};

static void fired(struct tt_timer *timer)
{
    (void)timer;
    fail();
}

/* Runs within one iteration of the loop, during which the loop's time is constant. */
static void schedule(void *ctx)
{
    struct test *test = ctx;
    tt_timer_init(&test->timer, test->loop, fired);
    pacer_schedule(&test->timer, 20);
    assert_int_equal(uv_timer_get_due_in(&test->timer.uv), 20);
    pacer_schedule(&test->timer, 1);
    pacer_schedule(&test->timer, 5);
    assert_int_equal(uv_timer_get_due_in(&test->timer.uv), 1);
    tt_timer_close(&test->timer, NULL);
    pacer_schedule(&test->timer, 0);
    tt_loop_stop(test->loop);
}

static void a_change_does_not_postpone_a_scheduled_commit(void **state)
{
    struct test test;
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 8, .on_start = schedule, .ctx = &test};
    (void)state;
    test.loop = tt_loop_new(&config, NULL);
    assert_non_null(test.loop);
    tt_loop_run_here(test.loop);
    tt_loop_free(test.loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_does_not_postpone_a_scheduled_commit)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
