/* Decides which records expire and which tenants overflow (ADR 0395), and deletes expired segments.
 * The leader plans and commits both decisions as rows, so every member deletes the same records and
 * verification can tell expiry from truncation.
 * The overflow chain gets an eighth of the log's size, and loses its oldest records when that is
 * full. The other chains share the rest, and a tenant overflows while it holds more of that space
 * than is free. That cannot happen below half, so usage is not counted until then. */
#include "audit/log.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "audit/log_internal.h"
#include "base/intmath.h"
#include "base/log.h"
#include "store/usage.h"

enum {
    TAIL_MS = 60000,
    OVERFLOW_DIVISOR = 8,
    TENANTS_MAX = 1 << 18,
    COUNTED_PER_PLAN_MAX = 64, /* segments */
    ROWS_SIZE_MAX = 1 << 20
};

static void charge(struct tt_audit_log *log, struct tt_str tenant, uint64_t size, bool is_refund)
{
    uint64_t *usage = tt_map_get(log->usage, tenant);
    if (usage == NULL && !is_refund) {
        usage = TT_NEW(uint64_t);
        if (tt_map_set(log->usage, tenant, usage, NULL) != TT_OK) {
            tt_free(TT_TAKE(usage));
        }
    }
    if (usage != NULL) {
        *usage = is_refund ? *usage - tt_u64_min(*usage, size) : *usage + size;
        if (*usage == 0) {
            (void)tt_map_remove(log->usage, tenant);
        }
    }
}

/* Charges each block of a segment to its records' tenants, in proportion to their sizes. */
static void count_segment(struct tt_audit_log *log, const char *path, bool is_refund)
{
    TT_AUTO(audit_codec) codec = audit_codec_new();
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, AUDIT_SEGMENT_SIZE_MAX);
    TT_IGNORE(audit_read(path, AUDIT_SEGMENT_SIZE_MAX, &buf, NULL)); /* verification reports it */
    struct tt_str rest = tt_buf_view(&buf), records, bytes;
    struct audit_block block;
    while (audit_block_next(&rest, &block) && audit_block_read_records(codec, &block, &records)) {
        uint64_t stored_size = AUDIT_HEADER_SIZE + block.index.len + block.records.len;
        struct tt_audit_record record;
        while (audit_record_next(&records, &bytes) && tt_audit_record_decode(bytes, &record)) {
            char tenant[TT_AUDIT_TENANT_SIZE];
            charge(log, tt_audit_tenant(&record.event, tenant),
                   1 + stored_size * (bytes.len + 4) / block.records_size, is_refund);
        }
    }
}

/* Removes the chain's oldest segment from the log if it has expired, and returns whether it had. */
static bool take_expired(struct tt_audit_log *log, enum tt_audit_chain id, uint64_t start,
                         struct audit_segment *ret)
{
    struct audit_chain *chain = &log->chains[id];
    pthread_mutex_lock(&log->lock);
    bool has_expired = chain->count > 0 && !chain->segments[0].is_open &&
                       audit_span_end(&chain->segments[0].span) <= start;
    if (has_expired) {
        *ret = chain->segments[0];
        memmove(chain->segments, chain->segments + 1, --chain->count * sizeof *ret);
    }
    pthread_mutex_unlock(&log->lock);
    return has_expired;
}

int tt_audit_log_maintain(struct tt_audit_log *log, uint64_t now_ms, struct tt_err *err)
{
    int r = TT_OK;
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        struct tt_version *version = tt_store_version(log->config.store);
        uint64_t start = audit_start(version, id);
        tt_version_unref(version);
        for (struct audit_segment segment; take_expired(log, id, start, &segment);) {
            TT_AUTO_FREE char *path = audit_path(log->config.dir, id, segment.span.first);
            if (segment.is_counted) {
                count_segment(log, path, true);
            }
            if (unlink(path) != 0 && errno != ENOENT) {
                return TT_FAIL_ERRNO(err, errno, "delete %s", path);
            }
        }
    }
    pthread_mutex_lock(&log->lock);
    r = audit_drain(log, err);
    for (enum tt_audit_chain id = 0; r == TT_OK && id < TT_AUDIT_CHAIN_COUNT; id++) {
        if (log->chains[id].tail.span.first_ms + TAIL_MS <= now_ms) {
            r = audit_flush(log, id, err);
        }
    }
    pthread_mutex_unlock(&log->lock);
    return r;
}

