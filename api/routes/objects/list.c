/* Handles GET of a collection: a range scan of one version, written in chunks.
 *
 * Happy path: a short list fits in the first chunk (CHUNK_ITEMS objects). A longer one is streamed
 * at the client's pace, so that a million objects are never held in memory; the scan pins its
 * version meanwhile. A page is limited by size as well as by the client's count, so that it fits
 * size-limited transports such as a site's link (site_link.c). metadata comes last in lists,
 * because the continue token is known only then, and first in tables, whose pages are bounded.
 *
 * With newestFirst=true, objects are ordered by creation (newest.h) and always paginated. The next
 * page holds older objects regardless of later writes, so its token never expires.
 *
 * With a selector, the scan reads only the candidates of an index (list_index.h), if there is one.
 *
 * The size of an object does not bound the time to match it or to apply new defaults, so each step
 * also measures its CPU time. A slow step yields, or ends its page if the response is buffered.
 *
 * The scan pauses at an object that needs its conversion webhook, and converts a batch from there.
 *
 * Failure: an expired continue token gets a 410 with a token that continues from the same key at
 * the current revision. A tenant's slow stream is aborted once its scan has expired
 * (store/scan.h), which bounds what the pinned versions retain together. Neither applies while the
 * watch cache has the collection's changes (ADR 0622). */
#include "api/routes/features.h"
#include "api/routes/objects/list_index.h"
#include "api/routes/objects/list_revision.h"
#include "api/routes/objects/list_token.h"
#include "api/routes/objects/newest.h"
#include "api/serve/convert.h"
#include "api/serve/encoding/encoding.h"
#include "api/serve/selection.h"
#include "api/serve/worker.h"
#include "api/watch/undecryptable.h"
#include "lib/http/retained.h"
#include "model/crd/conversion.h"
#include "model/render/table.h"
#include "store/cache/watch_cache.h"
#include "store/scan.h"

enum {
    CHUNK_ITEMS = 64,
    CONVERT_ITEMS = 32,       /* objects per batch of conversions */
    CONVERT_SIZE = 256 << 10, /* a batch also ends when its requests reach this size */
    CHUNK_SIZE = 64 << 10,
    STEP_SIZE = 1 << 20,   /* a stream yields the thread after it has read this many bytes */
    SLOW_MS = 5000,        /* a shorter list survives compaction, which any tenant can cause */
    TABLE_PAGE_MAX = 5000, /* rows per page; buffered until the head is written */
    PAGE_BYTES_MAX = 48 << 20,
    PAGE_SIZE_FULL = 896 << 10, /* below 2 MiB even with one more maximal object */
    STEP_CPU_MS = 100,
    BUFFERED_CPU_MS_MAX = 4000, /* of a list that can neither yield nor end early */
    MEASURE_SIZE = 64 << 10,    /* read between two readings of the CPU clock, a system call */
    ITEM_SIZE_MIN = 1 << 10,    /* the least that an object counts toward MEASURE_SIZE */
};
#define BY_AGE "/newest" /* placeholder key in newestFirst tokens; not a valid key */

/* The feature's state in one worker. */
struct lister {
    struct tt_api_worker *worker; /* borrowed */
    struct api_indexes *indexes;  /* owned */
    struct tt_list streams;       /* struct list_op of the tenants' lists that are being streamed */
};

/* The work since the list last got the thread. */
struct list_step {
    size_t unmeasured_size; /* since the last reading of the CPU clock */
    uint64_t began_ns;      /* the first reading of that clock; 0: none */
    uint64_t cpu_ms;        /* spent since then */
};

