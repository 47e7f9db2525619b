/* Runs readers on other threads while the writer applies, publishes and compacts. Every version
 * must be consistent, and watches must see no gaps. Also intended for the tsan and asan presets. */
#include <pthread.h>
#include <stdatomic.h>

#include "tests/unit/store/workload.h"

#include "base/pace.h"
#include "store/apply.h"

enum { READERS = 3, BATCHES = 1500, KEYS = 400 };

struct shared {
    struct tt_store *store;
    atomic_bool stop;
    atomic_uint enqueued;
    struct tt_store_reclaimer reclaimer;
    pthread_mutex_t lock; /* guards dead */
    struct tt_version *dead[64];
    unsigned dead_count;
};
struct reader {
    struct shared *shared;
    pthread_t thread;
    uint64_t seed;
    uint64_t versions;     /* versions read */
    uint64_t changes;      /* changes seen, as by a watch */
    uint64_t expired;      /* times the watch's revision had expired */
    const char *violation; /* violated invariant; NULL: none */
};

/* Returns the invariant that `version` violates, or NULL. Every batch writes "pair/a" and "pair/b"
 * in one transaction, so they differ only in a torn version. */
static const char *check_version(struct tt_version *version)
{
    const struct tt_item *a = tt_version_get(version, TT_STR("pair/a"));
    const struct tt_item *b = tt_version_get(version, TT_STR("pair/b"));
    if (!a != !b || (a && !tt_str_eq(a->value.bytes, b->value.bytes))) {
        return "transaction is partially visible";
    }
    struct tt_scan *scan = NULL;
    if (tt_scan_new(version, TT_STR_NONE, TT_STR_NONE, 0, &scan, NULL) != 0) {
        return "scan refused";
    }
    uint64_t count = 0;
    uint64_t bytes = 0;
    for (const struct tt_item *item; (item = tt_scan_next(scan)); count++) {
        bytes += item->key.len + item->value.bytes.len;
        if (item->mod_revision > tt_version_revision(version)) {
            tt_scan_free(scan);
            return "item revision is newer than the store version";
        }
    }
    tt_scan_free(scan);
    if (count != tt_version_count(version) || bytes != tt_version_bytes(version)) {
        return "count or bytes do not match the scan";
    }
    return NULL;
}

static const char *follow(struct reader *reader, struct tt_version *version, uint64_t *seen)
{
    struct tt_history_cursor cursor;
    struct tt_change change;
    int r = tt_history_seek(version, *seen, &cursor, NULL);
    if (r == TT_EEXPIRED) {
        reader->expired++;
        *seen = tt_version_revision(version);
        return NULL;
    }
    while (tt_history_next(version, &cursor, &change)) {
        if (*seen != 0 && change.revision != *seen + 1) {
            return "watch has a gap";
        }
        if (change.item && change.item->mod_revision != change.revision) {
            return "change revision differs from the item revision";
        }
        *seen = change.revision;
        reader->changes++;
    }
    return *seen == tt_version_revision(version) ? NULL : "watch ends early";
}

static void *read_all(void *arg)
{
    struct reader *reader = arg;
    struct tt_rng rng;
    uint64_t seen = 0;
    tt_rng_seed(&rng, reader->seed);
    struct tt_version *pinned = NULL;
    while (!atomic_load(&reader->shared->stop) && !reader->violation) {
        struct tt_version *version = tt_store_version(reader->shared->store);
        reader->versions++;
        reader->violation = follow(reader, version, &seen);
        if (!reader->violation && tt_rng_chance(&rng, 0.2)) {
            reader->violation = check_version(version);
        }
        if (tt_rng_chance(&rng, 0.05)) { /* pins some versions for a while */
            if (pinned && !reader->violation) {
                reader->violation = check_version(pinned);
            }
            tt_version_unref(pinned);
            pinned = tt_version_ref(version);
        }
        tt_version_unref(version);
    }
    tt_version_unref(pinned);
    return NULL;
}

static void enqueue_dead(struct tt_store_reclaimer *reclaimer, struct tt_version *dead)
{
    struct shared *shared = TT_CONTAINER_OF(reclaimer, struct shared, reclaimer);
    atomic_fetch_add(&shared->enqueued, 1);
    (void)pthread_mutex_lock(&shared->lock);
    bool kept = shared->dead_count < 64;
    if (kept) {
        shared->dead[shared->dead_count++] = dead;
    }
    (void)pthread_mutex_unlock(&shared->lock);
    if (!kept) {
        tt_version_reclaim(dead, NULL);
    }
}

