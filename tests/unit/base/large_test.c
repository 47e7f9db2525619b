/* Tests base/large: one region shared by all threads, in-place growth, and releasing memory to the
 * kernel. */
#include "base/large.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/arena_realloc.h"
#include "base/mem.h"
#include "base/rng.h"

enum { MIB = 1 << 20, THREADS = 4, ROUNDS = 2000, HELD = 8 };

static void heap_is_used_until_allocator_starts(void **state)
{
    (void)state; /* no fixture */
    assert_null(tt_large_alloc(MIB));
    TT_AUTO_FREE char *block = tt_xmalloc(MIB);
    assert_false(tt_large_owns(block));
    tt_large_start();
    assert_false(tt_large_owns(block));
    block = tt_xrealloc(block, 2 * MIB);
    assert_true(tt_large_owns(block));
}

static void small_blocks_stay_with_the_heap(void **state)
{
    (void)state; /* no fixture */
    TT_AUTO_FREE char *small = tt_xmalloc(TT_LARGE_SIZE_MIN - 1);
    TT_AUTO_FREE char *large = tt_xmalloc(TT_LARGE_SIZE_MIN);
    assert_false(tt_large_owns(small));
    assert_true(tt_large_owns(large));
    assert_null(tt_large_alloc(SIZE_MAX));
    assert_null(tt_large_alloc((size_t)1 << 40));
}

static void freed_space_is_reused_first(void **state)
{
    (void)state; /* no fixture */
    char *first = tt_xmalloc(MIB);
    TT_AUTO_FREE char *second = tt_xmalloc(MIB);
    tt_free(first);
    TT_AUTO_FREE char *third = tt_xmalloc(MIB / 2);
    TT_AUTO_FREE char *fourth = tt_xmalloc(MIB / 2);
    assert_ptr_equal(third, first);
    assert_ptr_equal(fourth, first + MIB / 2);
}

static void calloc_zeroes_reused_memory(void **state)
{
    (void)state; /* no fixture */
    char *dirty = tt_xmalloc(MIB);
    memset(dirty, 'x', MIB);
    tt_free(dirty);
    TT_AUTO_FREE char *block = tt_xcalloc(3, MIB); /* overlaps the freed block */
    assert_ptr_equal(block, dirty);
    for (size_t i = 0; i < (size_t)3 * MIB; i++) {
        assert_int_equal(block[i], 0);
    }
}

static void alignment_up_to_a_page_is_supported(void **state)
{
    (void)state; /* no fixture */
    TT_AUTO_FREE char *page = tt_xaligned(TT_LARGE_ALIGN, MIB);
    TT_AUTO_FREE char *more = tt_xaligned((size_t)2 * TT_LARGE_ALIGN, MIB);
    assert_true(tt_large_owns(page));
    assert_false(tt_large_owns(more));
    assert_int_equal((uintptr_t)more % (2 * TT_LARGE_ALIGN), 0);
}

static void realloc_grows_in_place_or_copies(void **state)
{
    (void)state; /* no fixture */
    char *block = tt_xmalloc(TT_LARGE_SIZE_MIN);
    memset(block, 'x', TT_LARGE_SIZE_MIN);
    char *grown = tt_xrealloc(block, MIB);
    assert_ptr_equal(grown, block);
    TT_AUTO_FREE char *behind = tt_xmalloc(MIB);
    assert_ptr_equal(behind, grown + MIB);
    TT_AUTO_FREE char *moved = tt_xrealloc(grown, 2 * MIB);
    assert_ptr_not_equal(moved, grown);
    for (size_t i = 0; i < TT_LARGE_SIZE_MIN; i++) {
        assert_int_equal(moved[i], 'x');
    }
    assert_ptr_equal(tt_xrealloc(moved, 1), moved);
}

static void large_free_releases_pages_to_kernel(void **state)
{
    (void)state; /* no fixture */
    char *block = tt_xmalloc(16 * MIB);
    memset(block, 'x', 16 * MIB);
    tt_free(block);
    TT_AUTO_FREE char *again = tt_xmalloc(16 * MIB);
    assert_ptr_equal(again, block);
    assert_int_equal(again[0], 'x'); /* still resident */
    for (size_t i = 4 * MIB; i < 16 * MIB; i += 4096) {
        assert_int_equal(again[i], 0); /* a fresh page */
    }
}

static void explicit_release_frees_all_pages(void **state)
{
    (void)state; /* no fixture */
    char *block = tt_xmalloc(MIB);
    memset(block, 'x', MIB);
    tt_free(block);
    tt_large_trim();
    TT_AUTO_FREE char *again = tt_xmalloc(MIB);
    assert_ptr_equal(again, block);
    assert_int_equal(again[0], 0);
    assert_int_equal(again[MIB - 1], 0);
}

