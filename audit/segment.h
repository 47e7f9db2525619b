/* The file format of the audit log. All integers are little-endian.
 *   segment: blocks with consecutive records of one chain, then a footer once it is closed
 *   block:   header, zstd(index), zstd(records)
 *   header:  magic u32, sizes of the records, the stored index and the stored records u32,
 *            then struct audit_span: six u64 and the hash
 *   footer:  a header with zero sizes and the span of the whole segment
 *   records: {size u32, record} (store/audit.h)
 *   index:   one column after another, with a 16-bit hash per record
 * A search decompresses a block's records only if a row of its index matches.
 *
 * Ownership: a block borrows its segment's bytes; decoded data is valid until the codec's next use.
 * Thread: one codec per thread.
 * Errors: a false return value means damaged input. */
#ifndef AUDIT_SEGMENT_H
#define AUDIT_SEGMENT_H

#include <zstd.h>

#include "audit/reader.h"

enum {
    AUDIT_HEADER_SIZE = 96,
    AUDIT_BLOCK_SIZE = 64 << 10, /* bytes of records at which a block is full */
    AUDIT_BLOCK_SIZE_MAX = AUDIT_BLOCK_SIZE + TT_AUDIT_RECORD_SIZE_MAX + 4,
    AUDIT_BLOCK_COUNT_MAX = 1024,
    AUDIT_SEGMENT_SIZE = 2 << 20, /* bytes at which a segment is full */
    AUDIT_SEGMENT_SIZE_MAX = 2 * AUDIT_SEGMENT_SIZE
};

/* Consecutive records of one chain. */
struct audit_span {
    uint64_t first; /* position in the chain, from 1 */
    uint64_t count;
    uint64_t first_id, last_id;
    uint64_t first_ms, last_ms;
    uint8_t before[TT_AUDIT_HASH_SIZE]; /* the chain's hash before the first record */
};
static inline uint64_t audit_span_end(const struct audit_span *span)
{
    return span->first + span->count;
}
/* Extends `span`, which may be empty, by the records that follow it. */
void audit_span_join(struct audit_span *span, const struct audit_span *next);
/* Returns the span of the one record that follows the chain's state `before`. */
struct audit_span audit_span_of(const struct tt_audit_head *before, uint64_t id, uint64_t time_ms);

enum audit_column {
    AUDIT_COLUMN_USER,
    AUDIT_COLUMN_IMPERSONATOR,
    AUDIT_COLUMN_ON_BEHALF_OF,
    AUDIT_COLUMN_VERB,
    AUDIT_COLUMN_GROUP,
    AUDIT_COLUMN_RESOURCE,
    AUDIT_COLUMN_NAMESPACE,
    AUDIT_COLUMN_NAME,
    AUDIT_COLUMN_FAILED,
    AUDIT_COLUMN_BY_USER,
    AUDIT_COLUMN_COUNT
};
/* The value of a column that holds a condition, if the condition is true. Otherwise it is empty. */
#define AUDIT_TRUE TT_STR("1")
void audit_columns(const struct tt_audit_event *event, struct tt_str ret[AUDIT_COLUMN_COUNT]);
uint16_t audit_fingerprint(struct tt_str value);

struct audit_block {
    struct audit_span span;
    uint32_t records_size;        /* 0: this is the footer */
    struct tt_str index, records; /* compressed */
};
/* Consumes the next block, or the footer, from *rest, without decompressing it. Returns false if
 * *rest is empty, or if the block is truncated or has an invalid header. */
bool audit_block_next(struct tt_str *rest, struct audit_block *ret) TT_MUST_USE;
void audit_footer_write(struct tt_buf *out, const struct audit_span *span);

/* Collects the records of one block. */
struct audit_builder {
    struct audit_span span;
    struct tt_buf records;
};
void audit_builder_init(struct audit_builder *builder);
/* Adds an encoded record to a builder that is not full. `before` is the chain's state before the
 * record. Returns false if the record is too large or lacks its ID and time; does not validate the
 * rest. */
bool audit_builder_add(struct audit_builder *builder, const struct tt_audit_head *before,
                       struct tt_str record) TT_MUST_USE;
bool audit_builder_is_full(const struct audit_builder *builder);
void audit_builder_reset(struct audit_builder *builder);
/* Consumes the next encoded record from *rest, the unread records of a block. Returns false if
 * *rest is empty or the record is truncated. */
bool audit_record_next(struct tt_str *rest, struct tt_str *ret) TT_MUST_USE;

struct audit_codec {
    ZSTD_CCtx *compressor;   /* created on first use */
    ZSTD_DCtx *decompressor; /* created on first use */
    uint8_t index[AUDIT_COLUMN_COUNT * AUDIT_BLOCK_COUNT_MAX * 2];
    char records[AUDIT_BLOCK_SIZE_MAX];
};
struct audit_codec *audit_codec_new(void);
void audit_codec_free(struct audit_codec *codec);
TT_DEFINE_AUTO(audit_codec)
/* Appends the block of `builder`, which is not empty, to `out`. */
void audit_block_write(struct audit_codec *codec, const struct audit_builder *builder,
                       struct tt_buf *out);
/* Decompresses the block's index into codec->index. */
bool audit_block_read_index(struct audit_codec *codec, const struct audit_block *block) TT_MUST_USE;
bool audit_block_read_records(struct audit_codec *codec, const struct audit_block *block,
                              struct tt_str *ret) TT_MUST_USE;
/* Returns the fingerprint in codec->index, which has `count` rows. */
static inline uint16_t audit_index_at(const struct audit_codec *codec, size_t count, size_t column,
                                      size_t row)
{
    const uint8_t *at = codec->index + 2 * (column * count + row);
    return (uint16_t)(at[0] | at[1] << 8);
}

#endif
