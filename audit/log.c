/* Writes records to segments.
 *   the store's writer → `pending` → (the log's thread, or a reader) → a chain's tail → a block
 * After a restart the store derives the records since its snapshot again, and those that are on
 * disk are skipped. After a snapshot install it continues at a later position, which leaves a gap.
 * Failure modes: after a failed write the records stay in memory. Once they exceed
 * PENDING_SIZE_MAX, the store's writer waits for the disk, and stops the server if that fails. */
#include "audit/log.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "audit/log_internal.h"
#include "base/file.h"
#include "base/intmath.h"

enum {
    PENDING_SIZE_WAKE = 128 << 10,
    PENDING_SIZE_KEEP = 512 << 10, /* a larger buffer is freed after a burst */
    PENDING_SIZE_MAX = 32 << 20,
    SEGMENT_MS = 24 * 3600 * 1000, /* whole segments expire, so none may span much time */
    SEGMENTS_MIN = 64              /* in a full log */
};

/* Precedes each record in `pending`. */
struct pending_record {
    struct tt_audit_head before;
    uint32_t size;
    enum tt_audit_chain chain;
};

static int write_at_end(struct tt_audit_log *log, struct audit_chain *chain, uint64_t offset,
                        struct tt_err *err)
{
    ssize_t written = pwrite(chain->fd, log->out.ptr, log->out.len, (off_t)offset);
    if (written == (ssize_t)log->out.len) {
        return TT_OK;
    }
    int r = TT_FAIL_ERRNO(err, written < 0 ? errno : ENOSPC, "write to %s", log->config.dir);
    TT_IGNORE(ftruncate(chain->fd, (off_t)offset)); /* the retry overwrites a remainder */
    return r;
}

/* Waits for the disk. A failure is fatal, because a second fsync may succeed without the data. */
static int sync_segment(struct tt_audit_log *log, const struct audit_chain *chain,
                        struct tt_err *err)
{
    if (chain->fd < 0 || fsync(chain->fd) == 0) {
        return TT_OK;
    }
    struct tt_err cause;
    tt_err_init(&cause);
    int r = TT_FAIL_ERRNO(&cause, errno, "sync a segment in %s", log->config.dir);
    log->config.fatal(log->config.ctx, &cause);
    return TT_FAIL(err, r, "sync a segment in %s", log->config.dir);
}

static int close_segment(struct tt_audit_log *log, struct audit_chain *chain, struct tt_err *err)
{
    if (chain->fd < 0) {
        return TT_OK;
    }
    struct audit_segment *segment = &chain->segments[chain->count - 1];
    int r = sync_segment(log, chain, err); /* first, because a footer implies complete blocks */
    if (r != TT_OK) {
        return r;
    }
    tt_buf_reset(&log->out);
    audit_footer_write(&log->out, &segment->span);
    r = write_at_end(log, chain, segment->size, err);
    if (r == TT_OK) {
        r = sync_segment(log, chain, err);
    }
    if (r == TT_OK) {
        (void)close(chain->fd); /* synced */
        chain->fd = -1;
        segment->size += log->out.len;
        segment->is_open = false;
    }
    return r;
}

static int start_segment(struct tt_audit_log *log, enum tt_audit_chain id, struct tt_err *err)
{
    struct audit_chain *chain = &log->chains[id];
    TT_AUTO_FREE char *path = audit_path(log->config.dir, id, chain->tail.span.first);
    chain->fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (chain->fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s", path);
    }
    int r = write_at_end(log, chain, 0, err);
    if (r != TT_OK) {
        (void)close(chain->fd);
        (void)unlink(path); /* the retry truncates it otherwise */
        chain->fd = -1;
        return r;
    }
    const struct audit_segment segment = {chain->tail.span, log->out.len, .is_open = true};
    audit_chain_insert(chain, &segment);
    return TT_OK;
}

