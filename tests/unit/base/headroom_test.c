/* Tests base/headroom: the measurement, and the turns of threads that grow their arenas. */
#include "base/headroom.h"

#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/mem.h"

#define AMPLE (UINT64_C(1) << 40)

struct grower {
    struct tt_headroom *headroom;
    size_t size;
    atomic_bool has_grown;
    pthread_t thread;
};

static bool grow(struct tt_headroom *headroom, size_t size)
{
    tt_headroom_attach(headroom);
    TT_AUTO(tt_arena) arena = tt_arena_new(1024, SIZE_MAX);
    return tt_arena_alloc(arena, size) != NULL;
}

static void *grower_main(void *arg)
{
    struct grower *grower = arg;
    grower->has_grown = grow(grower->headroom, grower->size);
    tt_headroom_attach(NULL);
    return NULL;
}

/* Grows an arena on this thread, and then starts another thread that allocates `size` bytes. */
static void compete(struct grower *grower, uint64_t limit, size_t size)
{
    *grower = (struct grower){.headroom = tt_headroom_new(limit), .size = size};
    assert_true(grow(grower->headroom, TT_HEADROOM_STEP));
    assert_int_equal(pthread_create(&grower->thread, NULL, grower_main, grower), 0);
}

static void finish(struct grower *grower, uint64_t wait_count)
{
    assert_int_equal(pthread_join(grower->thread, NULL), 0);
    assert_true(grower->has_grown);
    assert_int_equal(tt_headroom_wait_count(grower->headroom), wait_count);
    tt_headroom_attach(NULL);
    tt_headroom_free(grower->headroom);
}

static void resident_memory_reduces_the_headroom(void **state)
{
    (void)state;
    enum { SIZE = 32 << 20 };
    struct tt_headroom *headroom = tt_headroom_new(AMPLE);
    uint64_t before = tt_headroom_measure(headroom);
    TT_AUTO_FREE char *block = tt_xmalloc(SIZE);
    explicit_bzero(block, SIZE);
    assert_in_range(tt_headroom_measure(headroom), 1, before - SIZE / 2);
    tt_headroom_set_limit(headroom, SIZE);
    assert_int_equal(tt_headroom_measure(headroom), 0);
    tt_headroom_free(headroom);
}

static void only_large_allocations_without_headroom_wait(void **state)
{
    (void)state;
    struct grower grower;
    compete(&grower, AMPLE, TT_HEADROOM_STEP);
    finish(&grower, 0);
    compete(&grower, 0, TT_HEADROOM_STEP / 2);
    finish(&grower, 0);
}

static void waiting_thread_continues_after_the_turn(void **state)
{
    (void)state;
    struct grower grower;
    compete(&grower, 0, TT_HEADROOM_STEP);
    while (tt_headroom_wait_count(grower.headroom) == 0 && !grower.has_grown) {
        (void)sched_yield();
    }
    tt_headroom_attach(NULL);
    assert_int_equal(pthread_join(grower.thread, NULL), 0);
    /* Both turns have ended, so the next thread does not wait. */
    assert_int_equal(pthread_create(&grower.thread, NULL, grower_main, &grower), 0);
    finish(&grower, 1);
}

static void endless_turn_delays_others_until_the_timeout(void **state)
{
    (void)state;
    struct grower grower;
    uint64_t began_ms = tt_clock_ms(tt_clock_real());
    compete(&grower, 0, TT_HEADROOM_STEP);
    finish(&grower, 1);
    assert_true(tt_clock_ms(tt_clock_real()) - began_ms >= TT_HEADROOM_WAIT_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(resident_memory_reduces_the_headroom),
        cmocka_unit_test(only_large_allocations_without_headroom_wait),
        cmocka_unit_test(waiting_thread_continues_after_the_turn),
        cmocka_unit_test(endless_turn_delays_others_until_the_timeout),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
