/* Fills gaps from another server's segments, newest records first.
 * The hash at the end of a gap is known from the replicated state or from the following segment, so
 * every import is authenticated before it is stored, and its start is the end of the remaining gap.
 * The records are encoded again, because the source's index and spans are not hashed. */
#include "audit/log.h"

#include <inttypes.h>

#include "audit/log_internal.h"
#include "base/file.h"

struct importer {
    const struct tt_audit_gap *gap;
    struct audit_codec *reader, *writer;
    struct tt_audit_head head; /* after the last record read */
    struct audit_builder builder;
    struct audit_span span; /* of `out` */
    struct tt_buf out;
};

static void write_block(struct importer *im)
{
    if (im->builder.span.count > 0) {
        audit_block_write(im->writer, &im->builder, &im->out);
        audit_span_join(&im->span, &im->builder.span);
        audit_builder_reset(&im->builder);
    }
}

static bool read_block(struct importer *im, const struct audit_block *block)
{
    struct tt_str rest, record;
    struct tt_audit_record decoded;
    if (!audit_block_read_records(im->reader, block, &rest)) {
        return false;
    }
    while (im->head.count < im->gap->end.count && audit_record_next(&rest, &record)) {
        if (im->head.count + 1 >= im->gap->first &&
            !(tt_audit_record_decode(record, &decoded) &&
              audit_builder_add(&im->builder, &im->head, record))) {
            return false;
        }
        tt_audit_head_advance(&im->head, record);
        if (audit_builder_is_full(&im->builder)) {
            write_block(im);
        }
    }
    return true;
}

/* Encodes the gap's records in `segment` into im->out. Returns whether they are authentic. */
static bool convert(struct importer *im, struct tt_str segment)
{
    struct audit_block block;
    bool is_first = true;
    while (audit_block_next(&segment, &block) && block.records_size > 0 &&
           block.span.first <= im->gap->end.count) {
        if (audit_span_end(&block.span) <= im->gap->first) {
            continue;
        }
        if (is_first) {
            im->head.count = block.span.first - 1;
            memcpy(im->head.hash, block.span.before, sizeof im->head.hash);
            is_first = false;
        }
        if (!read_block(im, &block)) {
            return false;
        }
    }
    write_block(im);
    audit_footer_write(&im->out, &im->span);
    return im->span.count > 0 && tt_buf_ok(&im->out) &&
           memcmp(&im->head, &im->gap->end, sizeof im->head) == 0;
}

static int store_segment(struct tt_audit_log *log, const struct importer *im, struct tt_err *err)
{
    enum tt_audit_chain id = im->gap->chain;
    struct audit_chain *chain = &log->chains[id];
    TT_AUTO_FREE char *path = audit_path(log->config.dir, id, im->span.first);
    pthread_mutex_lock(&log->lock);
    /* The gap may consist of records that could not be written, and an open segment must be
     * last. */
    int r = audit_drain(log, err);
    if (r == TT_OK) {
        r = audit_flush(log, id, err);
    }
    bool is_needed = r == TT_OK, is_last = true;
    for (size_t i = 0; i < chain->count; i++) {
        const struct audit_span *span = &chain->segments[i].span;
        is_last = span->first < im->span.first;
        is_needed = is_needed && (audit_span_end(span) <= im->span.first ||
                                  span->first >= audit_span_end(&im->span));
    }
    if (is_needed && is_last) {
        r = audit_seal(log, id, err);
    }
    if (is_needed && r == TT_OK) {
        r = tt_file_write_atomic(path, tt_buf_view(&im->out), 0600, err);
    }
    if (is_needed && r == TT_OK) {
        audit_chain_insert(chain, &(const struct audit_segment){im->span, .size = im->out.len});
    }
    pthread_mutex_unlock(&log->lock);
    return r;
}

/* Imports from `segment`, and shortens `gap` by what it stored. */
static int import(struct tt_audit_log *log, struct tt_audit_gap *gap, struct tt_str segment,
                  struct tt_err *err)
{
    struct importer im = {.gap = gap, .reader = audit_codec_new(), .writer = audit_codec_new()};
    audit_builder_init(&im.builder);
    tt_buf_init(&im.out, AUDIT_SEGMENT_SIZE_MAX);
    int r = convert(&im, segment)
                ? store_segment(log, &im, err)
                : TT_FAIL(err, TT_ECORRUPT,
                          "the segment does not hash to record %" PRIu64 " of the %s chain",
                          gap->end.count, tt_audit_chain_name(gap->chain));
    if (r == TT_OK) {
        gap->end.count = im.span.first - 1;
        memcpy(gap->end.hash, im.span.before, sizeof gap->end.hash);
    }
    tt_buf_fini(&im.out);
    tt_buf_fini(&im.builder.records);
    audit_codec_free(im.reader);
    audit_codec_free(im.writer);
    return r;
}

int tt_audit_log_import(struct tt_audit_log *log, const struct tt_audit_gap *gap,
                        struct tt_str segment, struct tt_err *err)
{
    struct tt_audit_gap rest = *gap;
    return import(log, &rest, segment, err);
}

int tt_audit_log_import_dir(struct tt_audit_log *log, const struct tt_audit_gap *gap,
                            const char *dir, struct tt_err *err)
{
    struct tt_audit_gap rest = *gap;
    TT_AUTO_FREE uint64_t *firsts = NULL;
    TT_AUTO_BUF struct tt_buf segment;
    tt_buf_init(&segment, AUDIT_SEGMENT_SIZE_MAX);
    size_t count = 0;
    int r = audit_list(dir, gap->chain, &firsts, &count, err);
    while (r == TT_OK && count-- > 0 && rest.first <= rest.end.count) {
        if (firsts[count] <= rest.end.count) {
            TT_AUTO_FREE char *path = audit_path(dir, gap->chain, firsts[count]);
            r = audit_read(path, AUDIT_SEGMENT_SIZE_MAX, &segment, err);
            if (r == TT_OK && (r = import(log, &rest, tt_buf_view(&segment), err)) != TT_OK) {
                return TT_WRAP(err, r, "%s", path);
            }
        }
    }
    return r != TT_OK || rest.first > rest.end.count
               ? r
               : TT_FAIL(err, TT_ENOTFOUND, "%s lacks record %" PRIu64 " of the %s chain", dir,
                         rest.end.count, tt_audit_chain_name(gap->chain));
}

int tt_audit_log_export(struct tt_audit_log *log, enum tt_audit_chain chain, uint64_t position,
                        struct tt_buf *ret_buf, struct tt_err *err)
{
    struct audit_view view;
    tt_buf_init(ret_buf, AUDIT_SEGMENT_SIZE_MAX);
    audit_view_init(log, 0, &view);
    const struct audit_chain_view *held = &view.chains[chain];
    size_t i = 0;
    while (i < held->count && audit_span_end(&held->segments[i].span) <= position) {
        i++;
    }
    int r = i < held->count && held->segments[i].span.first <= position
                ? audit_view_read(&view, held, i, ret_buf, err)
                : TT_FAIL(err, TT_ENOTFOUND, "this server lacks record %" PRIu64 " of the %s chain",
                          position, tt_audit_chain_name(chain));
    audit_view_fini(&view);
    return r;
}
