/* Handles GET with ?watch=true: determines where the watch starts and sets up its stream.
 *
 * Happy path: without a resourceVersion, the watch sends the current objects of a linearizable
 * version and then changes. With "0", it does the same from the local version. With N, it waits for
 * revision N and sends the changes after it. The broadcaster then writes whole lines to the stream.
 *
 * Failure: a Status before the stream starts; afterwards an ERROR event or the end of the stream,
 * upon which clients resume or relist. A lagging server ends its watches, and starts new ones only
 * once it has caught up. */
#include "api/watch/broadcaster.h"

#include "api/routes/features.h"
#include "api/serve/convert.h"
#include "api/serve/selection.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "base/rng.h"
#include "model/crd/crd.h"

enum {
    WATCH_TIMEOUT_MIN_MS = 30 * 60 * 1000, /* default timeout: random, 30 to 60 minutes */
    WATCH_JITTER_MS = 30 * 60 * 1000,
    WATCH_TIMEOUT_MAX_S = 24 * 3600,
};

/* Per-worker state. */
struct watches {
    struct tt_api_worker *worker;
    struct tt_broadcaster *broadcaster; /* owned; holds all of the worker's watches */
    uv_prepare_t turn;                  /* checks for work before the loop blocks */
    uv_idle_t work;                     /* runs while watches list or catch up */
    bool working;                       /* `work` is active */
};

static int sink_write(void *ctx, const struct tt_http_part *part, enum tt_watch_line_type type)
{
    struct api_request *rq = ctx;
    /* A server that catches up applies a revocation and the later rotation of a Secret together,
     * before the next tick can end the watch (ADR 0862). */
    if (type == TT_WATCH_LINE_EVENT && tt_kind_is_sealed(rq->kind) && !api_stream_is_allowed(rq)) {
        return TT_EFORBIDDEN;
    }
    int r = tt_http_stream_write(rq->ex, part, 1);
    rq->worker->metrics.events += r == TT_OK;
    return r;
}

/* Reports whether the spec of the watch's CustomResourceDefinition has changed. The watch first
 * sends the earlier events, because the client may be unable to resume it. */
static bool sink_is_obsolete(void *ctx, uint64_t revision)
{
    const struct api_request *rq = ctx;
    struct api_kinds *current = api_kinds_get(rq->worker);
    bool is_unchanged =
        current->kinds == rq->kinds || tt_kinds_serves_unchanged(current->kinds, rq->kind);
    api_kinds_put(current);
    if (is_unchanged) {
        return false;
    }
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    return revision >= tt_version_marked(version, TT_MARK_DEFINITIONS);
}

static void sink_ended(void *ctx)
{
    struct api_request *rq = ctx;
    rq->op = NULL; /* the broadcaster frees the watch */
    api_stream_end(rq);
}

static int on_converted(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    (void)version, (void)err;
    tt_watch_drained(rq->op);
    return TT_OK;
}

static int convert_texts(struct api_request *rq, struct tt_arena *arena, struct tt_str texts[2],
                         struct tt_err *err)
{
    int result = TT_OK;
    for (size_t i = 0; i < 2 && (result == TT_OK || result == TT_EPENDING); i++) {
        int r = texts[i].len > 0
                    ? api_convert(rq, rq->kind, TT_CONVERT_CACHED, arena, &texts[i], err)
                    : TT_OK;
        result = r ? r : result;
    }
    return result;
}

static int sink_convert(void *ctx, struct tt_arena *arena, struct tt_str texts[2],
                        struct tt_err *err)
{
    struct api_request *rq = ctx;
    struct tt_str stored[] = {texts[0], texts[1]};
    if (rq->reviews != NULL && rq->reviews->async.in_flight > 0) {
        return TT_EPENDING;
    }
    int r = convert_texts(rq, arena, texts, err);
    if (r != TT_EPENDING) {
        api_reviews_clear(rq); /* the client is not charged for conversions */
        return r;
    }
    api_convert_restart(rq);
    r = convert_texts(rq, arena, stored, err);
    if (r == TT_EPENDING) {
        r = api_reviews_send(rq, on_converted, err);
    }
    return r ? r : TT_EPENDING;
}

static void watch_cleanup(struct api_request *rq)
{
    rq->worker->metrics.watches--;
    api_worker_unlisten(rq->worker);
    struct tt_watch *watch = rq->op;
    rq->op = NULL;
    if (watch) {
        tt_watch_cancel(watch);
    }
}