struct list_op {
    struct api_request *rq;        /* borrowed */
    struct tt_list link;           /* in lister->streams, or unlinked */
    struct api_range whole;        /* range of the whole collection */
    struct tt_str from, to;        /* remaining range; in the arena */
    uint64_t at_revision;          /* of the scan; 0 for the version's own */
    uint64_t revision;             /* reported to the client */
    uint64_t limit;                /* 0 if unlimited */
    uint64_t sent;                 /* objects written so far */
    size_t sent_size;              /* their bytes */
    size_t read_size;              /* bytes of the objects read since the stream last yielded */
    struct list_step step;         /* reset whenever the list continues */
    uint64_t expected;             /* remaining count from the token; 0 if unknown */
    uint64_t remaining;            /* objects after this page; 0 if not reported */
    uint64_t slow_ms;              /* monotonic; when the stream becomes slow */
    struct tt_str token;           /* of the next page; "" at the end */
    enum tt_table_include include; /* for tables */
    struct tt_scan *scan;          /* owned; pins its version; NULL when not scanning */
    struct tt_version *version;    /* borrowed from the scan */
    struct api_newest *newest;     /* owned; newestFirst order; NULL for key order */
    struct api_candidates *found;  /* owned; NULL: the scan reads every object */
    const struct tt_item *pending; /* borrowed from the scan; waits for its conversion */
    uint64_t until;                /* newestFirst: highest create revision; 0 for any */
    struct tt_buf chunk;           /* encoded but not yet accepted by the stream */
    bool begun;                    /* the head has been encoded */
    bool ended;                    /* the tail has been encoded */
};

static void list_cleanup(struct api_request *rq)
{
    struct list_op *op = rq->op;
    tt_list_remove(&op->link);
    api_newest_free(op->newest);
    op->newest = NULL;
    api_candidates_free(TT_TAKE(op->found));
    tt_scan_free(op->scan);
    op->scan = NULL;
    tt_buf_fini(&op->chunk);
}

/* Turns fieldSelector=metadata.name=X within one namespace into a single-key range. */
static int narrow_to_name(struct api_request *rq, struct list_op *op, struct tt_err *err)
{
    struct tt_str name = api_selectors_exact(rq, "metadata.name");
    if (name.len == 0 || (rq->kind->namespaced && rq->path.ns.len == 0)) {
        return TT_OK;
    }
    struct tt_str key;
    int r = api_object_key(rq, name, &key, err);
    if (r) {
        return r;
    }
    char *end = tt_arena_alloc(rq->arena, key.len + 1);
    if (!end) {
        return api_no_memory(err);
    }
    memcpy(end, key.ptr, key.len);
    end[key.len] = '\0';
    op->from = key;
    op->to = tt_str(end, key.len + 1);
    return TT_OK;
}

/* ---- writing ---- */

static int write_item(struct api_request *rq, struct list_op *op, const struct tt_item *item,
                      const struct api_view *view, struct tt_err *err)
{
    struct tt_table_row row = {
        .splice = view->splice, .revision = item->mod_revision, .first = op->sent == 0};
    row.stored =
        tt_object_text(rq->kind, rq->worker->scratch, view->text, row.revision, &row.splice);
    if (row.stored.len == 0) {
        return api_no_memory(err);
    }
    if (rq->format == API_FORMAT_TABLE) {
        struct tt_table_style style = {rq->kind, op->include,
                                       tt_clock_wall_ms(rq->worker->api->config.clock)};
        return tt_table_row(&op->chunk, rq->worker->scratch, &style, &row, err);
    }
    if (!row.first) {
        tt_buf_char(&op->chunk, ',');
    }
    if (rq->format == API_FORMAT_METADATA) {
        return tt_object_write_metadata(&op->chunk, rq->worker->scratch, &row, err);
    }
    tt_object_write_spliced(&op->chunk, row.stored, row.splice, row.revision);
    return TT_OK;
}

/* Returns the number of objects from `next` on, or 0 if it is unknown. */
static uint64_t count_remaining(struct api_request *rq, const struct list_op *op,
                                struct tt_str next)
{
    if (!api_selectors_all(rq) || op->newest != NULL) {
        return 0;
    }
    if (op->at_revision == 0) {
        return tt_version_count_range(op->version, next, op->to);
    }
    return op->expected > op->sent ? op->expected - op->sent : 0;
}