/* Fills and frees a block, and returns how many of its bytes are still resident after `ticks`
 * ticks. */
static size_t resident_after(size_t size, unsigned ticks)
{
    size_t kept = 0;
    char *block = tt_xmalloc(size);
    memset(block, 'x', size);
    tt_free(block);
    for (unsigned i = 0; i < ticks; i++) {
        tt_large_tick();
    }
    TT_AUTO_FREE char *again = tt_xmalloc(size);
    assert_ptr_equal(again, block);
    for (size_t i = 0; i < size; i += TT_LARGE_ALIGN) {
        kept += again[i] == 'x' ? TT_LARGE_ALIGN : 0;
    }
    return kept;
}

static void freed_pages_are_cached_only_while_busy(void **state)
{
    (void)state; /* no fixture */
    tt_free(tt_xmalloc(64 * MIB));
    assert_int_equal(resident_after(2 * MIB, 1), 2 * MIB);
    /* Nothing was freed between the ticks. */
    assert_in_range(resident_after(2 * MIB, 2), 0, MIB / 8);
    assert_in_range(resident_after(2 * MIB, 0), 0, MIB / 8);
}

/* Allocates and frees blocks that it marks with the thread's tag. Returns non-NULL if a tag was
 * overwritten. */
static void *allocate_and_free(void *arg)
{
    const unsigned char tag = *(unsigned char *)arg;
    struct tt_rng rng;
    unsigned char *held[HELD] = {NULL};
    size_t sizes[HELD] = {0}, corrupted = 0;
    tt_rng_seed(&rng, tag);
    for (unsigned round = 0; round < ROUNDS; round++) {
        size_t i = tt_rng_below(&rng, HELD);
        corrupted += held[i] && (held[i][0] != tag || held[i][sizes[i] - 1] != tag);
        tt_free(held[i]);
        sizes[i] = TT_LARGE_SIZE_MIN + tt_rng_below(&rng, 2 * MIB);
        held[i] = tt_xmalloc(sizes[i]);
        held[i][0] = held[i][sizes[i] - 1] = tag;
        if (round % 64 == 0) {
            tt_large_trim();
        }
        tt_large_tick();
    }
    for (size_t i = 0; i < HELD; i++) {
        tt_free(held[i]);
    }
    return corrupted > 0 ? arg : NULL;
}

static void threads_never_share_a_block(void **state)
{
    (void)state; /* no fixture */
    pthread_t threads[THREADS];
    unsigned char tags[THREADS];
    for (unsigned char i = 0; i < THREADS; i++) {
        tags[i] = (unsigned char)(i + 1);
        assert_int_equal(pthread_create(&threads[i], NULL, allocate_and_free, &tags[i]), 0);
    }
    for (size_t i = 0; i < THREADS; i++) {
        void *corrupted = NULL;
        assert_int_equal(pthread_join(threads[i], &corrupted), 0);
        assert_null(corrupted);
    }
}

static void arena_realloc_does_not_keep_the_old_block(void **state)
{
    (void)state; /* no fixture */
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 12 * MIB);
    char *first = tt_arena_realloc(arena, NULL, 0, MIB);
    first[MIB - 1] = 'x';
    assert_ptr_equal(tt_arena_realloc(arena, first, MIB, 2 * MIB), first);
    TT_AUTO_FREE char *obstacle = tt_xmalloc(MIB);
    char *moved = tt_arena_realloc(arena, first, 2 * MIB, 3 * MIB);
    TT_AUTO_FREE char *reused = tt_xmalloc(2 * MIB);
    assert_true(reused < obstacle);
    assert_int_equal(tt_arena_used(arena), 6 * MIB);
    assert_null(tt_arena_realloc(arena, moved, 3 * MIB, 7 * MIB));
    const char *later = tt_arena_strndup(arena, "y", 1);
    moved = tt_arena_realloc(arena, moved, 3 * MIB, 4 * MIB);
    assert_int_equal(moved[MIB - 1], 'x');
    assert_string_equal(later, "y");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(heap_is_used_until_allocator_starts),
        cmocka_unit_test(small_blocks_stay_with_the_heap),
        cmocka_unit_test(freed_space_is_reused_first),
        cmocka_unit_test(calloc_zeroes_reused_memory),
        cmocka_unit_test(alignment_up_to_a_page_is_supported),
        cmocka_unit_test(realloc_grows_in_place_or_copies),
        cmocka_unit_test(large_free_releases_pages_to_kernel),
        cmocka_unit_test(explicit_release_frees_all_pages),
        cmocka_unit_test(freed_pages_are_cached_only_while_busy),
        cmocka_unit_test(threads_never_share_a_block),
        cmocka_unit_test(arena_realloc_does_not_keep_the_old_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