static void watch_revoked(struct api_request *rq)
{
    struct tt_watch *watch = rq->op;
    TT_ASSERT(tt_sm_state(&rq->sm) == API_STREAMING);
    rq->op = NULL;
    if (watch) {
        tt_watch_cancel(watch);
    }
    api_stream_end(rq);
}

static void on_drain(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    struct api_request *rq = tt_http_user(ex);
    if (tt_sm_state(&rq->sm) == API_STREAMING && rq->op) {
        tt_watch_drained(rq->op);
    }
}

/* Returns the time until the caller's credential expires, when the watch must end cleanly. */
static uint64_t until_expiry_ms(const struct api_request *rq)
{
    uint64_t wall_ms = tt_clock_wall_ms(rq->worker->api->config.clock);
    uint64_t end_ms = rq->subject.expires_ms;
    return end_ms > wall_ms ? end_ms - wall_ms : 0;
}

static uint64_t watch_deadline(const struct api_request *rq)
{
    uint64_t timeout_ms = WATCH_TIMEOUT_MIN_MS + tt_random_u64() % WATCH_JITTER_MS;
    if (rq->query.timeout_s > 0) {
        timeout_ms = tt_u64_min(rq->query.timeout_s, WATCH_TIMEOUT_MAX_S) * 1000;
    }
    return api_now_ms(rq->worker) + tt_u64_min(timeout_ms, until_expiry_ms(rq));
}

static enum tt_watch_form watch_form(const struct api_request *rq)
{
    switch (rq->format) {
    case API_FORMAT_TABLE:
        return TT_WATCH_TABLE;
    case API_FORMAT_METADATA:
        return TT_WATCH_METADATA;
    case API_FORMAT_JSON:
    default:
        return TT_WATCH_JSON;
    }
}

static bool lists_first(const struct api_request *rq)
{
    if (rq->query.has_send_initial_events) {
        return rq->query.send_initial_events;
    }
    return rq->query.revision == 0;
}

static int watch_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct api_query *query = &rq->query;
    struct tt_watch_config config = {
        .kinds = rq->kinds,
        .kind = rq->kind,
        .ns = rq->path.ns,
        .labels = rq->labels,
        .fields = rq->fields,
        .form = watch_form(rq),
        .start = lists_first(rq) ? TT_WATCH_LIST_FIRST : TT_WATCH_RESUME,
        .revision = query->revision > 0 ? query->revision : tt_version_revision(version),
        .version = version,
        .bookmarks = query->bookmarks,
        .omits_status = query->omit_status_changes,
        .sparse_bookmarks =
            rq->subject.kind == TT_SUBJECT_AGENT || rq->subject.kind == TT_SUBJECT_SITE,
        .initial_end_bookmark = query->send_initial_events && query->bookmarks,
        .deadline_ms = watch_deadline(rq),
        .client = rq->subject.impersonator.len > 0 ? rq->subject.impersonator : rq->subject.actor,
        .account = rq->account,
        .sink = {.write = sink_write,
                 .ended = sink_ended,
                 .convert = sink_convert,
                 .is_obsolete = rq->kind->schema != NULL ? sink_is_obsolete : NULL,
                 .ctx = rq},
    };
    if (!tt_table_include_parse(query->include_object, &config.include)) {
        return TT_FAIL(err, TT_EBADREQUEST, "Invalid value: \"%.*s\": unknown includeObject",
                       TT_STR_ARG(query->include_object));
    }
    if (config.start == TT_WATCH_RESUME && api_revision_is_hidden(rq, version, config.revision)) {
        return TT_FAIL(err, TT_EEXPIRED,
                       "too old resource version: %llu precedes the creation of the namespace",
                       (unsigned long long)config.revision);
    }
    struct watches *watches = api_state(rq->worker, &api_watch_feature);
    struct tt_watch *watch = NULL;
    int r = tt_watch_start(watches->broadcaster, &config, &watch, err);
    if (r == TT_EEXPIRED) {
        tt_err_init(err);
        return TT_FAIL(err, TT_EEXPIRED, "too old resource version: %llu (%llu)",
                       (unsigned long long)query->revision,
                       (unsigned long long)tt_version_compacted(version));
    }
    if (r) {
        return r;
    }
    rq->op = watch;
    rq->cleanup = watch_cleanup;
    rq->revoked = watch_revoked;
    rq->worker->metrics.watches++;
    api_worker_listen(rq->worker);
    api_stream_begin(rq, "application/json", on_drain);
    tt_watch_run(watch);
    return TT_OK;
}

