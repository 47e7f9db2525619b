/* The tree that holds the streams (stream.h), and the operations that change it. Numbers in values
 * are little-endian.
 *   'b' NAME NUL END   a batch: {u64 first offset, u64 time, records}. END is the offset after its
 *                      last record, big-endian. A record is {u64 ID, u32 size, bytes}.
 *   'g' GROUP          the totals of a group, or of all streams if GROUP is empty, as a head
 *   'h' NAME           the head of a stream: {u64 first, u64 next, u64 size}
 *
 * Ownership: the tree owns its items, and the store owns the cache of IDs.
 * Thread: the writer's for changes, otherwise any.
 * Errors: a false return value. */
#ifndef STORE_STREAMS_TREE_H
#define STORE_STREAMS_TREE_H

#include "store/stream.h"
#include "store/tree.h"

enum { STORE_STREAM_HEAD_SIZE = 24, STORE_BATCH_HEADER_SIZE = 16 };

struct store_stream_key {
    char bytes[1 + TT_STREAM_NAME_SIZE_MAX + 1 + 8];
    size_t size;
};
/* Writes the key of the head ('h') or the group ('g') `name` to *key and returns it. Truncates
 * `name` to TT_STREAM_NAME_SIZE_MAX bytes. */
struct tt_str store_stream_key(struct store_stream_key *key, char type, struct tt_str name);
/* Writes the key of the batch that ends before the offset `end` to *key and returns it. */
struct tt_str store_batch_key(struct store_stream_key *key, struct tt_str name, uint64_t end);
/* Returns the head or group with this key, or zeros if it does not exist. */
struct tt_stream_info store_stream_head(const struct store_tree *tree, struct tt_str key);

struct store_batch {
    const struct store_item *item;
    uint64_t first, end, time_ms;
    uint64_t size; /* its contribution to the stream's size */
    struct tt_str records;
};
/* Stores in *ret_batch the first batch of the stream `name` that has a record at or after `offset`;
 * it borrows from the tree and may begin before `offset`. Returns false if there is none. */
bool store_batch_find(const struct store_tree *tree, struct tt_str name, uint64_t offset,
                      struct store_batch *ret_batch);
/* Finds a batch like store_batch_find, but leaves `first` and `time_ms` 0. Reading them can fault
 * in a page of cold storage from disk, which a trim of thousands of batches must avoid. */
bool store_batch_locate(const struct store_tree *tree, struct tt_str name, uint64_t offset,
                        struct store_batch *ret_batch);
/* Removes the first record from *records and stores its ID and bytes in *ret_record. Returns false,
 * changing nothing, if *records is empty or the record is truncated. */
bool store_record_take(struct tt_str *records, struct tt_stream_record *ret_record);

/* Reports whether an append or a trim is valid: its name is "GROUP:..." with a non-empty GROUP, no
 * NUL and at most TT_STREAM_NAME_SIZE_MAX bytes, and `head` and `tail` are 0. The data must be an
 * 8-byte offset for a trim, and otherwise one or more complete records of at most
 * TT_STREAM_APPEND_SIZE_MAX bytes in total. */
bool store_stream_op_is_valid(const struct tt_txn_op *op);
/* Applies a valid append or trim. An append silently drops duplicate records (stream.h). */
void store_stream_apply(struct tt_store *store, const struct tt_txn_op *op);
/* Copies a batch, group or head entry from a snapshot into the store's stream tree, without
 * updating other entries. Returns false if it is malformed or its key exists. */
bool store_stream_restore(struct tt_store *store, struct tt_str key, const struct tt_value *value);

/* A cache of the recent record IDs of each stream. It is derived from the tree on demand, so its
 * contents never influence the replicated state. */
struct store_dedup;
struct store_dedup *store_dedup_new(void);
void store_dedup_free(struct store_dedup *dedup);
/* Appends the records of the append `op` that are not duplicates to `kept`, and returns their
 * number. Adds their IDs to the cache, so the caller must then store them. `time_ms` is the store's
 * clock. */
uint64_t store_dedup_filter(struct store_dedup *dedup, const struct store_tree *tree,
                            const struct tt_txn_op *op, uint64_t time_ms, struct tt_buf *kept);
/* Returns the capacity, in record IDs, of the cache's hash table for the stream `name`, or 0 if the
 * stream is not cached. */
size_t store_dedup_slot_count(const struct store_dedup *dedup, struct tt_str name);
/* Discards the cached IDs of a stream. The next append reloads them from the tree, so duplicates
 * are still detected. */
void store_dedup_forget(struct store_dedup *dedup, struct tt_str name);

#endif