int audit_flush(struct tt_audit_log *log, enum tt_audit_chain id, struct tt_err *err)
{
    struct audit_chain *chain = &log->chains[id];
    if (chain->tail.span.count == 0) {
        return TT_OK;
    }
    struct audit_segment *segment = chain->fd >= 0 ? &chain->segments[chain->count - 1] : NULL;
    uint64_t size_max = tt_u64_min(AUDIT_SEGMENT_SIZE, log->config.size_max / SEGMENTS_MIN);
    bool is_full =
        segment != NULL && (segment->size >= size_max ||
                            chain->tail.span.last_ms - segment->span.first_ms > SEGMENT_MS);
    int r = is_full ? close_segment(log, chain, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    tt_buf_reset(&log->out);
    audit_block_write(log->codec, &chain->tail, &log->out);
    if (segment == NULL || is_full) {
        r = start_segment(log, id, err);
    } else if ((r = write_at_end(log, chain, segment->size, err)) == TT_OK) {
        audit_span_join(&segment->span, &chain->tail.span);
        segment->size += log->out.len;
    }
    if (r == TT_OK) {
        audit_builder_reset(&chain->tail);
    }
    return r;
}

int audit_seal(struct tt_audit_log *log, enum tt_audit_chain id, struct tt_err *err)
{
    int r = audit_flush(log, id, err);
    return r != TT_OK ? r : close_segment(log, &log->chains[id], err);
}

static int add_record(struct tt_audit_log *log, const struct pending_record *entry,
                      struct tt_str record, struct tt_err *err)
{
    struct audit_chain *chain = &log->chains[entry->chain];
    uint64_t position = entry->before.count + 1;
    uint64_t next = chain->tail.span.count > 0 ? audit_span_end(&chain->tail.span)
                    : chain->count > 0 ? audit_span_end(&chain->segments[chain->count - 1].span)
                                       : 1;
    if (position < next) {
        return TT_OK;
    }
    int r = position > next                       ? audit_seal(log, entry->chain, err)
            : audit_builder_is_full(&chain->tail) ? audit_flush(log, entry->chain, err)
                                                  : TT_OK;
    if (r == TT_OK) {
        bool is_valid = audit_builder_add(&chain->tail, &entry->before, record);
        TT_ASSERT(is_valid); /* the store encoded it */
    }
    return r;
}

static int drain_batch(struct tt_audit_log *log, struct tt_err *err)
{
    while (log->batch_offset < log->batch.len) {
        struct pending_record entry;
        const char *at = log->batch.ptr + log->batch_offset;
        memcpy(&entry, at, sizeof entry);
        int r = add_record(log, &entry, tt_str(at + sizeof entry, entry.size), err);
        if (r != TT_OK) {
            return r;
        }
        log->batch_offset += sizeof entry + entry.size;
    }
    if (log->batch.cap > PENDING_SIZE_KEEP) {
        tt_buf_fini(&log->batch);
        tt_buf_init(&log->batch, 2 * PENDING_SIZE_MAX);
    }
    tt_buf_reset(&log->batch);
    log->batch_offset = 0;
    return TT_OK;
}

int audit_drain(struct tt_audit_log *log, struct tt_err *err)
{
    int r = drain_batch(log, err); /* left by a failed write */
    if (r != TT_OK) {
        return r;
    }
    const struct tt_buf empty = log->batch;
    pthread_mutex_lock(&log->pending_lock);
    log->batch = log->pending;
    log->pending = empty;
    pthread_mutex_unlock(&log->pending_lock);
    return drain_batch(log, err);
}

static void drain_work(struct tt_work *work)
{
    struct tt_audit_log *log = TT_CONTAINER_OF(work, struct tt_audit_log, work);
    pthread_mutex_lock(&log->lock);
    TT_IGNORE(audit_drain(log, NULL)); /* tt_audit_log_maintain retries and reports it */
    pthread_mutex_unlock(&log->lock);
    pthread_mutex_lock(&log->pending_lock);
    log->is_scheduled = false;
    pthread_mutex_unlock(&log->pending_lock);
}

static void drain_or_stop(struct tt_audit_log *log)
{
    struct tt_err err;
    tt_err_init(&err);
    pthread_mutex_lock(&log->lock);
    int r = audit_drain(log, &err);
    pthread_mutex_unlock(&log->lock);
    if (r != TT_OK) {
        (void)TT_WRAP(&err, r, "write the audit log");
        log->config.fatal(log->config.ctx, &err);
    }
}

static void append(struct tt_audit_sink *sink, enum tt_audit_chain chain,
                   const struct tt_audit_head *before, struct tt_str record)
{
    struct tt_audit_log *log = TT_CONTAINER_OF(sink, struct tt_audit_log, sink);
    const struct pending_record entry = {*before, (uint32_t)record.len, chain};
    pthread_mutex_lock(&log->pending_lock);
    tt_buf_append(&log->pending, &entry, sizeof entry);
    tt_buf_str(&log->pending, record);
    size_t size = log->pending.len;
    if (size >= PENDING_SIZE_WAKE && !log->is_scheduled) {
        log->is_scheduled = tt_pool_submit(log->pool, &log->work) == TT_OK;
    }
    pthread_mutex_unlock(&log->pending_lock);
    if (size >= PENDING_SIZE_MAX) {
        drain_or_stop(log);
    }
}

int tt_audit_log_sync(struct tt_audit_log *log, struct tt_err *err)
{
    pthread_mutex_lock(&log->lock);
    int r = audit_drain(log, err);
    for (enum tt_audit_chain id = 0; r == TT_OK && id < TT_AUDIT_CHAIN_COUNT; id++) {
        r = audit_flush(log, id, err);
        if (r == TT_OK) {
            r = sync_segment(log, &log->chains[id], err);
        }
    }
    pthread_mutex_unlock(&log->lock);
    return r != TT_OK ? TT_WRAP(err, r, "write the audit log") : tt_dir_sync(log->config.dir, err);
}

static int load(struct tt_audit_log *log, struct tt_err *err)
{
    int r = tt_dir_create(log->config.dir, 0700, err);
    for (enum tt_audit_chain id = 0; r == TT_OK && id < TT_AUDIT_CHAIN_COUNT; id++) {
        r = audit_chain_load(log->config.dir, id, &log->chains[id], err);
    }
    TT_AUTO_FREE char *parent = tt_xasprintf("%s/..", log->config.dir);
    return r != TT_OK ? r : tt_dir_sync(parent, err);
}

int tt_audit_log_new(const struct tt_audit_config *config, struct tt_audit_log **ret_log,
                     struct tt_err *err)
{
    TT_AUTO(tt_audit_log) log = TT_NEW(struct tt_audit_log);
    log->config = *config;
    log->config.dir = tt_xstrdup(config->dir);
    log->sink.append = append;
    log->pool = tt_pool_new(1, 0, 1);
    log->work.work = drain_work;
    log->codec = audit_codec_new();
    pthread_mutex_init(&log->lock, NULL);
    pthread_mutex_init(&log->pending_lock, NULL);
    tt_buf_init(&log->pending, 2 * PENDING_SIZE_MAX);
    tt_buf_init(&log->batch, 2 * PENDING_SIZE_MAX);
    tt_buf_init(&log->out, AUDIT_SEGMENT_SIZE_MAX);
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        log->chains[i].fd = -1;
        audit_builder_init(&log->chains[i].tail);
    }
    int r = load(log, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "open the audit log");
    }
    tt_store_audit_to(config->store, &log->sink);
    *ret_log = TT_TAKE(log);
    return TT_OK;
}

void tt_audit_log_free(struct tt_audit_log *log)
{
    if (log == NULL) {
        return;
    }
    tt_store_audit_to(log->config.store, NULL);
    tt_pool_free(log->pool);
    /* What cannot be written now is derived again from the Raft log. */
    TT_IGNORE(audit_drain(log, NULL));
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        struct audit_chain *chain = &log->chains[id];
        if (audit_seal(log, id, NULL) != TT_OK && chain->fd >= 0) {
            (void)close(chain->fd);
        }
        tt_buf_fini(&chain->tail.records);
        tt_free(chain->segments);
    }
    tt_buf_fini(&log->pending);
    tt_buf_fini(&log->batch);
    tt_buf_fini(&log->out);
    audit_codec_free(log->codec);
    tt_map_free(log->usage);
    pthread_mutex_destroy(&log->lock);
    pthread_mutex_destroy(&log->pending_lock);
    tt_free((void *)(uintptr_t)log->config.dir);
    tt_free(log);
}