/* Validates a watch's ListOptions as Kubernetes does. */
static int check_options(const struct api_request *rq, struct tt_err *err)
{
    const struct api_query *query = &rq->query;
    bool not_older = tt_str_eq_c(query->resource_version_match, "NotOlderThan");
    if (query->has_send_initial_events && !not_older) {
        return TT_FAIL(err, TT_EINVALID,
                       "ListOptions.meta.k8s.io \"\" is invalid: resourceVersionMatch: Forbidden: "
                       "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan");
    }
    if (!query->has_send_initial_events && query->resource_version_match.len > 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "ListOptions.meta.k8s.io \"\" is invalid: resourceVersionMatch: Forbidden: "
                       "resourceVersionMatch is forbidden for watch unless sendInitialEvents is "
                       "provided");
    }
    return TT_OK;
}

static int begin_caught_up(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    (void)version, (void)err; /* the client may require a later one */
    rq->is_up_to_date = true;
    api_read_version(rq, watch_from);
    return TT_OK;
}

static int handle_watch(struct api_request *rq, struct tt_err *err)
{
    int r = check_options(rq, err);
    if (r) {
        return r;
    }
    /* A revision from another server may be ahead. The 504 for it would make the client relist. */
    TT_AUTO(tt_version) local = tt_store_version(rq->worker->api->config.store);
    if (api_is_lagging(rq->worker) || rq->query.revision > tt_version_revision(local)) {
        api_barrier(rq, begin_caught_up);
    } else {
        api_read_version(rq, watch_from);
    }
    return TT_OK;
}

/* ---- feature ---- */

static void on_work(uv_idle_t *handle)
{
    struct watches *watches = handle->data;
    tt_loop_mark(watches->worker->loop, "api watches");
    if (!tt_broadcaster_work(watches->broadcaster)) {
        watches->working = false;
        (void)uv_idle_stop(handle); /* always succeeds */
    }
}

static void on_turn(uv_prepare_t *handle)
{
    struct watches *watches = handle->data;
    if (!watches->working && tt_broadcaster_has_work(watches->broadcaster)) {
        watches->working = true;
        (void)uv_idle_start(&watches->work, on_work); /* fails only without a callback */
    }
}

static int open_watches(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)err;
    const struct tt_api_config *config = &worker->api->config;
    uv_loop_t *uv = tt_loop_uv(worker->loop);
    struct watches *watches = TT_NEW(struct watches);
    watches->worker = worker;
    watches->broadcaster =
        tt_broadcaster_new(config->store, config->sealer, config->clock, worker->cpu, 0);
    (void)uv_prepare_init(uv, &watches->turn); /* cannot fail */
    (void)uv_idle_init(uv, &watches->work);    /* cannot fail */
    watches->turn.data = watches;
    watches->work.data = watches;
    api_worker_hold(worker);
    api_worker_hold(worker);
    (void)uv_prepare_start(&watches->turn, on_turn); /* fails only without a callback */
    *ret_state = watches;
    return TT_OK;
}

static void publish_watches(void *state, struct tt_version *version)
{
    struct watches *watches = state;
    tt_broadcaster_publish(watches->broadcaster, version);
}

static void tick_watches(void *state, struct tt_version *version)
{
    struct watches *watches = state;
    if (api_is_lagging(watches->worker)) {
        tt_broadcaster_close(watches->broadcaster);
    }
    tt_broadcaster_tick(watches->broadcaster, api_now_ms(watches->worker));
    /* Even without watches, to keep its position current. */
    tt_broadcaster_publish(watches->broadcaster, version);
}

static void drain_watches(void *state)
{
    struct watches *watches = state;
    tt_broadcaster_close(watches->broadcaster);
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct watches *watches = handle->data;
    api_worker_release(watches->worker);
}

static void close_watches(void *state)
{
    struct watches *watches = state;
    uv_close((uv_handle_t *)&watches->turn, on_handle_closed);
    uv_close((uv_handle_t *)&watches->work, on_handle_closed);
}

static void free_watches(void *state)
{
    struct watches *watches = state;
    tt_broadcaster_free(watches->broadcaster);
    tt_free(watches);
}

static const struct api_operation operations[] = {{TT_VERB_WATCH, NULL, NULL, handle_watch}};
const struct api_feature api_watch_feature = {.name = "watches",
                                              API_OPERATIONS(operations),
                                              .open = open_watches,
                                              .publish = publish_watches,
                                              .tick = tick_watches,
                                              .drain = drain_watches,
                                              .close = close_watches,
                                              .free = free_watches};