/* Ends a full page and builds the continue token, which starts at `next`. */
static int end_page(struct api_request *rq, struct list_op *op, const struct tt_item *next,
                    struct tt_err *err)
{
    op->remaining = count_remaining(rq, op, next->key);
    struct api_list_token token = {op->revision, op->remaining, next->key};
    if (op->newest != NULL) {
        const char *key = tt_arena_printf(rq->arena, "%.*s" BY_AGE, TT_STR_ARG(op->whole.from));
        token = (struct api_list_token){next->create_revision, 0, tt_str_c(key != NULL ? key : "")};
        if (key == NULL) {
            return api_no_memory(err);
        }
    }
    return api_list_token_encode(rq->arena, &token, op->whole.from, &op->token, err);
}

static bool is_full(const struct list_op *op)
{
    return op->limit > 0 && (op->sent == op->limit || op->sent_size >= PAGE_SIZE_FULL);
}

/* Adds an object to the step. Most lists end before the clock is read. */
static void measure(struct list_step *step, const struct tt_kind *kind, const struct tt_item *item)
{
    size_t size = item->value.bytes.len > ITEM_SIZE_MIN ? item->value.bytes.len : ITEM_SIZE_MIN;
    step->unmeasured_size +=
        tt_object_may_lack_defaults(kind, item->mod_revision) ? MEASURE_SIZE : size;
    if (step->unmeasured_size >= MEASURE_SIZE) {
        uint64_t now_ns = tt_clock_thread_ns();
        step->began_ns = step->began_ns > 0 ? step->began_ns : now_ns;
        step->cpu_ms = (now_ns - step->began_ns) / 1000000;
        step->unmeasured_size = 0;
    }
}

static bool is_slow(const struct list_op *op)
{
    return op->step.cpu_ms >= STEP_CPU_MS;
}

/* Lists an undecryptable object as a placeholder, whatever its unknown labels are. A list
 * by name fails with `code` as a get does, because its client wants the data. */
static int read_undecryptable(struct api_request *rq, const struct tt_item *item, int code,
                              struct api_view *ret_view, struct tt_err *err)
{
    ret_view->text = tt_item_placeholder(item, rq->worker->api->config.sealer, rq->worker->scratch,
                                         &ret_view->splice);
    if (ret_view->text.len == 0) {
        return code;
    }
    if (api_selectors_exact(rq, "metadata.name").len > 0 && rq->path.ns.len > 0) {
        return code;
    }
    tt_err_init(err);
    return TT_OK;
}

/* Adds the name of an object that failed to convert to the error, and returns `code` (ADR 0848).
 * A client that lists by name may lack the permission to see other names. */
static int name_unconverted(const struct api_request *rq, const struct tt_item *item, int code,
                            struct tt_err *err)
{
    struct tt_object_ref ref;
    if (code == TT_EPENDING || api_selectors_exact(rq, "metadata.name").len > 0 ||
        !tt_key_parse(item->key, &ref)) {
        return code;
    }
    return TT_WRAP(err, code, "convert %.*s%s%.*s", TT_STR_ARG(ref.ns), ref.ns.len > 0 ? "/" : "",
                   TT_STR_ARG(ref.name));
}

/* Sets the text and splice of *ret_view. The text is "" if the selectors exclude the object. */
static int read_item(struct api_request *rq, const struct tt_item *item, struct api_view *ret_view,
                     struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    struct tt_str stored;
    if (tt_field_selector_excludes_key(rq->fields, item->key)) {
        ret_view->text = TT_STR("");
        return TT_OK;
    }
    tt_arena_reset(scratch);
    int r = tt_item_text(item, rq->worker->api->config.sealer, scratch, &stored, err);
    if (r) {
        return read_undecryptable(rq, item, r, ret_view, err);
    }
    struct tt_str text = stored;
    r = api_convert(rq, rq->kind, TT_CONVERT_CACHED, scratch, &text, err);
    if (r != TT_OK) {
        return name_unconverted(rq, item, r, err);
    }
    ret_view->splice = text.ptr == stored.ptr ? item->value.splice : (uint32_t)rq->kind->head.len;
    ret_view->text = api_selectors_match_text(rq, text) ? text : TT_STR("");
    return TT_OK;
}

