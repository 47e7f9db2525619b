/* Tests base/pace: the length of idle periods, and cancellation. */
#include "base/pace.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MS = 1000000 };

static void idle_time_follows_from_work_and_share(void **state)
{
    (void)state; /* no fixture */
    assert_int_equal(tt_pace_pause_ns(10 * MS, 100), 0);
    assert_int_equal(tt_pace_pause_ns(10 * MS, 50), 10 * MS);
    assert_int_equal(tt_pace_pause_ns(10 * MS, 20), 40 * MS);
    assert_int_equal(tt_pace_pause_ns(0, 20), 0);
    /* The idle period is capped, so a stall of the whole process does not cause an equally long
     * delay. */
    assert_int_equal(tt_pace_pause_ns(UINT64_MAX, 1), (uint64_t)TT_PACE_PAUSE_MS_MAX * MS);
}

static void idling_lasts_the_computed_time(void **state)
{
    (void)state;
    struct tt_pace *pace = tt_pace_new(10);
    const struct tt_clock *clock = tt_clock_real();
    uint64_t begin_ns = tt_clock_ns(clock);
    assert_true(tt_pace_sleep(pace, MS));
    assert_true(tt_clock_ns(clock) - begin_ns >= 9 * (uint64_t)MS);
    tt_pace_free(pace);
}

static void *idle_until_cancelled(void *arg)
{
    struct tt_pace *pace = arg;
    const struct tt_clock *clock = tt_clock_real();
    uint64_t end_ns = tt_clock_ns(clock) + 60000 * (uint64_t)MS; /* bounds the test if it fails */
    while (tt_clock_ns(clock) < end_ns) {
        if (!tt_pace_sleep(pace, MS)) {
            return pace;
        }
    }
    return NULL;
}

static void cancellation_stops_worker(void **state)
{
    (void)state;
    struct tt_pace *pace = tt_pace_new(1);
    pthread_t worker;
    assert_int_equal(pthread_create(&worker, NULL, idle_until_cancelled, pace), 0);
    tt_pace_set_share(pace, 50);
    tt_pace_cancel(pace);
    void *result = NULL;
    assert_int_equal(pthread_join(worker, &result), 0);
    assert_ptr_equal(result, pace);
    assert_false(tt_pace_sleep(pace, MS)); /* cancellation is permanent */
    tt_pace_free(pace);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(idle_time_follows_from_work_and_share),
        cmocka_unit_test(idling_lasts_the_computed_time),
        cmocka_unit_test(cancellation_stops_worker),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
