/* Tests streams: offsets, trimming, duplicates, and their place in snapshots and the hash. */
#include "store/stream.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/cold.h"
#include "store/apply.h"
#include "store/scan.h"
#include "store/streams/changes.h"
#include "store/streams/tree.h"
#include "store/usage.h"
#include "tests/unit/store/store_support.h"

#define NAME TT_STR("shop:orders")

struct fixture {
    struct tt_store *store;
    uint64_t index;
};

static struct fixture fixture_new(void)
{
    struct fixture f = {.store = tt_store_new()};
    test_raise(f.store, &f.index);
    return f;
}

static struct tt_apply_result apply(struct fixture *f, struct tt_txn_op op, uint64_t time_ms)
{
    const struct tt_txn txn = {.ops = &op, .op_count = 1};
    struct tt_apply_result result = test_apply(f->store, &f->index, test_encode(&txn), time_ms);
    tt_store_publish(f->store);
    return result;
}

/* Appends one batch with the IDs [id, id + count). Each record is its ID in decimal. */
static void append(struct fixture *f, struct tt_str name, uint64_t id, size_t count,
                   uint64_t time_ms)
{
    TT_AUTO_BUF struct tt_buf records;
    char digits[TT_U64_DIGITS_MAX];
    tt_buf_init(&records, TT_STREAM_APPEND_SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        tt_stream_encode(&records, id + i, tt_str(digits, tt_u64_digits(id + i, digits)));
    }
    assert_int_equal(
        apply(f, tt_stream_append_op(name, tt_buf_view(&records)), time_ms).revision_last, 0);
}

static void trim(struct fixture *f, struct tt_str name, uint64_t offset)
{
    uint8_t storage[8];
    (void)apply(f, tt_stream_trim_op(name, offset, storage), 0);
}

static struct tt_stream_info info(const struct fixture *f)
{
    TT_AUTO(tt_version) version = tt_store_version(f->store);
    return tt_stream_info(version, NAME);
}

static void expect(const struct tt_version *version, uint64_t from, const char *text)
{
    struct tt_stream_reader reader = {.version = version, .name = NAME, .offset = from};
    struct tt_stream_record record;
    TT_AUTO_BUF struct tt_buf seen;
    tt_buf_init(&seen, 1024);
    tt_buf_c(&seen, ">");
    while (tt_stream_next(&reader, &record)) {
        tt_buf_printf(&seen, " %u:%.*s", (unsigned)record.offset, TT_STR_ARG(record.bytes));
    }
    assert_string_equal(seen.ptr, text);
}

/* Replaces the store with one that is restored from its snapshot. */
static void restart(struct fixture *f)
{
    TT_AUTO(tt_version) version = tt_store_version(f->store);
    TT_AUTO(tt_snapshot_writer) writer = tt_snapshot_writer_new(version);
    struct tt_store *copy = tt_store_new();
    TT_AUTO(tt_snapshot_reader) reader = tt_snapshot_reader_new(copy);
    TT_AUTO_BUF struct tt_buf bytes;
    tt_buf_init(&bytes, 8 << 20);
    for (bool is_done = false; !is_done; tt_buf_reset(&bytes)) {
        assert_int_equal(tt_snapshot_writer_next(writer, 1, &bytes, &is_done, NULL), 0);
        assert_int_equal(tt_snapshot_reader_feed(reader, tt_buf_view(&bytes), NULL), 0);
    }
    assert_int_equal(tt_snapshot_reader_finish(reader, NULL), 0);
    assert_int_equal(tt_store_hash(copy), tt_store_hash(f->store));
    tt_store_free(f->store);
    f->store = copy;
}

static void reclaim_here(struct tt_store_reclaimer *reclaimer, struct tt_version *dead)
{
    (void)reclaimer;
    tt_version_reclaim(dead, NULL);
}

static void a_trim_does_not_read_cold_batches(void **state)
{
    (void)state;
    struct tt_pool *pool = tt_pool_new(1, 0, 64);
    const struct tt_cold_config config = {.dir = "unused", .pool = pool}; /* no extent fills */
    struct tt_store_reclaimer reclaimer = {.offload = reclaim_here, .cold = tt_cold_new(&config)};
    struct fixture f = {.store = tt_store_new()};
    tt_store_reclaim_with(f.store, &reclaimer);
    test_raise(f.store, &f.index);
    append(&f, NAME, 10, 3, 1000);
    append(&f, NAME, 20, 2, 2000);
    struct tt_version *version = tt_store_version(f.store);
    struct store_batch batch;
    assert_true(store_batch_find(&version->state.streams, NAME, 0, &batch));
    assert_true(batch.item->is_cold);
    size_t page_size = (size_t)sysconf(_SC_PAGESIZE);
    void *page = (void *)((uintptr_t)batch.records.ptr / page_size * page_size);
    assert_int_equal(mprotect(page, page_size, PROT_NONE), 0);
    assert_int_equal(tt_stream_plan_trim(version, NAME, 5, 0).first, 5);
    trim(&f, NAME, 5);
    assert_int_equal(info(&f).size, 0);
    assert_int_equal(mprotect(page, page_size, PROT_READ | PROT_WRITE), 0);
    tt_version_unref(version);
    tt_store_free(f.store);
    tt_pool_free(pool);
    tt_cold_free(reclaimer.cold);
}