static const struct tt_item *next_item(struct list_op *op)
{
    if (op->pending != NULL) {
        return TT_TAKE(op->pending);
    }
    if (op->found != NULL) {
        return api_candidates_next(op->found, op->scan);
    }
    return op->newest != NULL ? api_newest_next(op->newest) : tt_scan_next(op->scan);
}

/* Reports whether the response must be complete before any of it is sent. */
static bool is_buffered(const struct api_request *rq, const struct list_op *op)
{
    return (rq->format == API_FORMAT_TABLE && op->limit > 0) || rq->dialect || rq->is_yaml;
}

/* Reports whether a chunk of `count` objects can take another. The first chunk is not limited by
 * the bytes that it reads, so that a list with few matches is not streamed. */
static bool has_room(const struct list_op *op, unsigned count)
{
    return count < CHUNK_ITEMS && op->chunk.len < CHUNK_SIZE && !is_slow(op) &&
           (op->read_size < STEP_SIZE || tt_sm_state(&op->rq->sm) != API_STREAMING);
}

/* Reports whether a buffered page has used its time. A dialect may stop at an empty page. */
static bool is_overdue(const struct api_request *rq, const struct list_op *op)
{
    return is_slow(op) && op->limit > 0 && is_buffered(rq, op) && rq->dialect == NULL;
}

/* Reports whether the page ends before the next object is matched, even if it is empty. The token
 * then names that object, which a client that may list only one name or node must not learn. */
static bool ends_early(const struct api_request *rq, const struct list_op *op)
{
    return (op->newest != NULL && api_newest_is_over_limit(op->newest)) ||
           (is_overdue(rq, op) && api_selectors_exact(rq, "metadata.name").len == 0 &&
            api_selectors_exact(rq, "spec.nodeName").len == 0);
}

static int fill_chunk(struct api_request *rq, struct list_op *op, bool *ret_end, struct tt_err *err)
{
    bool is_whole = is_buffered(rq, op);
    for (unsigned count = 0; is_whole || has_room(op, count);) {
        const struct tt_item *item = next_item(op);
        if (!item) {
            *ret_end = true;
            return TT_OK;
        }
        if (ends_early(rq, op)) {
            *ret_end = true;
            return end_page(rq, op, item, err);
        }
        if (op->step.cpu_ms >= BUFFERED_CPU_MS_MAX && rq->dialect == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "the list takes too long: request it as plain JSON");
        }
        struct api_view view = {0};
        int r = read_item(rq, item, &view, err);
        if (r) {
            op->pending = r == TT_EPENDING ? item : NULL;
            return r;
        }
        op->read_size += item->value.bytes.len;
        measure(&op->step, rq->kind, item);
        if (view.text.len == 0) {
            continue;
        }
        if (is_full(op) || is_overdue(rq, op)) {
            *ret_end = true;
            return end_page(rq, op, item, err);
        }
        size_t before = op->chunk.len;
        r = write_item(rq, op, item, &view, err);
        if (r) {
            return r;
        }
        op->sent_size += op->chunk.len - before;
        op->sent++;
        count++;
        if (!tt_buf_ok(&op->chunk)) {
            return TT_FAIL(err, TT_ETOOLARGE, "the page is too large: request fewer objects");
        }
    }
    return TT_OK;
}

