/* Tests which steps of the wall clock reach the store. */
#include "server/store_clock.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define DAY_MS   UINT64_C(86400000)
#define HOUR_MS  UINT64_C(3600000)
#define START_MS UINT64_C(1700000000000)

struct source {
    uint64_t elapsed_ms, start_ms;
};

static uint64_t source_ns(void *ctx)
{
    return ((struct source *)ctx)->elapsed_ms * 1000000;
}

static uint64_t source_wall_ms(void *ctx)
{
    const struct source *source = ctx;
    return source->start_ms + source->elapsed_ms;
}

static void large_forward_step_must_last(void **state)
{
    static const struct {
        uint64_t elapsed_ms;
        int wall_days, stamp_days; /* ahead of the true time */
    } rows[] = {
        {1000, 365, 0},
        {TT_CLOCK_STEPOUT_MS - 1, 365, 0},
        {1000, 0, 0},
        {1000, -365, -365}, /* the store ignores earlier stamps itself */
        {1000, 0, 0},
        {1000, 5, 5}, /* for example, a suspended machine resumes */
        {1000, 10, 10},
        {1000, 365, 10},
        {TT_CLOCK_STEPOUT_MS, 365, 365},
    };
    struct source source = {.start_ms = START_MS};
    const struct tt_clock real = {source_ns, source_wall_ms, &source};
    struct server_store_clock self;
    const struct tt_clock *clock = server_store_clock_init(&self, &real);
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        source.elapsed_ms += rows[i].elapsed_ms;
        source.start_ms = START_MS + (uint64_t)rows[i].wall_days * DAY_MS;
        if (i == 0) { /* a command can be stamped before the next tick */
            assert_int_equal(tt_clock_wall_ms(clock), START_MS + source.elapsed_ms);
        }
        server_store_clock_tick(&self, 0);
        assert_int_equal(tt_clock_wall_ms(clock),
                         START_MS + source.elapsed_ms + (uint64_t)rows[i].stamp_days * DAY_MS);
    }
}

static void store_that_is_ahead_advances_until_the_wall_clock_catches_up(void **state)
{
    struct source source = {.elapsed_ms = HOUR_MS, .start_ms = START_MS - HOUR_MS};
    const struct tt_clock real = {source_ns, source_wall_ms, &source};
    struct server_store_clock self;
    const struct tt_clock *clock = server_store_clock_init(&self, &real);
    uint64_t store_ms = START_MS + 2 * HOUR_MS; /* stamped by a previous leader */
    (void)state;
    for (uint64_t hours = 1; hours <= 6; hours++) {
        for (int minute = 0; minute < 60; minute++) { /* ticks without writes must not delay it */
            server_store_clock_tick(&self, store_ms);
            source.elapsed_ms += 60000;
        }
        store_ms = tt_clock_wall_ms(clock);
        assert_int_equal(store_ms, hours < 4 ? START_MS + 2 * HOUR_MS + hours * HOUR_MS / 2
                                             : START_MS + hours * HOUR_MS);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_forward_step_must_last),
        cmocka_unit_test(store_that_is_ahead_advances_until_the_wall_clock_catches_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
