/* Tests that the same commands produce the same state, regardless of batching and of restores from
 * a snapshot. */
#include "base/cold.h"
#include "base/file.h"
#include "store/item.h"
#include "store/usage.h"
#include "tests/unit/store/workload.h"

enum { COMMANDS = 4000 };

/* Streams a snapshot of `from` into the empty store `to`, in chunks of random size. */
static void copy_store(struct tt_store *from, struct tt_store *to, struct tt_rng *rng)
{
    struct tt_version *version = tt_store_version(from);
    TT_AUTO(tt_snapshot_writer) writer = tt_snapshot_writer_new(version);
    tt_version_unref(version);
    TT_AUTO(tt_snapshot_reader) reader = tt_snapshot_reader_new(to);
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 8 << 20);
    for (bool done = false; !done;) {
        tt_buf_reset(&buf);
        size_t size = 1 + tt_rng_below(rng, 100000);
        assert_int_equal(tt_snapshot_writer_next(writer, size, &buf, &done, NULL), 0);
        struct tt_str left = tt_buf_view(&buf);
        while (left.len > 0) {
            struct tt_str part = tt_str_head(left, 1 + tt_rng_below(rng, 3000));
            assert_int_equal(tt_snapshot_reader_feed(reader, part, NULL), 0);
            left = tt_str_skip(left, part.len);
        }
    }
    assert_int_equal(tt_snapshot_reader_finish(reader, NULL), 0);
}

static void apply_bytes(struct tt_store *store, uint64_t index, const struct tt_bytes *command,
                        struct tt_apply_result *ret)
{
    struct tt_str bytes = tt_str((const char *)command->ptr, command->size);
    assert_int_equal(tt_store_apply(store, index, bytes, ret, NULL), 0);
}

static void assert_same_result(const struct tt_apply_result *a, const struct tt_apply_result *b)
{
    assert_int_equal(a->code, b->code);
    assert_int_equal(a->revision_first, b->revision_first);
    assert_int_equal(a->revision_last, b->revision_last);
    assert_int_equal(a->failed_compare, b->failed_compare);
}

static void same_commands_give_the_same_state(void **state)
{
    (void)state;
    struct workload w = {.key_space = 300, .time_ms = 1000};
    tt_rng_seed(&w.rng, test_seed("same_commands_give_the_same_state"));
    struct tt_rng other;
    tt_rng_seed(&other, tt_rng_u64(&w.rng));
    struct tt_store *one = tt_store_new();
    struct tt_store *batched = tt_store_new();
    struct tt_store *restored = NULL;
    uint64_t restore_at = 1 + tt_rng_below(&other, COMMANDS);
    for (uint64_t i = 1; i <= COMMANDS; i++) {
        TT_AUTO(tt_version) version = tt_store_version(one);
        struct tt_bytes *command = workload_command(&w, version);
        struct tt_apply_result r[3];
        apply_bytes(one, i, command, &r[0]);
        tt_store_publish(one);
        apply_bytes(batched, i, command, &r[1]);
        if (tt_rng_chance(&other, 0.05)) {
            tt_store_publish(batched);
        }
        assert_same_result(&r[0], &r[1]);
        if (restored) {
            apply_bytes(restored, i, command, &r[2]);
            assert_same_result(&r[0], &r[2]);
        } else if (i == restore_at) {
            restored = tt_store_new();
            copy_store(one, restored, &other);
            assert_same_store(one, restored);
        }
        tt_bytes_unref(command);
        assert_int_equal(tt_store_hash(one), tt_store_hash(batched));
    }
    tt_store_publish(batched);
    tt_store_publish(restored);
    assert_same_store(one, batched);
    assert_same_store(one, restored);
    assert_int_equal(tt_store_compaction_due(one, UINT64_MAX),
                     tt_store_compaction_due(batched, UINT64_MAX));
    tt_store_free(one);
    tt_store_free(batched);
    tt_store_free(restored);
}

struct cold_store {
    struct tt_store_reclaimer reclaimer;
    struct tt_pool *pool;
    char dir[64];
    struct tt_store *store;
};

static void reclaim_here(struct tt_store_reclaimer *reclaimer, struct tt_version *dead)
{
    (void)reclaimer;
    tt_version_reclaim(dead, NULL);
}

static bool is_of_a_pod(struct tt_str key, const struct tt_value *value)
{
    (void)value;
    return tt_str_starts(key, TT_STR("/pods"));
}

static void cold_store_open(struct cold_store *cold)
{
    (void)snprintf(cold->dir, sizeof cold->dir, "/tmp/tutti-store-XXXXXX");
    assert_non_null(mkdtemp(cold->dir));
    cold->pool = tt_pool_new(1, 0, 64);
    const struct tt_cold_config config = {.dir = cold->dir, .pool = cold->pool};
    cold->reclaimer = (struct tt_store_reclaimer){
        .offload = reclaim_here, .cold = tt_cold_new(&config), .is_cold = is_of_a_pod};
    cold->store = tt_store_new();
    tt_store_reclaim_with(cold->store, &cold->reclaimer);
}

static void cold_store_close(struct cold_store *cold)
{
    tt_store_free(cold->store);
    tt_pool_free(cold->pool);
    tt_cold_free(cold->reclaimer.cold);
    assert_int_equal(tt_dir_remove_tree(cold->dir, NULL), 0);
}