/* Counts segments that are not yet counted. Returns whether the usage is complete. */
static bool count_usage(struct tt_audit_log *log, const struct audit_view *view)
{
    size_t budget = COUNTED_PER_PLAN_MAX;
    if (log->usage == NULL) {
        log->usage = tt_map_new(TENANTS_MAX, tt_free);
    }
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_OVERFLOW; id++) {
        for (size_t i = 0; i < view->chains[id].count; i++) {
            const struct audit_segment *segment = &view->chains[id].segments[i];
            if (segment->is_open || segment->is_counted) {
                continue;
            }
            if (budget-- == 0) {
                return false;
            }
            TT_AUTO_FREE char *path = audit_path(log->config.dir, id, segment->span.first);
            count_segment(log, path, false);
            pthread_mutex_lock(&log->lock);
            log->chains[id].segments[i].is_counted = true; /* only maintenance moves segments */
            pthread_mutex_unlock(&log->lock);
        }
    }
    return true;
}

struct rows {
    struct tt_arena *arena;
    struct tt_txn_op ops[TT_TXN_OPS_MAX];
    size_t count;
};

/* Adds a put of the number `value`, or a delete if it is 0. A later plan covers what does not
 * fit. */
static void add_row(struct rows *rows, const char *prefix, struct tt_str name, uint64_t value)
{
    struct tt_str head = tt_str_c(prefix);
    char *key = tt_arena_alloc(rows->arena, head.len + name.len);
    const char *text = tt_arena_printf(rows->arena, "%" PRIu64, value);
    if (key != NULL && text != NULL && rows->count < TT_TXN_OPS_MAX) {
        memcpy(key, head.ptr, head.len);
        memcpy(key + head.len, name.ptr, name.len);
        rows->ops[rows->count++] =
            (struct tt_txn_op){.kind = value != 0 ? TT_OP_PUT : TT_OP_DELETE,
                               .key = tt_str(key, head.len + name.len),
                               .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(text)}};
    }
}

static void add_starts(struct rows *rows, const uint64_t starts[TT_AUDIT_CHAIN_COUNT])
{
    for (enum tt_audit_chain id = 0; id < TT_AUDIT_CHAIN_COUNT; id++) {
        if (starts[id] != 0) {
            add_row(rows, TT_AUDIT_START_PREFIX, tt_str_c(tt_audit_chain_name(id)), starts[id]);
        }
    }
}

static struct tt_bytes *encode_rows(const struct rows *rows)
{
    /* An essential transaction is accepted when the disk is nearly full, which this one
     * remedies. */
    const struct tt_txn txn = {
        .ops = rows->ops, .op_count = rows->count, .verb = TT_STR(TT_TXN_VERB_ESSENTIAL)};
    struct tt_bytes *command = NULL;
    return rows->count > 0 && tt_txn_encode(&txn, &command, NULL) == TT_OK ? command : NULL;
}

struct tt_bytes *tt_audit_start_command(const uint64_t starts[TT_AUDIT_CHAIN_COUNT])
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, ROWS_SIZE_MAX);
    struct rows rows = {.arena = arena};
    add_starts(&rows, starts);
    return encode_rows(&rows);
}

static uint64_t size_of(const struct audit_chain_view *chain)
{
    uint64_t size = 0;
    for (size_t i = 0; i < chain->count; i++) {
        const struct audit_segment *segment = &chain->segments[i];
        size += audit_span_end(&segment->span) > chain->start ? segment->size : 0;
    }
    return size;
}

/* Returns the start that drops the segments that end before `before_ms`, and the oldest ones above
 * `size_max`. Returns 0 if there are none. */