static void appends_are_read_by_offset_and_trimmed_by_batch(void **state)
{
    (void)state;
    struct fixture f = fixture_new();
    append(&f, NAME, 10, 3, 1000);
    append(&f, TT_STR("shop:orders2"), 1, 1, 1000);
    append(&f, NAME, 20, 2, 2000);
    TT_AUTO(tt_version) before = tt_store_version(f.store);
    assert_int_equal(tt_version_revision(before), 0);
    assert_int_equal(tt_stream_find_time(before, NAME, 1001), 3);
    assert_int_equal(tt_stream_find_time(before, NAME, 2001), 5);
    assert_int_equal(tt_stream_plan_trim(before, NAME, 4, 0).first, 3);
    trim(&f, NAME, 4);
    TT_AUTO(tt_version) after = tt_store_version(f.store);
    expect(before, 1, "> 1:11 2:12 3:20 4:21");
    expect(after, 0, "> 3:20 4:21");
    assert_int_equal(info(&f).size, tt_stream_plan_trim(before, NAME, 4, 0).size);
    assert_true(tt_str_eq_c(tt_stream_after(after, NAME), "shop:orders2"));
    trim(&f, NAME, 5);
    assert_int_equal(info(&f).next, 5);
    trim(&f, NAME, UINT64_MAX);
    trim(&f, TT_STR("shop:orders2"), UINT64_MAX);
    TT_AUTO(tt_version) empty = tt_store_version(f.store);
    assert_int_equal(tt_stream_after(empty, TT_STR("")).len, 0);
    assert_int_equal(tt_stream_group_size(empty, TT_STR("")), 0);
    assert_int_equal(tt_stream_group_size(after, TT_STR("shop")),
                     tt_stream_group_size(after, TT_STR("")));
    tt_store_free(f.store);
}

static void duplicates_are_dropped_within_the_window(void **state)
{
    (void)state;
    struct fixture f = fixture_new();
    append(&f, NAME, 0, 3, 1000);
    restart(&f);
    append(&f, NAME, 0, 4, 1000 + TT_STREAM_DEDUP_MS); /* the ID 0 is never a duplicate */
    append(&f, NAME, 2, 2, 1001 + TT_STREAM_DEDUP_MS);
    TT_AUTO(tt_version) version = tt_store_version(f.store);
    expect(version, 0, "> 0:0 1:1 2:2 3:0 4:3 5:2");
    for (uint64_t i = 0; i < 4; i++) {
        append(&f, NAME, 100 + i * TT_STREAM_DEDUP_COUNT / 4, TT_STREAM_DEDUP_COUNT / 4, 0);
    }
    append(&f, NAME, 100, 1, 0);
    assert_int_equal(info(&f).next, 6 + TT_STREAM_DEDUP_COUNT);
    append(&f, NAME, 2, 1, 0);
    assert_int_equal(info(&f).next, 7 + TT_STREAM_DEDUP_COUNT);
    tt_store_free(f.store);
}

static void a_trim_releases_the_cached_ids(void **state)
{
    (void)state;
    struct fixture f = fixture_new();
    append(&f, NAME, 1, 1000, 0);
    append(&f, NAME, 1001, 1, 0);
    trim(&f, NAME, 1000);
    append(&f, NAME, 1001, 2, 0);
    assert_int_equal(info(&f).next, 1002);
    assert_in_range(store_dedup_slot_count(f.store->dedup, NAME), 1, 16);
    tt_store_free(f.store);
}

static void a_member_that_restarts_keeps_the_same_hash(void **state)
{
    (void)state;
    struct fixture members[] = {fixture_new(), fixture_new()};
    const struct tt_str names[] = {NAME, TT_STR("shop:b"), TT_STR("other:c")};
    struct tt_rng rng;
    tt_rng_seed(&rng, 31);
    for (uint64_t step = 0, time_ms = 0; step < 1500; step++) {
        struct tt_str name = names[tt_rng_below(&rng, 3)];
        uint64_t choice = tt_rng_below(&rng, 100), id = tt_rng_below(&rng, 300);
        time_ms += tt_rng_below(&rng, 8000);
        for (size_t i = 0; i < 2; i++) {
            if (choice < 5) {
                trim(&members[i], name, choice == 0 ? UINT64_MAX : id);
            } else {
                append(&members[i], name, id, 1 + choice % 7, time_ms);
            }
        }
        if (step % 40 == 0) {
            restart(&members[1]);
        }
        assert_int_equal(tt_store_hash(members[0].store), tt_store_hash(members[1].store));
    }
    append(&members[0], NAME, 1000, 1, 0);
    append(&members[1], NAME, 1001, 1, 0);
    assert_int_not_equal(tt_store_hash(members[0].store), tt_store_hash(members[1].store));
    tt_store_free(members[0].store);
    tt_store_free(members[1].store);
}