static size_t count_cold(struct tt_store *store)
{
    TT_AUTO(tt_version) version = tt_store_version(store);
    TT_AUTO(tt_scan) scan = NULL;
    size_t count = 0;
    assert_int_equal(tt_scan_new(version, TT_STR_NONE, TT_STR_NONE, 0, &scan, NULL), 0);
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        count += store_item_of(item)->is_cold;
    }
    return count;
}

static void cold_storage_does_not_change_the_state(void **state)
{
    (void)state;
    struct workload w = {.key_space = 3000, .time_ms = 1000};
    tt_rng_seed(&w.rng, test_seed("cold_storage_does_not_change_the_state"));
    struct tt_rng other;
    tt_rng_seed(&other, tt_rng_u64(&w.rng));
    struct tt_store *warm = tt_store_new();
    struct cold_store cold;
    struct cold_store restored;
    cold_store_open(&cold);
    cold_store_open(&restored);
    for (uint64_t i = 1; i <= 3 * COMMANDS; i++) {
        TT_AUTO(tt_version) version = tt_store_version(warm);
        struct tt_bytes *command = workload_command(&w, version);
        struct tt_apply_result r[2];
        apply_bytes(warm, i, command, &r[0]);
        apply_bytes(cold.store, i, command, &r[1]);
        tt_store_publish(warm);
        tt_store_publish(cold.store);
        assert_same_result(&r[0], &r[1]);
        tt_bytes_unref(command);
    }
    assert_same_store(warm, cold.store);
    copy_store(cold.store, restored.store, &other);
    assert_same_store(warm, restored.store);
    assert_true(count_cold(cold.store) > 0);
    assert_int_equal(count_cold(restored.store), count_cold(cold.store));
    tt_store_free(warm);
    cold_store_close(&cold);
    cold_store_close(&restored);
}

static bool is_any(struct tt_str key, const struct tt_value *value)
{
    (void)key;
    (void)value;
    return true;
}

/* Returns by how much cold storage reduces the usage of a row whose value has `size` bytes. */
static uint64_t discount_of(const char *key, int size)
{
    TT_AUTO_FREE char *text = tt_xasprintf("%*s", size, "");
    const struct tt_txn_op op = {.kind = TT_OP_PUT,
                                 .key = tt_str_c(key),
                                 .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(text)}};
    struct tt_bytes *command = NULL;
    struct tt_apply_result result;
    struct cold_store cold;
    cold_store_open(&cold);
    cold.reclaimer.is_cold = is_any;
    assert_int_equal(tt_txn_encode(&(struct tt_txn){.ops = &op, .op_count = 1}, &command, NULL), 0);
    apply_bytes(cold.store, 1, command, &result);
    tt_bytes_unref(command);
    tt_store_publish(cold.store);
    struct tt_version *version = tt_store_version(cold.store);
    uint64_t discount = tt_usage_of_row(op.key, op.value.bytes.len) - tt_usage_total(version);
    tt_version_unref(version);
    cold_store_close(&cold);
    return discount;
}

static void object_that_leaves_cold_storage_adds_little_usage(void **state)
{
    (void)state;
    assert_int_equal(discount_of("o/g/executions/a/b", 800), 700);
    assert_int_equal(discount_of("o/g/executions/a/b", 800000), 1024);
    assert_int_equal(discount_of("t/history/a", 800000), 700000);
}

static void hash_differs_when_anything_differs(void **state)
{
    (void)state;
    struct tt_store *a = tt_store_new();
    struct tt_store *b = tt_store_new();
    uint64_t i = 0;
    uint64_t k = 0;
    (void)test_put(a, &i, TT_STR("a"), TT_STR("1"));
    (void)test_put(b, &k, TT_STR("a"), TT_STR("2"));
    assert_int_not_equal(tt_store_hash(a), tt_store_hash(b));
    /* The same content with a different history is a different state. */
    (void)test_put(a, &i, TT_STR("a"), TT_STR("3"));
    (void)test_put(b, &k, TT_STR("a"), TT_STR("3"));
    assert_int_not_equal(tt_store_hash(a), tt_store_hash(b));
    tt_store_free(a);
    tt_store_free(b);
}

/* The hash defined in hash.h must never change, because members of different builds compare it. */
static void hash_of_a_known_history_is_known(void **state)
{
    (void)state;
    struct tt_store *store = tt_store_new();
    uint64_t index = 0;
    (void)test_put(store, &index, TT_STR("/pods/a"), TT_STR("{\"metadata\":{\"name\":\"a\"}}"));
    (void)test_put(store, &index, TT_STR("/pods/b"), TT_STR("0123456789012345678901234567890123"));
    (void)test_delete(store, &index, TT_STR("/pods/a"));
    uint64_t hash = tt_store_hash(store);
    tt_store_free(store);
    assert_int_equal(hash, UINT64_C(0x45499f50487ca895));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(same_commands_give_the_same_state),
        cmocka_unit_test(cold_storage_does_not_change_the_state),
        cmocka_unit_test(object_that_leaves_cold_storage_adds_little_usage),
        cmocka_unit_test(hash_differs_when_anything_differs),
        cmocka_unit_test(hash_of_a_known_history_is_known),
    };
    return cmocka_run_group_tests_name("server/store/determinism", tests, NULL, NULL);
}