static uint64_t next_start(const struct audit_chain_view *chain, uint64_t before_ms,
                           uint64_t size_max)
{
    uint64_t size = size_of(chain), start = 0;
    for (size_t i = 0; i < chain->count && !chain->segments[i].is_open; i++) {
        const struct audit_segment *segment = &chain->segments[i];
        uint64_t end = audit_span_end(&segment->span);
        if (end <= chain->start) {
            continue;
        }
        if ((segment->span.last_ms >= before_ms && size <= size_max) ||
            end > chain->head.count + 1) {
            break;
        }
        start = end;
        size -= segment->size;
    }
    return start;
}

/* Adds the rows of tenants that now exceed their share, and deletes those of the tenants that are
 * well within it again. */
static void add_overflows(struct tt_audit_log *log, uint64_t free_size, struct rows *rows)
{
    TT_AUTO(tt_version) version = tt_store_version(log->config.store);
    struct tt_str tenant;
    void *usage;
    for (size_t at = 0; log->usage != NULL && tt_map_next(log->usage, &at, &tenant, &usage);) {
        if (*(const uint64_t *)usage <= free_size) {
            continue;
        }
        TT_AUTO_FREE char *key = tt_xasprintf(TT_AUDIT_OVERFLOW_PREFIX "%.*s", TT_STR_ARG(tenant));
        if (tt_version_get(version, tt_str_c(key)) == NULL) {
            TT_LOG(TT_LOG_WARN, "audit",
                   "a tenant exceeds its share of the audit log, so its new records may be deleted "
                   "early; raise --audit-max-size or stop the tenant",
                   TT_F_STR("tenant", tenant));
            add_row(rows, TT_AUDIT_OVERFLOW_PREFIX, tenant, *(const uint64_t *)usage);
        }
    }
    const struct tt_str prefix = TT_STR(TT_AUDIT_OVERFLOW_PREFIX);
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, prefix, TT_STR_NONE, 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    for (const struct tt_item *item;
         (item = tt_scan_next(scan)) != NULL && tt_str_starts(item->key, prefix);) {
        tenant = tt_str_skip(item->key, prefix.len);
        usage = log->usage != NULL ? tt_map_get(log->usage, tenant) : NULL;
        if (usage == NULL || *(const uint64_t *)usage < free_size / 4 * 3) {
            add_row(rows, TT_AUDIT_OVERFLOW_PREFIX, tenant, 0);
        }
    }
}

struct tt_bytes *tt_audit_log_plan(struct tt_audit_log *log, uint64_t now_ms)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, ROWS_SIZE_MAX);
    struct rows rows = {.arena = arena};
    struct audit_view view;
    audit_view_init(log, UINT64_MAX, &view);
    uint64_t overflow_max = log->config.size_max / OVERFLOW_DIVISOR;
    uint64_t shared_max = log->config.size_max - overflow_max;
    uint64_t users_size = size_of(&view.chains[TT_AUDIT_USERS]);
    uint64_t shared_size = users_size + size_of(&view.chains[TT_AUDIT_SYSTEM]);
    /* The last resort against very many tenants. Records of users only ever expire by age. */
    uint64_t system_max = shared_max - tt_u64_min(shared_max, users_size);
    const uint64_t sizes_max[TT_AUDIT_CHAIN_COUNT] = {UINT64_MAX, system_max, overflow_max};
    uint64_t starts[TT_AUDIT_CHAIN_COUNT], missing_count;
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        uint64_t before_ms = now_ms - tt_u64_min(now_ms, log->config.retention_ms[i]);
        starts[i] = next_start(&view.chains[i], before_ms, sizes_max[i]);
    }
    add_starts(&rows, starts);
    (void)audit_view_gaps(&view, NULL, 0, &missing_count);
    bool is_small = shared_size <= shared_max / 2 && log->usage == NULL;
    /* A new leader with a small, partial copy must not release a tenant. */
    if (is_small ? missing_count == 0 : count_usage(log, &view)) {
        add_overflows(log, shared_max - tt_u64_min(shared_max, shared_size), &rows);
    }
    audit_view_fini(&view);
    return encode_rows(&rows);
}