static void write_head(struct api_request *rq, struct tt_buf *buf)
{
    bool metadata = rq->format == API_FORMAT_METADATA;
    struct tt_str kind = metadata ? TT_STR("PartialObjectMetadataList") : rq->kind->list_kind;
    struct tt_str version = metadata ? TT_STR("meta.k8s.io/v1") : rq->kind->api_version;
    tt_buf_printf(buf, "{\"kind\":\"%.*s\",\"apiVersion\":\"%.*s\",\"items\":[", TT_STR_ARG(kind),
                  TT_STR_ARG(version));
}

static void write_tail(const struct list_op *op, struct tt_buf *buf)
{
    tt_buf_c(buf, "],\"metadata\":{\"resourceVersion\":\"");
    tt_buf_u64(buf, op->revision);
    tt_buf_char(buf, '"');
    if (op->token.len > 0) {
        tt_buf_c(buf, ",\"continue\":\"");
        tt_buf_str(buf, op->token);
        tt_buf_char(buf, '"');
        if (op->remaining > 0) {
            tt_buf_c(buf, ",\"remainingItemCount\":");
            tt_buf_u64(buf, op->remaining);
        }
    }
    tt_buf_c(buf, "}}\n");
}

/* Responds with a table page: the head, which holds the continue token, followed by the rows in
 * `chunk`. */
