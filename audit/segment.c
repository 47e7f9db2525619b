/* Encodes and decodes blocks. Every size in a header is checked before it is used, because segments
 * come from disk and from peers. Only the hash chain shows whether the content is authentic. */
#include "audit/segment.h"

#include "base/crc32c.h"
#include "base/intmath.h"
#include "base/wire.h"

enum { MAGIC = 0x31417474 /* "ttA1" */, NUMBERS_AT = 16, HASH_AT = 64, LEVEL = 1 };

void audit_span_join(struct audit_span *span, const struct audit_span *next)
{
    if (span->count == 0) {
        *span = *next;
        return;
    }
    span->count += next->count;
    span->last_id = next->last_id;
    span->last_ms = next->last_ms;
}

struct audit_span audit_span_of(const struct tt_audit_head *before, uint64_t id, uint64_t time_ms)
{
    struct audit_span span = {.first = before->count + 1,
                              .count = 1,
                              .first_id = id,
                              .last_id = id,
                              .first_ms = time_ms,
                              .last_ms = time_ms};
    memcpy(span.before, before->hash, sizeof span.before);
    return span;
}

void audit_columns(const struct tt_audit_event *event, struct tt_str ret[AUDIT_COLUMN_COUNT])
{
    ret[AUDIT_COLUMN_USER] = event->user;
    ret[AUDIT_COLUMN_IMPERSONATOR] = event->impersonator;
    ret[AUDIT_COLUMN_ON_BEHALF_OF] = event->on_behalf_of;
    ret[AUDIT_COLUMN_VERB] = event->verb;
    ret[AUDIT_COLUMN_FAILED] = event->code >= 400 ? AUDIT_TRUE : TT_STR_NONE;
    ret[AUDIT_COLUMN_BY_USER] = event->is_system ? TT_STR_NONE : AUDIT_TRUE;
    struct tt_str rest =
        tt_str_starts(event->key, TT_STR("o/")) ? tt_str_skip(event->key, 2) : TT_STR_NONE;
    for (size_t i = AUDIT_COLUMN_GROUP; i <= AUDIT_COLUMN_NAME; i++) {
        if (!tt_str_cut(&rest, '/', &ret[i])) {
            ret[i] = TT_STR_NONE;
        }
    }
}

uint16_t audit_fingerprint(struct tt_str value)
{
    return value.len > 0 ? (uint16_t)tt_crc32c(0, value.ptr, value.len) : 0;
}

static void put_header(uint8_t *out, const struct audit_span *span, const size_t sizes[3])
{
    const uint64_t numbers[] = {span->first,   span->count,    span->first_id,
                                span->last_id, span->first_ms, span->last_ms};
    tt_le32_put(out, MAGIC);
    for (size_t i = 0; i < 3; i++) {
        tt_le32_put(out + 4 + 4 * i, (uint32_t)sizes[i]);
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        tt_le64_put(out + NUMBERS_AT + 8 * i, numbers[i]);
    }
    memcpy(out + HASH_AT, span->before, sizeof span->before);
}

void audit_footer_write(struct tt_buf *out, const struct audit_span *span)
{
    uint8_t header[AUDIT_HEADER_SIZE];
    put_header(header, span, (const size_t[3]){0});
    tt_buf_append(out, header, sizeof header);
}

bool audit_block_next(struct tt_str *rest, struct audit_block *ret)
{
    const uint8_t *in = (const uint8_t *)rest->ptr;
    if (rest->len < AUDIT_HEADER_SIZE || tt_le32_get(in) != MAGIC) {
        return false;
    }
    struct audit_span *span = &ret->span;
    uint64_t *numbers[] = {&span->first,   &span->count,    &span->first_id,
                           &span->last_id, &span->first_ms, &span->last_ms};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        *numbers[i] = tt_le64_get(in + NUMBERS_AT + 8 * i);
    }
    memcpy(span->before, in + HASH_AT, sizeof span->before);
    ret->records_size = tt_le32_get(in + 4);
    uint64_t index_size = tt_le32_get(in + 8), stored_size = tt_le32_get(in + 12);
    bool fits = ret->records_size == 0 ? index_size + stored_size == 0
                                       : ret->records_size <= AUDIT_BLOCK_SIZE_MAX &&
                                             span->count <= AUDIT_BLOCK_COUNT_MAX;
    if (!fits || span->first == 0 || span->count == 0 || (span->first | span->count) >> 62 != 0 ||
        index_size + stored_size > rest->len - AUDIT_HEADER_SIZE) {
        return false;
    }
    ret->index = tt_str(rest->ptr + AUDIT_HEADER_SIZE, index_size);
    ret->records = tt_str(ret->index.ptr + index_size, stored_size);
    *rest = tt_str_skip(*rest, AUDIT_HEADER_SIZE + index_size + stored_size);
    return true;
}

void audit_builder_init(struct audit_builder *builder)
{
    builder->span = (struct audit_span){0};
    tt_buf_init(&builder->records, AUDIT_BLOCK_SIZE_MAX);
}

