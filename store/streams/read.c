/* Reads streams from a version, and encodes their operations. tree.h has the layout. */
#include "store/stream.h"

#include "base/intmath.h"
#include "store/apply.h"
#include "store/streams/tree.h"

static const uint8_t *bytes_of(struct tt_str text)
{
    return (const uint8_t *)(const void *)text.ptr;
}

struct tt_str store_stream_key(struct store_stream_key *key, char type, struct tt_str name)
{
    name = tt_str_head(name, TT_STREAM_NAME_SIZE_MAX);
    key->bytes[0] = type;
    if (name.len > 0) {
        memcpy(key->bytes + 1, name.ptr, name.len);
    }
    key->size = 1 + name.len;
    return tt_str(key->bytes, key->size);
}

struct tt_str store_batch_key(struct store_stream_key *key, struct tt_str name, uint64_t end)
{
    (void)store_stream_key(key, 'b', name);
    key->bytes[key->size++] = '\0';
    for (unsigned i = 0; i < 8; i++) {
        key->bytes[key->size++] = (char)(unsigned char)(end >> (56 - 8 * i));
    }
    return tt_str(key->bytes, key->size);
}

struct tt_stream_info store_stream_head(const struct store_tree *tree, struct tt_str key)
{
    const struct store_item *item = store_tree_get(tree, key);
    if (item == NULL) {
        return (struct tt_stream_info){0};
    }
    const uint8_t *at = bytes_of(item->item.value.bytes);
    return (struct tt_stream_info){tt_le64_get(at), tt_le64_get(at + 8), tt_le64_get(at + 16)};
}

bool store_batch_locate(const struct store_tree *tree, struct tt_str name, uint64_t offset,
                        struct store_batch *ret_batch)
{
    struct store_stream_key key;
    struct store_tree_cursor cursor;
    if (offset == UINT64_MAX) {
        return false;
    }
    struct tt_str from = store_batch_key(&key, name, offset + 1);
    store_tree_seek(tree, from, &cursor);
    const struct store_item *item = store_tree_next(&cursor);
    if (item == NULL || item->item.key.len != from.len ||
        !tt_str_starts(item->item.key, tt_str_head(from, from.len - 8))) {
        return false;
    }
    *ret_batch = (struct store_batch){
        .item = item, .records = tt_str_skip(item->item.value.bytes, STORE_BATCH_HEADER_SIZE)};
    ret_batch->size = ret_batch->records.len + TT_STREAM_BATCH_OVERHEAD;
    for (size_t i = from.len - 8; i < from.len; i++) {
        ret_batch->end = ret_batch->end << 8 | bytes_of(item->item.key)[i];
    }
    return true;
}

bool store_batch_find(const struct store_tree *tree, struct tt_str name, uint64_t offset,
                      struct store_batch *ret_batch)
{
    if (!store_batch_locate(tree, name, offset, ret_batch)) {
        return false;
    }
    const uint8_t *header = bytes_of(ret_batch->item->item.value.bytes);
    ret_batch->first = tt_le64_get(header);
    ret_batch->time_ms = tt_le64_get(header + 8);
    return true;
}

bool store_record_take(struct tt_str *records, struct tt_stream_record *ret_record)
{
    if (records->len < TT_STREAM_RECORD_OVERHEAD) {
        return false;
    }
    size_t size = tt_le32_get(bytes_of(*records) + 8);
    if (size > records->len - TT_STREAM_RECORD_OVERHEAD) {
        return false;
    }
    ret_record->id = tt_le64_get(bytes_of(*records));
    ret_record->bytes = tt_str(records->ptr + TT_STREAM_RECORD_OVERHEAD, size);
    *records = tt_str_skip(*records, TT_STREAM_RECORD_OVERHEAD + size);
    return true;
}

bool tt_stream_is_enabled(const struct tt_version *version)
{
    return version->state.feature_level >= STORE_FEATURE_LEVEL_STREAMS;
}

void tt_stream_encode(struct tt_buf *records, uint64_t id, struct tt_str bytes)
{
    uint8_t header[TT_STREAM_RECORD_OVERHEAD];
    tt_le64_put(header, id);
    tt_le32_put(header + 8, (uint32_t)bytes.len);
    tt_buf_append(records, header, sizeof header);
    tt_buf_str(records, bytes);
}

struct tt_txn_op tt_stream_append_op(struct tt_str name, struct tt_str records)
{
    return (struct tt_txn_op){.kind = TT_OP_APPEND, .key = name, .value.bytes = records};
}

struct tt_txn_op tt_stream_trim_op(struct tt_str name, uint64_t offset, uint8_t storage[8])
{
    tt_le64_put(storage, offset);
    return (struct tt_txn_op){
        .kind = TT_OP_TRIM, .key = name, .value.bytes = tt_str((const char *)storage, 8)};
}

static struct tt_stream_info head_of(const struct tt_version *version, char type,
                                     struct tt_str name)
{
    struct store_stream_key key;
    return store_stream_head(&version->state.streams, store_stream_key(&key, type, name));
}

struct tt_stream_info tt_stream_info(const struct tt_version *version, struct tt_str name)
{
    return head_of(version, 'h', name);
}

uint64_t tt_stream_group_size(const struct tt_version *version, struct tt_str group)
{
    return head_of(version, 'g', group).size;
}

uint64_t tt_stream_appended_count(const struct tt_version *version)
{
    return head_of(version, 'g', TT_STR("")).next;
}

struct tt_str tt_stream_after(const struct tt_version *version, struct tt_str name)
{
    struct store_stream_key key;
    struct store_tree_cursor cursor;
    (void)store_stream_key(&key, 'h', name);
    key.bytes[key.size++] = '\0';
    store_tree_seek(&version->state.streams, tt_str(key.bytes, key.size), &cursor);
    const struct store_item *item = store_tree_next(&cursor); /* heads sort last */
    return item != NULL ? tt_str_skip(item->item.key, 1) : TT_STR("");
}

uint64_t tt_stream_find_time(const struct tt_version *version, struct tt_str name, uint64_t time_ms)
{
    struct tt_stream_info info = tt_stream_info(version, name);
    uint64_t low = info.first, high = info.next;
    struct store_batch batch;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (store_batch_find(&version->state.streams, name, middle, &batch) &&
            batch.time_ms < time_ms) {
            low = batch.end;
        } else {
            high = middle;
        }
    }
    return low;
}

struct tt_stream_info tt_stream_plan_trim(const struct tt_version *version, struct tt_str name,
                                          uint64_t offset_max, uint64_t size)
{
    struct tt_stream_info info = tt_stream_info(version, name);
    struct store_batch batch;
    for (size_t i = 0; i < TT_STREAM_TRIM_BATCHES_MAX && info.size > size; i++) {
        if (!store_batch_locate(&version->state.streams, name, info.first, &batch) ||
            batch.end > offset_max) {
            break;
        }
        info.first = batch.end;
        info.size -= batch.size;
    }
    return info;
}

bool tt_stream_next(struct tt_stream_reader *reader, struct tt_stream_record *ret_record)
{
    struct store_batch batch;
    if (reader->rest.len == 0) {
        if (!store_batch_find(&reader->version->state.streams, reader->name, reader->offset,
                              &batch)) {
            return false;
        }
        while (batch.first < reader->offset && store_record_take(&batch.records, ret_record)) {
            batch.first++;
        }
        reader->offset = batch.first;
        reader->rest = batch.records;
        reader->time_ms = batch.time_ms;
    }
    ret_record->offset = reader->offset++;
    ret_record->time_ms = reader->time_ms;
    return store_record_take(&reader->rest, ret_record);
}