static int wrap_table(struct api_request *rq, struct list_op *op, struct tt_err *err)
{
    struct tt_table_list_meta meta = {op->revision, op->token, op->remaining, rq->is_beta_table};
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    tt_table_begin(buf, rq->kind, &meta, true);
    tt_buf_str(buf, tt_buf_view(&op->chunk));
    tt_table_end(buf);
    if (!tt_buf_ok(buf)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the page is too large: request fewer objects");
    }
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static void begin_chunk(struct api_request *rq, struct list_op *op)
{
    tt_buf_reset(&op->chunk);
    if (op->begun) {
        return;
    }
    op->begun = true;
    if (rq->format != API_FORMAT_TABLE) {
        write_head(rq, &op->chunk);
    } else if (op->limit == 0) {
        struct tt_table_list_meta meta = {.revision = op->revision, .is_beta = rq->is_beta_table};
        tt_table_begin(&op->chunk, rq->kind, &meta, true);
    }
}

static int next_chunk(struct api_request *rq, struct list_op *op, struct tt_err *err)
{
    if (op->pending == NULL) {
        begin_chunk(rq, op);
    }
    int r = fill_chunk(rq, op, &op->ended, err);
    if (r || !op->ended) {
        return r;
    }
    if (rq->format != API_FORMAT_TABLE) {
        write_tail(op, &op->chunk);
    } else if (op->limit == 0) {
        tt_table_end(&op->chunk);
    }
    return TT_OK;
}

static int resume_list(struct api_request *rq, struct tt_version *version, struct tt_err *err);

/* Opens a scan of the list's revision from the key `from`. */
static int open_scan(const struct list_op *op, struct tt_str from, struct tt_scan **ret_scan,
                     struct tt_err *err)
{
    if (op->revision >= tt_version_compacted(op->version)) {
        return tt_scan_new(op->version, from, op->to, op->at_revision, ret_scan, err);
    }
    const struct tt_cached_range range = {op->whole.from, from, op->to, op->revision, SIZE_MAX};
    return tt_watch_cache_scan(op->version, &range, ret_scan, err);
}

/* Calls the conversion webhook for op->pending and the objects that follow it. */
static int convert_batch(struct api_request *rq, struct list_op *op, struct tt_err *err)
{
    struct tt_scan *scan = NULL;
    int r = open_scan(op, op->pending->key, &scan, err);
    if (r) {
        return r;
    }
    api_convert_restart(rq);
    const struct tt_item *item;
    for (size_t i = 0; r == TT_OK && i < CONVERT_ITEMS && (item = tt_scan_next(scan)); i++) {
        if (tt_field_selector_excludes_key(rq->fields, item->key)) {
            continue;
        }
        struct tt_str text = item->value.bytes;
        tt_arena_reset(rq->worker->scratch);
        tt_err_init(err);
        r = api_convert(rq, rq->kind, TT_CONVERT_CACHED, rq->worker->scratch, &text, err);
        r = r == TT_EPENDING ? TT_OK : r;
        if (rq->reviews->async.reviews.size >= CONVERT_SIZE) {
            break;
        }
    }
    tt_scan_free(scan);
    return r ? r : api_reviews_send(rq, resume_list, err);
}

/* Streams until the client's backlog is full, the step is over or the list is complete. */
static void pump(struct api_request *rq)
{
    struct list_op *op = rq->op;
    struct tt_err err;
    tt_err_init(&err);
    for (;;) {
        if (op->chunk.len > 0 && op->pending == NULL) {
            struct tt_http_part part = {.bytes = tt_buf_view(&op->chunk)};
            int r = tt_http_stream_write(rq->ex, &part, 1);
            if (r == TT_EBUSY) {
                api_reviews_clear(rq); /* the client is not charged for conversions */
                return;                /* on_drain retries this chunk */
            }
            if (r) {
                api_stream_abort(rq);
                return;
            }
        }
        if (op->ended) {
            api_stream_end(rq);
            return;
        }
        if ((op->read_size >= STEP_SIZE || is_slow(op)) && op->pending == NULL) {
            op->read_size = 0;
            tt_buf_reset(&op->chunk);
            api_reviews_clear(rq);
            tt_http_stream_yield(rq->ex);
            return;
        }
        int r = next_chunk(rq, op, &err);
        if (op->pending != NULL && convert_batch(rq, op, &err) == TT_OK) {
            return;
        }
        if (r) {
            api_stream_abort(rq); /* a partial list must not appear complete */
            return;
        }
    }
}

static void on_drain(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    struct api_request *rq = tt_http_user(ex);
    struct list_op *op = rq->op;
    if (tt_sm_state(&rq->sm) == API_STREAMING && op->pending == NULL) {
        op->step = (struct list_step){0};
        pump(rq);
    }
}

static void begin_stream(struct api_request *rq, struct list_op *op)
{
    struct lister *lister = api_state(rq->worker, &api_list_feature);
    if (rq->account != TT_CPU_EXEMPT) {
        op->slow_ms = api_now_ms(rq->worker) + SLOW_MS;
        tt_list_push_back(&lister->streams, &op->link);
    }
    tt_http_retain(rq->ex, tt_scan_size(op->scan) + api_candidates_size(op->found) +
                               api_newest_size(op->newest));
    api_stream_begin(rq, "application/json", on_drain);
    pump(rq);
}

static int first_chunk(struct api_request *rq, struct list_op *op, struct tt_err *err)
{
    int r = next_chunk(rq, op, err);
    if (r) {
        return op->pending != NULL ? convert_batch(rq, op, err) : r;
    }
    if (op->ended && rq->format == API_FORMAT_TABLE && op->limit > 0) {
        return wrap_table(rq, op, err);
    }
    if (op->ended) {
        struct tt_http_part part = {.bytes = tt_buf_view(&op->chunk)};
        struct tt_buf keep = op->chunk; /* ending the request must not free the response */
        op->chunk = (struct tt_buf){0};
        api_respond_parts(rq, 200, &part, 1);
        tt_buf_fini(&keep);
        return TT_OK;
    }
    begin_stream(rq, op);
    return TT_OK;
}

static int resume_list(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct list_op *op = rq->op;
    (void)version; /* the scan pins its own */
    op->step = (struct list_step){0};
    if (tt_sm_state(&rq->sm) != API_STREAMING) {
        return first_chunk(rq, op, err);
    }
    pump(rq);
    return TT_OK;
}

/* ---- start ---- */

static int expired(struct api_request *rq, struct list_op *op, struct tt_err *err)
{
    tt_err_init(err);
    if (rq->query.continue_token.len == 0) {
        return TT_FAIL(err, TT_EEXPIRED, "The resourceVersion for the provided list is too old.");
    }
    struct api_list_token token = {.key = op->from};
    int r = api_list_token_encode(rq->arena, &token, op->whole.from, &rq->expired_token, err);
    if (r) {
        return r;
    }
    return TT_FAIL(err, TT_EEXPIRED,
                   "The provided continue parameter is too old to display a consistent list "
                   "result. You can start a new list without the continue parameter, or use the "
                   "continue token in this response to go on with an inconsistent one.");
}

/* Returns the objects that the selectors can match, or NULL if all must be read. A conversion
 * webhook can change labels, and a list of one name reads one object anyway. */
static struct api_candidates *find_candidates(struct api_request *rq, const struct list_op *op)
{
    if (rq->kind->conversion != NULL || !tt_str_eq(op->to, op->whole.to)) {
        return NULL;
    }
    const struct lister *lister = api_state(rq->worker, &api_list_feature);
    bool is_built_in = rq->kind->schema == NULL;
    struct api_index_query query = {
        .version = op->version,
        .revision = op->at_revision > 0 ? op->at_revision : tt_version_revision(op->version),
        .from = op->whole.from,
        .to = op->whole.to,
        .start = op->from,
        .labels = rq->labels,
        .node = is_built_in ? api_selectors_exact(rq, "spec.nodeName") : TT_STR(""),
        .now_ms = api_now_ms(rq->worker)};
    return api_indexes_find(lister->indexes, &query);
}

static int list_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct list_op *op = rq->op;
    uint64_t current = tt_version_revision(version);
    if (op->at_revision == current) {
        op->at_revision = 0;
    }
    op->revision = op->at_revision > 0 ? op->at_revision : current;
    op->version = version;
    tt_buf_init(&op->chunk, rq->is_yaml ? API_YAML_SOURCE_SIZE_MAX : PAGE_BYTES_MAX);
    rq->cleanup = list_cleanup;
    int r = op->at_revision > 0 && api_revision_is_hidden(rq, version, op->at_revision)
                ? TT_EEXPIRED
                : open_scan(op, op->from, &op->scan, err);
    if (r == TT_EEXPIRED) {
        return expired(rq, op, err);
    }
    if (r == TT_EINVALID) {
        tt_err_init(err);
        return TT_FAIL(err, TT_EBADREQUEST, "the list's revision is in the future");
    }
    if (r) {
        return r;
    }
    if (rq->query.newest_first) {
        uint64_t count = tt_version_count_range(version, op->from, op->to);
        op->newest = api_newest_new(op->scan, count, op->until, rq->fields);
    } else if (!api_selectors_all(rq)) {
        op->found = find_candidates(rq, op);
    }
    return first_chunk(rq, op, err);
}

