/* Tests which steps of the wall clock reach the store. */
#include "server/store_clock.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define DAY_MS   UINT64_C(86400000)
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
        {1000, 5, 5},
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
        server_store_clock_tick(&self);
        assert_int_equal(tt_clock_wall_ms(clock),
                         START_MS + source.elapsed_ms + (uint64_t)rows[i].stamp_days * DAY_MS);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(large_forward_step_must_last)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
