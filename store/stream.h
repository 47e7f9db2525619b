/* Streams: append-only sequences of records beside the rows, for the events of Topics (ADR 0452).
 * A transaction changes them with TT_OP_APPEND and TT_OP_TRIM, from feature level 3. They are part
 * of versions, snapshots and the state hash, but consume no revision and leave no history.
 * Applying an append assigns consecutive offsets, from 0, and stores its records as one batch. It
 * drops a record whose ID is not 0 and equals that of a retained record which is among the stream's
 * last TT_STREAM_DEDUP_COUNT and at most TT_STREAM_DEDUP_MS old. The store enforces no size limit;
 * writers check the sizes before they propose.
 *
 * Ownership: results borrow from the version.
 * Thread: any.
 * Errors: none; a stream that does not exist is empty. */
#ifndef STORE_STREAM_H
#define STORE_STREAM_H

#include "store/txn.h"

enum {
    TT_STREAM_NAME_SIZE_MAX = 512, /* a name is "GROUP:..." and has no NUL */
    TT_STREAM_APPEND_SIZE_MAX = 1 << 20,
    TT_STREAM_RECORD_OVERHEAD = 12, /* bytes of an append for each record's ID and size */
    TT_STREAM_BATCH_OVERHEAD = 256, /* bytes added to a stream's size for each batch */
    TT_STREAM_TRIM_BATCHES_MAX = 4096,
    TT_STREAM_DEDUP_COUNT = 1 << 16,
    TT_STREAM_DEDUP_MS = 300000,
};

/* Reports whether the cluster's feature level allows TT_OP_APPEND and TT_OP_TRIM. A committed
 * transaction that uses them earlier stops every member. */
bool tt_stream_is_enabled(const struct tt_version *version);
/* Appends one record to `records`, the data of an append. A nonzero `id` is used for
 * deduplication. */
void tt_stream_encode(struct tt_buf *records, uint64_t id, struct tt_str bytes);
/* Returns a transaction operation that appends `records` to the stream `name`, creating it if
 * needed. `records` is built with tt_stream_encode and must have 1 to TT_STREAM_APPEND_SIZE_MAX
 * bytes, which tt_txn_encode checks. The operation borrows both arguments. */
struct tt_txn_op tt_stream_append_op(struct tt_str name, struct tt_str records);
/* Returns an operation that removes the batches whose records all precede `offset`, oldest first
 * and at most TT_STREAM_TRIM_BATCHES_MAX. With UINT64_MAX, it also removes the stream once that is
 * empty, so that its offsets restart at 0. The operation borrows `name` and `storage`. */
struct tt_txn_op tt_stream_trim_op(struct tt_str name, uint64_t offset, uint8_t storage[8]);

struct tt_stream_info {
    uint64_t first; /* offset of the oldest retained record; equals `next` if there is none */
    uint64_t next;  /* offset of the next record to be appended */
    uint64_t size;  /* bytes, including the overheads */
};
struct tt_stream_info tt_stream_info(const struct tt_version *version, struct tt_str name);
/* Returns the total size in bytes, including overheads, of the streams named "GROUP:...", where
 * GROUP is `group`. If `group` is "", returns that of all streams. */
uint64_t tt_stream_group_size(const struct tt_version *version, struct tt_str group);
/* Returns the number of records ever appended to all streams, including trimmed records but not
 * dropped duplicates. */
uint64_t tt_stream_appended_count(const struct tt_version *version);
/* Returns the first stream name that sorts after `name`, or "" if there is none. */
struct tt_str tt_stream_after(const struct tt_version *version, struct tt_str name);
/* Returns the offset of the first retained record that was appended at or after the Unix time
 * `time_ms`, or the stream's next offset. */
uint64_t tt_stream_find_time(const struct tt_version *version, struct tt_str name,
                             uint64_t time_ms);
/* Returns the state that the stream would have after one trim, and changes nothing; pass the
 * result's `first` to tt_stream_trim_op. The trim removes the oldest batches until at most `size`
 * bytes remain, but at most TT_STREAM_TRIM_BATCHES_MAX and no record at or after `offset_max`. */
struct tt_stream_info tt_stream_plan_trim(const struct tt_version *version, struct tt_str name,
                                          uint64_t offset_max, uint64_t size);

struct tt_stream_record {
    uint64_t offset;
    uint64_t time_ms; /* the store's clock at the append; never decreases */
    uint64_t id;
    struct tt_str bytes;
};
/* An iterator. Set the first three members, and the others to zero. */
struct tt_stream_reader {
    const struct tt_version *version; /* borrowed */
    struct tt_str name;               /* borrowed */
    uint64_t offset;                  /* of the next record; trimmed records are skipped */
    struct tt_str rest;               /* unread records of the current batch */
    uint64_t time_ms;                 /* of the current batch */
};
/* Stores the next record in *ret_record and advances, or returns false at the end. */
bool tt_stream_next(struct tt_stream_reader *reader, struct tt_stream_record *ret_record);

#endif