static int apply_token(struct api_request *rq, struct list_op *op, struct tt_err *err)
{
    if (rq->query.continue_token.len == 0) {
        return TT_OK;
    }
    struct api_list_token token;
    int r = api_list_token_decode(rq->arena, rq->query.continue_token, op->whole.from, &token, err);
    if (r) {
        return r;
    }
    if (rq->query.newest_first) {
        op->until = token.revision;
        return tt_str_eq_c(tt_str_skip(token.key, op->whole.from.len), BY_AGE)
                   ? TT_OK
                   : TT_FAIL(err, TT_EBADREQUEST, "continue key is not valid with newestFirst");
    }
    /* A token from another selector cannot widen the range. */
    if (tt_str_cmp(token.key, op->from) > 0) {
        op->from = token.key;
    }
    op->at_revision = token.revision;
    op->expected = token.remaining;
    /* Any server that has reached the token's revision can continue the list. */
    char *text = tt_arena_printf(rq->arena, "%llu", (unsigned long long)token.revision);
    if (!text) {
        return api_no_memory(err);
    }
    rq->query.revision = token.revision;
    rq->query.resource_version = tt_str_c(token.revision > 0 ? text : "");
    return TT_OK;
}

static int handle_list(struct api_request *rq, struct tt_err *err)
{
    struct list_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (!op) {
        return api_no_memory(err);
    }
    memset(op, 0, sizeof *op);
    tt_list_init(&op->link);
    op->rq = rq;
    rq->op = op;
    op->limit = rq->query.limit;
    if (!tt_table_include_parse(rq->query.include_object, &op->include)) {
        return TT_FAIL(err, TT_EBADREQUEST, "Invalid value: \"%.*s\": unknown includeObject",
                       TT_STR_ARG(rq->query.include_object));
    }
    if (rq->query.newest_first && op->limit == 0) {
        op->limit = API_NEWEST_MAX;
    }
    if (rq->format == API_FORMAT_TABLE && op->limit > TABLE_PAGE_MAX) {
        op->limit = TABLE_PAGE_MAX;
    }
    int r = api_collection_range(rq, &op->whole, err);
    op->from = op->whole.from;
    op->to = op->whole.to;
    if (r == TT_OK) {
        r = api_list_revision(&rq->query, &op->at_revision, err);
    }
    if (r == TT_OK) {
        r = narrow_to_name(rq, op, err);
    }
    if (r == TT_OK) {
        r = apply_token(rq, op, err);
    }
    if (r) {
        return r;
    }
    api_read_version(rq, list_from);
    return TT_OK;
}

