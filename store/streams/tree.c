/* Applies appends and trims. Every item adds its digest to the content hash, like a row, and has
 * the revision 0, like an exactly-once entry. Operations are validated when they are decoded, so
 * nothing fails here. */
#include "store/streams/tree.h"

#include "base/intmath.h"
#include "store/apply.h"

enum { SLOTS_PER_RECORD_MAX = 8 }; /* a rebuilt table of IDs has at most 6 */

static bool records_are_valid(struct tt_str records)
{
    struct tt_stream_record record;
    if (records.len == 0 || records.len > TT_STREAM_APPEND_SIZE_MAX) {
        return false;
    }
    while (store_record_take(&records, &record)) {
    }
    return records.len == 0;
}

bool store_stream_op_is_valid(const struct tt_txn_op *op)
{
    if (op->key.len > TT_STREAM_NAME_SIZE_MAX || tt_str_find(op->key, ':') <= 0 ||
        tt_str_find(op->key, '\0') >= 0 || op->head != 0 || op->tail != 0) {
        return false;
    }
    return op->kind == TT_OP_TRIM ? op->value.bytes.len == 8 : records_are_valid(op->value.bytes);
}

static void retire(struct tt_store *store, struct store_item *item)
{
    if (item != NULL) {
        store->state.content_hash -= item->digest;
        store_tree_retire(&store->writer, &item->node);
    }
}

static void put(struct tt_store *store, struct tt_str key, struct tt_str bytes)
{
    const struct tt_value value = {.codec = TT_CODEC_RECORD, .bytes = bytes};
    bool is_cold = key.ptr[0] == 'b' && store->reclaimer != NULL;
    struct tt_str name = tt_str_skip(key, 1), group = TT_STR("");
    TT_IGNORE(tt_str_cut(&name, ':', &group));
    struct store_item *item = store_item_new(key, &value, store->writer.batch,
                                             is_cold ? store->reclaimer->cold : NULL, group);
    store_item_seal(item, 0, 0);
    store->state.content_hash += item->digest;
    retire(store, store_tree_put(&store->state.streams, &store->writer, item));
}

static void drop(struct tt_store *store, struct tt_str key)
{
    retire(store, store_tree_remove(&store->state.streams, &store->writer, key));
}

static void put_head(struct tt_store *store, struct tt_str key, struct tt_stream_info head)
{
    uint8_t bytes[STORE_STREAM_HEAD_SIZE];
    tt_le64_put(bytes, head.first);
    tt_le64_put(bytes + 8, head.next);
    tt_le64_put(bytes + 16, head.size);
    put(store, key, tt_str((const char *)bytes, sizeof bytes));
}

/* Adds `count` records and `size` bytes, modulo 2^64, to the stream's group and to the total. */
static void add_to_groups(struct tt_store *store, struct tt_str name, uint64_t count, uint64_t size)
{
    const struct tt_str groups[] = {tt_str_head(name, (size_t)tt_str_find(name, ':')), TT_STR("")};
    for (size_t i = 0; i < 2; i++) {
        struct store_stream_key storage;
        struct tt_str key = store_stream_key(&storage, 'g', groups[i]);
        struct tt_stream_info group = store_stream_head(&store->state.streams, key);
        group.next += count;
        group.size += size;
        if (group.size == 0 && groups[i].len > 0) {
            drop(store, key);
        } else {
            put_head(store, key, group);
        }
    }
}

static void apply_append(struct tt_store *store, const struct tt_txn_op *op)
{
    struct store_stream_key head_storage, batch_storage;
    struct tt_str key = store_stream_key(&head_storage, 'h', op->key);
    struct tt_stream_info head = store_stream_head(&store->state.streams, key);
    uint8_t header[STORE_BATCH_HEADER_SIZE];
    tt_le64_put(header, head.next);
    tt_le64_put(header + 8, store->state.time_ms);
    TT_AUTO_BUF struct tt_buf batch;
    tt_buf_init(&batch, sizeof header + op->value.bytes.len);
    (void)tt_buf_reserve(&batch, batch.size_max); /* allocates once */
    tt_buf_append(&batch, header, sizeof header);
    uint64_t count =
        store_dedup_filter(store->dedup, &store->state.streams, op, store->state.time_ms, &batch);
    if (count == 0) {
        return;
    }
    uint64_t size = batch.len - sizeof header + TT_STREAM_BATCH_OVERHEAD;
    head.next += count;
    head.size += size;
    put(store, store_batch_key(&batch_storage, op->key, head.next), tt_buf_view(&batch));
    put_head(store, key, head);
    add_to_groups(store, op->key, count, size);
}

static void apply_trim(struct tt_store *store, const struct tt_txn_op *op)
{
    uint64_t offset = tt_le64_get((const uint8_t *)(const void *)op->value.bytes.ptr), size = 0;
    struct store_stream_key head_storage, batch_storage;
    struct tt_str key = store_stream_key(&head_storage, 'h', op->key);
    struct tt_stream_info head = store_stream_head(&store->state.streams, key);
    struct store_batch batch;
    for (size_t i = 0; i < TT_STREAM_TRIM_BATCHES_MAX; i++) {
        if (!store_batch_locate(&store->state.streams, op->key, head.first, &batch) ||
            batch.end > offset) {
            break;
        }
        head.first = batch.end;
        size += batch.size;
        drop(store, store_batch_key(&batch_storage, op->key, batch.end));
    }
    if (size > 0) {
        head.size -= size;
        store->state.trimmed_bytes += size;
        put_head(store, key, head);
        add_to_groups(store, op->key, 0, -size);
    }
    if (offset == UINT64_MAX && head.first == head.next) {
        drop(store, key);
    }
    /* Only retained records count toward a namespace's share, so the cache must shrink too. */
    if (store_dedup_slot_count(store->dedup, op->key) >
        SLOTS_PER_RECORD_MAX * (head.next - head.first)) {
        store_dedup_forget(store->dedup, op->key);
    }
}

void store_stream_apply(struct tt_store *store, const struct tt_txn_op *op)
{
    if (op->kind == TT_OP_APPEND) {
        apply_append(store, op);
    } else {
        apply_trim(store, op);
    }
}

bool store_stream_restore(struct tt_store *store, struct tt_str key, const struct tt_value *value)
{
    bool is_head = tt_str_starts(key, TT_STR("g")) || tt_str_starts(key, TT_STR("h"));
    bool is_valid = is_head
                        ? value->bytes.len == STORE_STREAM_HEAD_SIZE
                        : tt_str_starts(key, TT_STR("b")) &&
                              records_are_valid(tt_str_skip(value->bytes, STORE_BATCH_HEADER_SIZE));
    if (!is_valid || key.len > TT_KEY_SIZE_MAX || store_tree_get(&store->state.streams, key)) {
        return false;
    }
    put(store, key, value->bytes);
    return true;
}
