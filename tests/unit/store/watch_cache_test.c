/* Tests the watch cache: which changes it keeps, and the readers and scans that it serves. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/cache/watch_cache.h"
#include "store/usage.h"
#include "tests/support/store_fixture.h"

#define MAPS "o/core/configmaps/"
enum { CACHE_SIZE = 1 << 20, LARGE_SIZE = 32 << 10, EXPIRED = -1 };

struct bench {
    struct store_fixture fixture;
    uint64_t now_ms;
};

static int setup(void **state)
{
    struct bench *bench = *state = TT_NEW(struct bench);
    store_fixture_init(&bench->fixture);
    tt_store_set_limits(bench->fixture.store, (struct tt_store_limits){.total = 8 * CACHE_SIZE});
    return 0;
}

static int teardown(void **state)
{
    struct bench *bench = *state;
    store_fixture_fini(&bench->fixture);
    tt_free(bench);
    return 0;
}

static uint64_t put_sized(struct bench *bench, const char *key, int size)
{
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%0*d\"}}", size, 0);
    return store_fixture_put(&bench->fixture, key, json);
}

static uint64_t put(struct bench *bench, const char *key)
{
    return put_sized(bench, key, 1);
}

/* Updates the cache a second later, and compacts the whole history. */
static void compact(struct bench *bench)
{
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    bench->now_ms += 1000;
    tt_watch_cache_tick(version, bench->now_ms);
    (void)store_fixture_apply(&bench->fixture, tt_command_compact(tt_version_revision(version)));
}

/* Writes `per_second` large objects in another namespace for `seconds`. */
static void flood(struct bench *bench, unsigned per_second, unsigned seconds)
{
    for (unsigned i = 1; i <= per_second * seconds; i++) {
        (void)put_sized(bench, MAPS "ab/x", LARGE_SIZE);
        if (i % per_second == 0) {
            compact(bench);
        }
    }
}

/* Returns the number of changes in `scope` after `revision`, or EXPIRED. */
static int count_changes(struct bench *bench, const char *scope, uint64_t revision)
{
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    int count = 0;
    do {
        struct tt_change_reader reader;
        struct tt_change change;
        int r = tt_change_reader_init(&reader, version, tt_str_c(scope), revision, NULL);
        while (r == TT_OK && tt_change_reader_next(&reader, &change)) {
            assert_true(change.revision > revision);
            revision = change.revision;
            count += tt_str_starts((change.item ? change.item : change.prev)->key, tt_str_c(scope));
        }
        revision = reader.revision;
        tt_change_reader_fini(&reader);
        if (r != TT_OK) {
            return EXPIRED;
        }
    } while (revision < tt_version_revision(version));
    return count;
}

static void a_flood_evicts_only_its_own_changes(void **state)
{
    struct bench *bench = *state;
    uint64_t revision = put(bench, MAPS "a/x");
    for (unsigned per_second = 4; per_second <= 64; per_second *= 4) {
        (void)put(bench, MAPS "a/x");
        (void)put(bench, "o/core/secrets/a/x");
        (void)put(bench, "o/core/nodes//x");
        flood(bench, per_second, 20);
        assert_int_equal(count_changes(bench, MAPS "ab/", revision), EXPIRED);
        assert_int_equal(count_changes(bench, MAPS, revision), EXPIRED);
    }
    (void)store_fixture_delete(&bench->fixture, MAPS "a/x");
    assert_int_equal(count_changes(bench, MAPS "a/", revision), 4);
    assert_int_equal(count_changes(bench, MAPS "a/x", revision), 4);
    assert_int_equal(count_changes(bench, "o/core/secrets/", revision), 3);
    assert_int_equal(count_changes(bench, "o/core/nodes/", revision), 3);
    assert_int_equal(count_changes(bench, "o/core/pods/ab/", revision), 0);
}

static void a_namespace_is_cached_again_after_a_burst(void **state)
{
    struct bench *bench = *state;
    uint64_t revision = put(bench, MAPS "ab/y");
    flood(bench, 20, 1); /* fits, but exceeds half of the cache */
    assert_int_equal(count_changes(bench, MAPS "ab/", revision), EXPIRED);
    compact(bench);
    revision = put(bench, MAPS "ab/y");
    flood(bench, 5, 4);
    assert_int_equal(count_changes(bench, MAPS "ab/", revision), 20);
}