static int lister_open(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)err;
    struct lister *lister = TT_NEW(struct lister);
    lister->worker = worker;
    tt_list_init(&lister->streams);
    lister->indexes =
        api_indexes_new(worker->api->config.sealer, worker->scratch, API_INDEX_SIZE_MAX);
    *ret_state = lister;
    return TT_OK;
}

/* Continues the list in `version`, through the watch cache, and releases the previous one.
 * Returns false if the list cannot continue. A newestFirst page borrows all its items. */
static bool reopen_scan(struct list_op *op, struct tt_version *version)
{
    if (op->newest != NULL) {
        return false;
    }
    bool is_pending = op->pending != NULL;
    struct tt_str from = op->from; /* candidates keep their own position, and are never pending */
    struct tt_scan *scan;
    if (op->found == NULL) {
        const struct tt_item *next = next_item(op);
        from = next != NULL ? next->key : op->to;
    }
    const struct tt_cached_range range = {op->whole.from, from, op->to, op->revision,
                                          TT_WATCH_CACHE_REOPEN_MAX};
    if (tt_watch_cache_scan(version, &range, &scan, NULL) != TT_OK) {
        return false;
    }
    if (op->at_revision == 0) { /* the new version cannot count the remaining objects */
        op->expected = op->sent + tt_version_count_range(op->version, from, op->to);
        op->at_revision = op->revision;
    }
    tt_scan_free(op->scan);
    op->scan = scan;
    op->version = version;
    op->pending = is_pending ? tt_scan_next(scan) : NULL;
    return true;
}

static void lister_tick(void *state, struct tt_version *version)
{
    struct lister *lister = state;
    uint64_t now_ms = api_now_ms(lister->worker);
    tt_watch_cache_tick(version, now_ms);
    for (struct tt_list *node = lister->streams.next, *next; node != &lister->streams;
         node = next) {
        struct list_op *op = TT_CONTAINER_OF(node, struct list_op, link);
        next = node->next;
        if (now_ms >= op->slow_ms && tt_scan_is_expired(op->scan, version) &&
            !reopen_scan(op, version)) {
            api_stream_abort(op->rq);
        }
    }
    api_indexes_expire(lister->indexes, now_ms);
}

static void lister_free(void *state)
{
    struct lister *lister = state;
    api_indexes_free(lister->indexes);
    tt_free(lister);
}

static const struct api_operation operations[] = {{TT_VERB_LIST, NULL, NULL, handle_list}};
const struct api_feature api_list_feature = {.name = "list",
                                             API_OPERATIONS(operations),
                                             .open = lister_open,
                                             .tick = lister_tick,
                                             .free = lister_free};