static void an_append_needs_its_compares_and_the_feature_level(void **state)
{
    (void)state;
    struct fixture f = fixture_new();
    TT_AUTO(tt_store) old = tt_store_new();
    const struct tt_compare compare = {TT_STR("o/topic"), 7};
    struct tt_txn_op op = tt_stream_append_op(NAME, TT_STR("\0\0\0\0\0\0\0\0\1\0\0\0x"));
    const struct tt_txn txn = {.compares = &compare, .compare_count = 1, .ops = &op, .op_count = 1};
    struct tt_bytes *command = test_encode(&txn);
    assert_int_equal(tt_store_check(old, tt_bytes_view(command), NULL), TT_ECORRUPT);
    assert_int_equal(test_apply(f.store, &f.index, command, 0).code, TT_ECONFLICT);
    tt_store_publish(f.store);
    assert_int_equal(info(&f).next, 0);
    command = test_encode(&txn);
    ((uint8_t *)(uintptr_t)command->ptr)[command->size - 5] = 2; /* the record's size */
    assert_int_equal(tt_store_check(f.store, tt_bytes_view(command), NULL), TT_ECORRUPT);
    tt_bytes_unref(command);
    op.value.bytes.len--;
    assert_int_equal(tt_txn_encode(&txn, &command, NULL), TT_EBADREQUEST);
    tt_store_free(f.store);
}

static void note_name(void *names, struct tt_str name)
{
    tt_buf_printf(names, "%.*s ", TT_STR_ARG(name));
}

/* Checks the names of the streams that have changed since *mark, and advances the mark. */
static void expect_changed(const struct fixture *f, uint64_t *mark, struct tt_str expected)
{
    TT_AUTO(tt_version) version = tt_store_version(f->store);
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, 1 << 20);
    *mark = tt_stream_each_changed(version, *mark, note_name, &names);
    assert_true(tt_str_eq(tt_buf_view(&names), expected));
}

static void only_changed_streams_are_visited(void **state)
{
    (void)state;
    struct fixture f = fixture_new();
    TT_AUTO_BUF struct tt_buf all;
    uint64_t mark = 0;
    char name[32];
    tt_buf_init(&all, 1 << 20);
    expect_changed(&f, &mark, TT_STR(""));
    for (unsigned i = 0; i < 5000; i++) { /* enough for three levels */
        (void)snprintf(name, sizeof name, "idle:%04u", i);
        append(&f, tt_str_c(name), 1, 1, 0);
        note_name(&all, tt_str_c(name));
    }
    expect_changed(&f, &mark, tt_buf_view(&all));
    expect_changed(&f, &mark, TT_STR(""));
    append(&f, NAME, 1, 1, 0);
    append(&f, TT_STR("idle:0000"), 2, 1, 0);
    trim(&f, TT_STR("idle:2500"), 1);
    expect_changed(&f, &mark, TT_STR("idle:0000 idle:2500 shop:orders "));
    trim(&f, NAME, UINT64_MAX);
    expect_changed(&f, &mark, TT_STR(""));
    restart(&f);
    mark = 0;
    expect_changed(&f, &mark, tt_buf_view(&all));
    tt_store_free(f.store);
}

static bool is_expired(const struct fixture *f, const struct tt_scan *scan)
{
    TT_AUTO(tt_version) newest = tt_store_version(f->store);
    return tt_scan_is_expired(scan, newest);
}

/* A scan retains the trimmed batches of its version, although no revision is compacted. */
static void trims_expire_a_scan(void **state)
{
    (void)state;
    struct fixture f = fixture_new();
    struct tt_scan *scans[2];
    tt_store_set_limits(f.store, (struct tt_store_limits){.total = 3 * TT_STREAM_BATCH_OVERHEAD});
    append(&f, NAME, 1, 1, 0);
    append(&f, NAME, 2, 1, 0);
    for (size_t i = 0; i < 2; i++) {
        TT_AUTO(tt_version) version = tt_store_version(f.store);
        assert_int_equal(tt_scan_new(version, TT_STR(""), TT_STR(""), 0, &scans[i], NULL), TT_OK);
        trim(&f, NAME, i + 1);
        assert_false(is_expired(&f, scans[i]));
    }
    assert_true(is_expired(&f, scans[0]));
    tt_scan_free(scans[0]);
    tt_scan_free(scans[1]);
    tt_store_free(f.store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(appends_are_read_by_offset_and_trimmed_by_batch),
        cmocka_unit_test(duplicates_are_dropped_within_the_window),
        cmocka_unit_test(only_changed_streams_are_visited),
        cmocka_unit_test(trims_expire_a_scan),
        cmocka_unit_test(a_trim_does_not_read_cold_batches),
        cmocka_unit_test(a_trim_releases_the_cached_ids),
        cmocka_unit_test(a_member_that_restarts_keeps_the_same_hash),
        cmocka_unit_test(an_append_needs_its_compares_and_the_feature_level),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