/* Returns the revision after which a reader continues if it may skip expired changes. */
static uint64_t oldest(struct bench *bench, const char *scope, uint64_t after)
{
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    struct tt_change_reader reader;
    assert_int_equal(tt_change_reader_init_oldest(&reader, version, tt_str_c(scope), after, NULL),
                     TT_OK);
    tt_change_reader_fini(&reader);
    return reader.revision;
}

static void a_reader_skips_only_the_expired_changes(void **state)
{
    struct bench *bench = *state;
    uint64_t first = put(bench, MAPS "a/x");
    flood(bench, 4, 20);
    uint64_t skipped = oldest(bench, MAPS "ab/", first);
    assert_int_equal(count_changes(bench, MAPS "ab/", skipped - 1), EXPIRED);
    assert_true(count_changes(bench, MAPS "ab/", skipped) > 0);
    assert_int_equal(oldest(bench, MAPS "a/", first), first);

    uint64_t compacted = put(bench, MAPS "a/x");
    compact(bench);
    for (int i = 0; i < 20; i++) { /* the cache evicts changes that the history still has */
        (void)put_sized(bench, MAPS "ab/x", LARGE_SIZE);
    }
    assert_int_equal(oldest(bench, MAPS "ab/", first), compacted);
    assert_int_equal(oldest(bench, MAPS "ab/", compacted + 1), compacted + 1);
}

static void many_namespaces_stay_within_the_size(void **state)
{
    enum { NAMESPACES = 8, ROUNDS = 20 };
    struct bench *bench = *state;
    uint64_t newest = 0;
    for (int i = 0; i < NAMESPACES * ROUNDS; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf(MAPS "n%d/x", i % NAMESPACES);
        newest = put_sized(bench, key, LARGE_SIZE);
        compact(bench);
        uint64_t too_many = CACHE_SIZE / LARGE_SIZE;
        assert_true(newest < too_many || count_changes(bench, MAPS, newest - too_many) == EXPIRED);
    }
    assert_int_equal(count_changes(bench, MAPS, newest - NAMESPACES), NAMESPACES);
}

static void readers_continue_after_a_batch(void **state)
{
    enum { CHANGES = 2 * TT_CHANGE_READER_CACHED_MAX + 1 };
    struct bench *bench = *state;
    for (int i = 0; i < CHANGES; i++) {
        (void)put(bench, MAPS "a/x");
        (void)put(bench, MAPS "b/x");
    }
    compact(bench);
    assert_int_equal(count_changes(bench, MAPS "a/", 0), CHANGES);
    assert_int_equal(count_changes(bench, MAPS, 0), 2 * CHANGES);
}

static void scans_outlive_the_eviction_of_their_objects(void **state)
{
    struct bench *bench = *state;
    (void)put(bench, MAPS "a/0-before-the-range");
    uint64_t expected[] = {put(bench, MAPS "a/deleted"), put(bench, MAPS "a/same"),
                           put(bench, MAPS "a/updated")};
    (void)put(bench, MAPS "a/0-before-the-range");
    (void)put(bench, MAPS "a/created");
    (void)put(bench, MAPS "a/updated");
    (void)store_fixture_delete(&bench->fixture, MAPS "a/deleted");
    compact(bench);
    (void)put(bench, MAPS "a/updated");
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    TT_AUTO(tt_scan) scan = NULL;
    struct tt_cached_range range = {TT_STR(MAPS "a/"), TT_STR(MAPS "a/a"), TT_STR(MAPS "a0"),
                                    expected[2], 4};
    assert_int_equal(tt_watch_cache_scan(version, &range, &scan, NULL), TT_EEXPIRED);
    range.changes_max++;
    assert_int_equal(tt_watch_cache_scan(version, &range, &scan, NULL), TT_OK);
    flood(bench, 1, 301);
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        assert_int_equal(tt_scan_next(scan)->mod_revision, expected[i]);
    }
    assert_null(tt_scan_next(scan));
}

static void revisions_expire_within_five_minutes(void **state)
{
    struct bench *bench = *state;
    flood(bench, 1, 1);
    uint64_t revision = put(bench, MAPS "a/x");
    unsigned seconds = 0;
    for (; seconds < 600 && count_changes(bench, MAPS "a/", revision) != EXPIRED; seconds++) {
        flood(bench, 1, 1);
    }
    assert_in_range(seconds, 270, 300);
}