/* Reclaims dead versions, as the pool does. */
static void *reclaim_all(void *arg)
{
    struct shared *shared = arg;
    struct tt_pace *pace = tt_pace_new(50);
    for (bool stop = false; !stop;) {
        stop = atomic_load(&shared->stop);
        struct tt_version *dead = NULL;
        (void)pthread_mutex_lock(&shared->lock);
        if (shared->dead_count > 0) {
            dead = shared->dead[--shared->dead_count];
            stop = false;
        }
        (void)pthread_mutex_unlock(&shared->lock);
        if (dead) {
            tt_version_reclaim(dead, pace);
        }
    }
    tt_pace_free(pace);
    return NULL;
}

static void write_batch(struct shared *shared, struct tt_rng *rng, uint64_t *index)
{
    char text[32];
    char key[32];
    for (uint64_t ops = 1 + tt_rng_below(rng, 300); ops > 0; ops--) {
        int n = snprintf(key, sizeof key, "key/%llu", (unsigned long long)tt_rng_below(rng, KEYS));
        if (tt_rng_chance(rng, 0.3)) {
            (void)test_delete(shared->store, index, tt_str(key, (size_t)n));
        } else {
            (void)test_put(shared->store, index, tt_str(key, (size_t)n), TT_STR("value"));
        }
    }
    int n = snprintf(text, sizeof text, "%llu", (unsigned long long)*index);
    struct tt_value value = test_value(tt_str(text, (size_t)n));
    struct tt_txn_op ops[] = {{.kind = TT_OP_PUT, .key = TT_STR("pair/a"), .value = value},
                              {.kind = TT_OP_PUT, .key = TT_STR("pair/b"), .value = value}};
    struct tt_txn txn = {.ops = ops, .op_count = 2};
    struct tt_apply_result r = test_apply(shared->store, index, test_encode(&txn), 0);
    if (tt_rng_chance(rng, 0.1) && r.revision_last > 2000) {
        (void)test_apply(shared->store, index,
                         tt_command_compact(r.revision_last - tt_rng_below(rng, 2000)), 0);
    }
    tt_store_publish(shared->store);
}

static void readers_see_consistent_versions_during_writes(void **state)
{
    (void)state;
    uint64_t seed = test_seed("readers_see_consistent_versions_during_writes");
    struct shared shared = {.store = tt_store_new(), .reclaimer = {.offload = enqueue_dead}};
    struct reader readers[READERS] = {0};
    struct tt_rng rng;
    pthread_t pool;
    uint64_t index = 0;
    tt_rng_seed(&rng, seed);
    assert_int_equal(pthread_mutex_init(&shared.lock, NULL), 0);
    tt_store_reclaim_with(shared.store, &shared.reclaimer);
    assert_int_equal(pthread_create(&pool, NULL, reclaim_all, &shared), 0);
    for (unsigned i = 0; i < READERS; i++) {
        readers[i].shared = &shared;
        readers[i].seed = seed + i;
        assert_int_equal(pthread_create(&readers[i].thread, NULL, read_all, &readers[i]), 0);
    }
    for (unsigned i = 0; i < BATCHES; i++) {
        write_batch(&shared, &rng, &index);
    }
    atomic_store(&shared.stop, true);
    for (unsigned i = 0; i < READERS; i++) {
        (void)pthread_join(readers[i].thread, NULL);
        print_message("reader %u: %llu versions, %llu changes, %llu times expired\n", i,
                      (unsigned long long)readers[i].versions,
                      (unsigned long long)readers[i].changes,
                      (unsigned long long)readers[i].expired);
    }
    (void)pthread_join(pool, NULL);
    tt_store_free(shared.store);
    for (unsigned i = 0; i < shared.dead_count; i++) {
        tt_version_reclaim(shared.dead[i], NULL);
    }
    (void)pthread_mutex_destroy(&shared.lock);
    for (unsigned i = 0; i < READERS; i++) {
        assert_null(readers[i].violation);
        assert_true(readers[i].versions > 0);
    }
    assert_true(atomic_load(&shared.enqueued) > 0);
}

/* Takes more references between two publishes than the slot's counter can hold. */
static void very_many_readers_of_one_version_are_counted(void **state)
{
    (void)state;
    struct tt_store *store = tt_store_new();
    uint64_t index = 0;
    (void)test_put(store, &index, TT_STR("a"), TT_STR("1"));
    tt_store_publish(store);
    enum { TAKEN = 200000 };
    struct tt_version *first = tt_store_version(store);
    for (unsigned i = 1; i < TAKEN; i++) {
        assert_ptr_equal(tt_store_version(store), first);
    }
    (void)test_put(store, &index, TT_STR("a"), TT_STR("2"));
    tt_store_publish(store);
    for (unsigned i = 1; i < TAKEN; i++) {
        tt_version_unref(first);
    }
    assert_true(tt_str_eq_c(tt_version_get(first, TT_STR("a"))->value.bytes, "1"));
    tt_version_unref(first);
    tt_store_free(store);
}

