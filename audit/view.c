/* Copies the log's state for readers, so that they read files without holding a lock, and finds the
 * gaps in it. A file can expire after the copy; reading it then fails with TT_ENOTFOUND. */
#include "audit/log_internal.h"

#include "base/intmath.h"

uint64_t audit_start(const struct tt_version *version, enum tt_audit_chain chain)
{
    TT_AUTO_FREE char *key = tt_xasprintf(TT_AUDIT_START_PREFIX "%s", tt_audit_chain_name(chain));
    const struct tt_item *item = tt_version_get(version, tt_str_c(key));
    uint64_t start;
    return item != NULL && tt_str_to_u64(item->value.bytes, &start) ? start : 1;
}

static void copy_chain(struct tt_audit_log *log, uint64_t after_id, struct audit_chain_view *view)
{
    const struct audit_chain *chain = &log->chains[view->chain];
    view->segments = tt_xcalloc(chain->count + 1, sizeof *view->segments);
    for (; view->count < chain->count; view->count++) {
        view->segments[view->count] = chain->segments[view->count];
    }
    tt_buf_init(&view->tail, AUDIT_SEGMENT_SIZE_MAX);
    if (chain->tail.span.last_id > after_id) {
        audit_block_write(log->codec, &chain->tail, &view->tail);
    }
    if (chain->tail.span.count > 0) {
        view->segments[view->count++] =
            (struct audit_segment){chain->tail.span, view->tail.len, .is_open = true};
    }
}

void audit_view_init(struct tt_audit_log *log, uint64_t after_id, struct audit_view *ret_view)
{
    *ret_view = (struct audit_view){.dir = log->config.dir};
    /* The version is taken first, so that the drain includes all of its records. */
    TT_AUTO(tt_version) version = tt_store_version(log->config.store);
    pthread_mutex_lock(&log->lock);
    TT_IGNORE(audit_drain(log, NULL)); /* records that cannot be written appear as a gap */
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        struct audit_chain_view *chain = &ret_view->chains[id];
        chain->chain = id;
        chain->head = tt_version_audit_head(version, id);
        chain->start = audit_start(version, id);
        ret_view->last_id += chain->head.count;
        copy_chain(log, after_id, chain);
    }
    pthread_mutex_unlock(&log->lock);
}

void audit_view_fini(struct audit_view *view)
{
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        tt_free(view->chains[i].segments);
        tt_buf_fini(&view->chains[i].tail);
    }
}

int audit_view_read(const struct audit_view *view, const struct audit_chain_view *chain, size_t i,
                    struct tt_buf *buf, struct tt_err *err)
{
    const struct audit_segment *segment = &chain->segments[i];
    if (i + 1 == chain->count && chain->tail.len > 0) {
        tt_buf_reset(buf);
        tt_buf_str(buf, tt_buf_view(&chain->tail));
        return TT_OK;
    }
    TT_AUTO_FREE char *path = audit_path(view->dir, chain->chain, segment->span.first);
    return audit_read(path, segment->is_open ? segment->size : AUDIT_SEGMENT_SIZE_MAX, buf, err);
}

size_t audit_view_gaps(const struct audit_view *view, struct tt_audit_gap *ret_gaps,
                       size_t capacity, uint64_t *ret_missing_count)
{
    size_t count = 0;
    *ret_missing_count = 0;
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        const struct audit_chain_view *chain = &view->chains[id];
        struct tt_audit_head end = chain->head;
        for (size_t i = chain->count + 1; i-- > 0;) {
            const struct audit_span *previous = i > 0 ? &chain->segments[i - 1].span : NULL;
            uint64_t first = tt_u64_max(chain->start, previous ? audit_span_end(previous) : 1);
            *ret_missing_count += first <= end.count ? end.count - first + 1 : 0;
            if (first <= end.count && count < capacity) {
                ret_gaps[count++] = (struct tt_audit_gap){id, first, end};
            }
            if (previous != NULL && previous->first <= end.count) {
                end.count = previous->first - 1;
                memcpy(end.hash, previous->before, sizeof end.hash);
            }
        }
    }
    return count;
}

size_t tt_audit_log_gaps(struct tt_audit_log *log, struct tt_audit_gap *ret_gaps, size_t capacity)
{
    struct audit_view view;
    uint64_t missing_count;
    audit_view_init(log, UINT64_MAX, &view);
    size_t count = audit_view_gaps(&view, ret_gaps, capacity, &missing_count);
    audit_view_fini(&view);
    return count;
}

void tt_audit_log_stats(struct tt_audit_log *log, struct tt_audit_stats *ret_stats)
{
    struct audit_view view;
    audit_view_init(log, UINT64_MAX, &view);
    *ret_stats = (struct tt_audit_stats){.missing_count = 0};
    (void)audit_view_gaps(&view, NULL, 0, &ret_stats->missing_count);
    for (size_t id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        for (size_t i = 0; i < view.chains[id].count; i++) {
            ret_stats->size[id] += view.chains[id].segments[i].size;
        }
    }
    audit_view_fini(&view);
}