static void a_compaction_between_ticks_loses_nothing(void **state)
{
    struct bench *bench = *state;
    uint64_t revision = put(bench, MAPS "a/x");
    compact(bench);
    uint64_t deleted = store_fixture_delete(&bench->fixture, MAPS "a/x");
    (void)store_fixture_apply(&bench->fixture, tt_command_compact(deleted));
    assert_int_equal(count_changes(bench, MAPS "a/", revision), 1);
}

static void unread_revisions_are_expired(void **state)
{
    struct bench *bench = *state;
    uint64_t revision = put(bench, MAPS "a/x");
    uint64_t deleted = store_fixture_delete(&bench->fixture, MAPS "a/x");
    (void)store_fixture_apply(&bench->fixture, tt_command_compact(deleted));
    assert_int_equal(count_changes(bench, MAPS "a/", revision), EXPIRED);
    flood(bench, 1, 1);
    assert_int_equal(count_changes(bench, MAPS "a/", deleted), 0);
    (void)store_fixture_apply(&bench->fixture, tt_command_leap(&(struct tt_leap){.by = 100}));
    assert_int_equal(count_changes(bench, MAPS "a/", deleted + 1), EXPIRED);
}

static void an_emptied_store_serves_no_scan(void **state)
{
    struct bench *bench = *state;
    const struct tt_cached_range range = {TT_STR(MAPS), TT_STR(MAPS), TT_STR(""),
                                          put(bench, MAPS "a/x"), SIZE_MAX};
    compact(bench);
    tt_store_clear(bench->fixture.store);
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    struct tt_scan *scan;
    assert_int_equal(tt_watch_cache_scan(version, &range, &scan, NULL), TT_EEXPIRED);
}

enum { CONCURRENT_CHANGES = 500 };

/* Follows the namespace "a" from the cache. Returns NULL if a change was missing. */
static void *follow(void *store)
{
    uint64_t revision = 0, previous = 0;
    bool ok = true;
    for (uint64_t count = 0, now_ms = 0; ok && count < CONCURRENT_CHANGES;
         now_ms += now_ms < 9999) {
        TT_AUTO(tt_version) version = tt_store_version(store);
        struct tt_change_reader reader;
        struct tt_change change;
        tt_watch_cache_tick(version, now_ms);
        ok = tt_change_reader_init(&reader, version, TT_STR(MAPS "a/"), revision, NULL) == TT_OK;
        while (ok && tt_change_reader_next(&reader, &change)) {
            if (tt_str_eq_c(change.item->key, MAPS "a/x")) {
                ok = count++ == 0 || change.prev->mod_revision == previous;
                previous = change.revision;
            }
        }
        revision = reader.revision;
        tt_change_reader_fini(&reader);
    }
    return ok ? store : NULL;
}

static void a_concurrent_reader_misses_nothing(void **state)
{
    struct bench *bench = *state;
    pthread_t thread;
    void *result;
    compact(bench);
    assert_int_equal(pthread_create(&thread, NULL, follow, bench->fixture.store), 0);
    for (int i = 0; i < CONCURRENT_CHANGES; i++) {
        (void)put(bench, MAPS "a/x");
        uint64_t newest = put_sized(bench, MAPS "ab/x", LARGE_SIZE);
        (void)store_fixture_apply(&bench->fixture, tt_command_compact(newest));
    }
    assert_int_equal(pthread_join(thread, &result), 0);
    assert_non_null(result);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_flood_evicts_only_its_own_changes),
        TEST(a_namespace_is_cached_again_after_a_burst),
        TEST(a_reader_skips_only_the_expired_changes),
        TEST(many_namespaces_stay_within_the_size),
        TEST(readers_continue_after_a_batch),
        TEST(scans_outlive_the_eviction_of_their_objects),
        TEST(revisions_expire_within_five_minutes),
        TEST(a_compaction_between_ticks_loses_nothing),
        TEST(unread_revisions_are_expired),
        TEST(a_concurrent_reader_misses_nothing),
        TEST(an_emptied_store_serves_no_scan),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