/* A snapshot or a slow list must not keep alive data that only later versions reference. */
static void pinned_version_holds_only_what_it_reaches(void **state)
{
    (void)state;
    struct tt_store *store = tt_store_new();
    uint64_t index = 0;
    (void)test_put(store, &index, TT_STR("a"), TT_STR("1"));
    tt_store_publish(store);
    struct tt_version *pinned = tt_store_version(store);
    for (unsigned i = 0; i < 2000; i++) {
        struct tt_apply_result r = test_put(store, &index, TT_STR("a"), TT_STR("2"));
        if (r.revision_last % 500 == 0) {
            (void)test_apply(store, &index, tt_command_compact(r.revision_last), 0);
        }
        tt_store_publish(store);
    }
    size_t held = pinned->garbage.count; /* item, leaf, its directory and chunk, newer tail */
    assert_true(tt_str_eq_c(tt_version_get(pinned, TT_STR("a"))->value.bytes, "1"));
    tt_version_unref(pinned);
    tt_store_free(store);
    assert_in_range(held, 2, 8);
}

enum { ROWS = 3000 };

static void put_rows(struct tt_store *store, uint64_t *index, const char *text)
{
    struct tt_apply_result r = {.revision_last = 0};
    for (unsigned i = 0; i < ROWS; i++) {
        char key[16];
        int n = snprintf(key, sizeof key, "row/%05u", i);
        r = test_put(store, index, tt_str(key, (size_t)n), tt_str_c(text));
    }
    (void)test_apply(store, index, tt_command_compact(r.revision_last), 0);
    tt_store_publish(store);
}

/* Returns the number of allocations that only old versions keep alive. */
static size_t count_held(const struct tt_store *store)
{
    const struct tt_list *all = &store->lineage->versions;
    size_t count = 0;
    for (struct tt_list *at = all->next; at != all; at = at->next) {
        count += TT_CONTAINER_OF(at, struct tt_version, link)->garbage.count;
    }
    return count;
}

/* Replaces all rows while a snapshot is being sent, and asserts that the snapshot and an older
 * reader still see their original state. Returns the number of allocations held before the last
 * chunk. */
static size_t replace_rows_during_snapshot(bool releases_early)
{
    struct tt_store *store = tt_store_new();
    struct tt_store *copy = tt_store_new();
    struct tt_buf chunk;
    uint64_t index = 0;
    size_t held = 0;
    size_t held_most = 0;
    (void)test_put(store, &index, TT_STR("a"), TT_STR("old"));
    tt_store_publish(store);
    struct tt_version *older = tt_store_version(store);
    put_rows(store, &index, "1");
    uint64_t hash = tt_store_hash(store);
    struct tt_version *version = tt_store_version(store);
    TT_AUTO(tt_snapshot_writer) writer = tt_snapshot_writer_new(version);
    tt_version_unref(version);
    if (releases_early) {
        tt_snapshot_writer_release_early(writer);
    }
    (void)test_put(store, &index, TT_STR("a"), TT_STR("new"));
    put_rows(store, &index, "2");
    TT_AUTO(tt_snapshot_reader) reader = tt_snapshot_reader_new(copy);
    tt_buf_init(&chunk, 4 << 20);
    for (bool done = false; !done;) {
        held = count_held(store);
        held_most = held > held_most ? held : held_most;
        tt_buf_reset(&chunk);
        assert_int_equal(tt_snapshot_writer_next(writer, 1, &chunk, &done, NULL), 0);
        assert_int_equal(tt_snapshot_reader_feed(reader, tt_buf_view(&chunk), NULL), 0);
    }
    assert_int_equal(tt_snapshot_reader_finish(reader, NULL), 0);
    assert_int_equal(tt_store_hash(copy), hash);
    assert_true(held_most > ROWS / 2); /* history chunks hold the others */
    assert_true(tt_str_eq_c(tt_version_get(older, TT_STR("a"))->value.bytes, "old"));
    tt_version_unref(older);
    tt_buf_fini(&chunk);
    tt_store_free(copy);
    tt_store_free(store);
    return held;
}

static void snapshot_releases_rows_once_sent(void **state)
{
    (void)state;
    assert_true(replace_rows_during_snapshot(true) < ROWS / 8); /* only tree nodes, no rows */
}

/* Freeing is off by default, because it would delay a thread that others wait for. */
static void snapshot_frees_nothing_early_by_default(void **state)
{
    (void)state;
    assert_true(replace_rows_during_snapshot(false) > ROWS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(readers_see_consistent_versions_during_writes),
        cmocka_unit_test(pinned_version_holds_only_what_it_reaches),
        cmocka_unit_test(very_many_readers_of_one_version_are_counted),
        cmocka_unit_test(snapshot_releases_rows_once_sent),
        cmocka_unit_test(snapshot_frees_nothing_early_by_default),
    };
    return cmocka_run_group_tests_name("server/store/concurrency", tests, NULL, NULL);
}