bool audit_builder_add(struct audit_builder *builder, const struct tt_audit_head *before,
                       struct tt_str record)
{
    struct tt_wire in = tt_wire_of(record); /* audit_block_write decodes the rest */
    uint64_t id, time_ms;
    if (record.len > TT_AUDIT_RECORD_SIZE_MAX || !tt_wire_varint(&in, &id) ||
        !tt_wire_varint(&in, &time_ms)) {
        return false;
    }
    const struct audit_span span = audit_span_of(before, id, time_ms);
    audit_span_join(&builder->span, &span);
    uint8_t size[4];
    tt_le32_put(size, (uint32_t)record.len);
    tt_buf_append(&builder->records, size, sizeof size);
    tt_buf_str(&builder->records, record);
    return true;
}

bool audit_builder_is_full(const struct audit_builder *builder)
{
    return builder->records.len >= AUDIT_BLOCK_SIZE || builder->span.count == AUDIT_BLOCK_COUNT_MAX;
}

void audit_builder_reset(struct audit_builder *builder)
{
    builder->span = (struct audit_span){0};
    tt_buf_reset(&builder->records);
}

bool audit_record_next(struct tt_str *rest, struct tt_str *ret)
{
    if (rest->len < 4 || tt_le32_get((const uint8_t *)rest->ptr) > rest->len - 4) {
        return false;
    }
    *ret = tt_str(rest->ptr + 4, tt_le32_get((const uint8_t *)rest->ptr));
    *rest = tt_str(ret->ptr + ret->len, rest->len - 4 - ret->len);
    return true;
}

struct audit_codec *audit_codec_new(void)
{
    struct audit_codec *codec = tt_xmalloc(sizeof *codec);
    codec->compressor = NULL;
    codec->decompressor = NULL;
    return codec;
}

void audit_codec_free(struct audit_codec *codec)
{
    if (codec != NULL) {
        (void)ZSTD_freeCCtx(codec->compressor);
        (void)ZSTD_freeDCtx(codec->decompressor);
        tt_free(codec);
    }
}

/* Compresses `bytes` to `out`, which has room for ZSTD_compressBound. Returns the size. */
static size_t compress(struct audit_codec *codec, struct tt_str bytes, uint8_t *out)
{
    if (codec->compressor == NULL) {
        codec->compressor = ZSTD_createCCtx();
        TT_ASSERT(codec->compressor != NULL);
        (void)ZSTD_CCtx_setParameter(codec->compressor, ZSTD_c_compressionLevel, LEVEL);
        (void)ZSTD_CCtx_setParameter(codec->compressor, ZSTD_c_checksumFlag, 1);
    }
    size_t size =
        ZSTD_compress2(codec->compressor, out, ZSTD_compressBound(bytes.len), bytes.ptr, bytes.len);
    TT_ASSERT(!ZSTD_isError(size)); /* only memory can run out */
    return size;
}

static bool decompress(struct audit_codec *codec, struct tt_str stored, void *out, size_t size)
{
    if (codec->decompressor == NULL) {
        codec->decompressor = ZSTD_createDCtx();
        TT_ASSERT(codec->decompressor != NULL);
    }
    return ZSTD_decompressDCtx(codec->decompressor, out, size, stored.ptr, stored.len) == size;
}

void audit_block_write(struct audit_codec *codec, const struct audit_builder *builder,
                       struct tt_buf *out)
{
    size_t count = builder->span.count;
    struct tt_str records = tt_buf_view(&builder->records), rest = records, bytes;
    struct tt_audit_record record;
    for (size_t row = 0; audit_record_next(&rest, &bytes) && tt_audit_record_decode(bytes, &record);
         row++) {
        struct tt_str values[AUDIT_COLUMN_COUNT];
        audit_columns(&record.event, values);
        for (size_t column = 0; column < AUDIT_COLUMN_COUNT; column++) {
            uint16_t fingerprint = audit_fingerprint(values[column]);
            uint8_t *at = codec->index + 2 * (column * count + row);
            at[0] = (uint8_t)fingerprint;
            at[1] = (uint8_t)(fingerprint >> 8);
        }
    }
    struct tt_str index = tt_str((const char *)codec->index, 2 * AUDIT_COLUMN_COUNT * count);
    uint8_t *header = (uint8_t *)tt_buf_reserve(
        out, AUDIT_HEADER_SIZE + ZSTD_compressBound(index.len) + ZSTD_compressBound(records.len));
    if (header != NULL) {
        size_t index_size = compress(codec, index, header + AUDIT_HEADER_SIZE);
        size_t stored_size = compress(codec, records, header + AUDIT_HEADER_SIZE + index_size);
        put_header(header, &builder->span, (const size_t[3]){records.len, index_size, stored_size});
        out->len += AUDIT_HEADER_SIZE + index_size + stored_size;
    }
}

bool audit_block_read_index(struct audit_codec *codec, const struct audit_block *block)
{
    return block->records_size > 0 && decompress(codec, block->index, codec->index,
                                                 2 * AUDIT_COLUMN_COUNT * block->span.count);
}

bool audit_block_read_records(struct audit_codec *codec, const struct audit_block *block,
                              struct tt_str *ret)
{
    *ret = tt_str(codec->records, block->records_size);
    return decompress(codec, block->records, codec->records, block->records_size);
}
