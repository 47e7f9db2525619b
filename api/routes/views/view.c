/* Serves a view once, or watches it.
 *
 * Happy path: a watch records which resources its view has read. A commit to one of them marks it
 * stale, and a timer renders it again and sends the document if it differs. Views also depend on
 * time and on permissions, so each is rendered at least every REFRESH_MS.
 *
 * Rendering is charged to the caller's CPU account. One watch takes at most a tenth of the thread,
 * and all together half of it. Accounts take turns, because short renderings are not charged. A
 * client that reads slowly skips documents.
 *
 * Failure: the stream ends, as it does when the credential expires or the server stops or lags. */
#include "api/routes/views/view.h"

#include "api/routes/views/features.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "base/map.h"

#include <openssl/sha.h>

enum {
    DOCUMENT_SIZE_MAX = 32 << 20,
    INTERVAL_MIN_MS = 100,
    REFRESH_MS = 15 * 1000,
    PAUSE_FACTOR = 9,
    TURN_MS = 5, /* no further watch is rendered in a loop iteration after this time */
    WATCH_TIMEOUT_S = 3600,
    PIN_MS_MAX = 5000, /* a pinned version keeps replaced objects in memory */
    ACCOUNTS_MAX = 1 << 20,
    ACCOUNT_WATCHES_MAX = 1000, /* every commit visits each watch */
};

/* The watches of one CPU account. */
struct watcher {
    uint64_t account;
    size_t count;
    uint64_t turn; /* watches->turn at its last rendering */
};
struct view_op {
    api_view_render render;
    struct api_request *rq;
    struct watcher *watcher;            /* while watching */
    struct tt_list link;                /* in watches->all while watching */
    struct api_view_sources sources;    /* of the last rendering */
    uint64_t revision;                  /* of the last rendering */
    uint64_t due_ms;                    /* monotonic; time of the next rendering */
    uint64_t earliest_ms;               /* monotonic; a change cannot make it due before this */
    uint64_t deadline_ms;               /* monotonic; end of the stream */
    uint8_t sent[SHA256_DIGEST_LENGTH]; /* digest of the last event */
};
/* Per-worker state. */
struct watches {
    struct tt_api_worker *worker;
    struct tt_list all;        /* struct view_op, least recently rendered first */
    struct tt_map *watchers;   /* owned; CPU account to struct watcher */
    uint64_t turn;             /* counts the renderings */
    struct tt_version *pinned; /* owned; awaits the RBAC index; may be NULL */
    uint64_t pinned_ms;        /* monotonic */
    uv_timer_t timer;          /* fires when the next watch is due */
    uint64_t revision;         /* changes up to here have been matched against the watches */
    uint64_t rbac_revision;    /* of the RBAC index at that time */
    uint64_t paused_until_ms;  /* monotonic */
};

/* Appends the document to `out`, as an event if the request is a watch. */
static int render(struct view_op *op, struct tt_version *version, struct tt_buf *out,
                  struct tt_err *err)
{
    struct api_request *rq = op->rq;
    struct api_kinds *kinds = api_kinds_get(rq->worker);
    struct api_view_context view;
    uint64_t began_ns = tt_clock_thread_ns();
    api_view_context_init(&view, rq, version, kinds->kinds);
    tt_buf_c(out, rq->query.watch ? "{\"type\":\"MODIFIED\",\"object\":" : "");
    int r = op->render(&view, out, err);
    tt_buf_c(out, rq->query.watch ? "}\n" : "\n");
    tt_arena_free(view.arena);
    api_kinds_put(kinds);
    uint64_t pause_ms = (tt_clock_thread_ns() - began_ns) * PAUSE_FACTOR / 1000000;
    op->sources = view.sources;
    op->revision = tt_version_revision(version);
    op->earliest_ms = api_now_ms(rq->worker) + tt_u64_max(INTERVAL_MIN_MS, pause_ms);
    op->due_ms = tt_u64_min(op->earliest_ms + REFRESH_MS, op->deadline_ms);
    if (r == TT_OK && !tt_buf_ok(out)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the view is larger than %d MiB",
                       DOCUMENT_SIZE_MAX >> 20);
    }
    return r;
}

/* ---- watches ---- */

/* Sends the event unless it repeats the last one. May end the request. */
static void send_event(struct view_op *op, struct tt_str event)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    const struct tt_http_part part = {.bytes = event};
    (void)SHA256((const uint8_t *)event.ptr, event.len, digest);
    if (memcmp(digest, op->sent, sizeof digest) == 0) {
        return;
    }
    int r = tt_http_stream_write(op->rq->ex, &part, 1);
    if (r == TT_OK) {
        memcpy(op->sent, digest, sizeof digest);
    } else if (r == TT_EBUSY) {
        op->due_ms = op->earliest_ms + 1000;
    } else {
        api_stream_abort(op->rq);
    }
}

/* Reports whether the RBAC index covers the version. An older index could grant a permission that
 * this version has revoked. */
static bool is_indexed(struct tt_api_worker *worker, const struct tt_version *version)
{
    return api_rbac_covers(version, tt_rbac_revision(api_rbac_index(worker)));
}

/* Returns a reference to the version to render. While roles keep changing, the index never covers
 * the newest version, so this keeps one version until it does. */
static struct tt_version *choose_version(struct watches *watches, uint64_t now_ms)
{
    struct tt_version *newest = tt_store_version(watches->worker->api->config.store);
    struct tt_version *pinned = watches->pinned;
    if (is_indexed(watches->worker, newest)) {
        tt_version_unref(TT_TAKE(watches->pinned));
        return newest;
    }
    if (pinned != NULL && !is_indexed(watches->worker, pinned)) {
        return newest;
    }
    watches->pinned = newest;
    watches->pinned_ms = now_ms;
    return pinned != NULL ? pinned : tt_version_ref(newest);
}

/* Renders a watch that is due. With `is_outdated`, changes after `version` have already been
 * matched against the watch. May end the request. */
static void refresh(struct view_op *op, struct tt_version *version, bool is_outdated,
                    uint64_t now_ms)
{
    struct api_request *rq = op->rq;
    struct tt_cpu_share *cpu = rq->worker->cpu;
    TT_AUTO_BUF struct tt_buf event;
    struct tt_err err;
    tt_buf_init(&event, DOCUMENT_SIZE_MAX);
    tt_err_init(&err);
    if (now_ms >= op->deadline_ms) {
        api_stream_end(rq);
        return;
    }
    uint64_t wait_ms =
        rq->account != TT_CPU_EXEMPT ? tt_cpu_share_wait_ms(cpu, rq->account, 0, now_ms) : 0;
    if (wait_ms > 0 || !is_indexed(rq->worker, version) ||
        tt_version_revision(version) < op->revision) {
        op->due_ms = op->earliest_ms = now_ms + tt_u64_max(wait_ms, INTERVAL_MIN_MS);
        return;
    }
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, rq->account);
    int r = render(op, version, &event, &err);
    tt_cpu_share_end(cpu, step);
    op->due_ms = is_outdated ? tt_u64_min(op->due_ms, op->earliest_ms) : op->due_ms;
    if (r == TT_OK) {
        send_event(op, tt_buf_view(&event));
    } else {
        api_stream_end(rq);
    }
}

/* Returns a due watch of the account that has waited longest for its turn, or NULL. */
static struct view_op *first_due(struct watches *watches, uint64_t now_ms)
{
    struct view_op *first = NULL;
    for (struct tt_list *node = watches->all.next; node != &watches->all; node = node->next) {
        struct view_op *op = TT_CONTAINER_OF(node, struct view_op, link);
        if (op->due_ms <= now_ms && (first == NULL || op->watcher->turn < first->watcher->turn)) {
            first = op;
        }
    }
    return first;
}

static void on_timer(uv_timer_t *timer)
{
    struct watches *watches = timer->data;
    struct tt_api_worker *worker = watches->worker;
    uint64_t began_ms = api_now_ms(worker), now_ms = began_ms;
    TT_AUTO(tt_version) version = choose_version(watches, now_ms);
    struct view_op *op;
    tt_loop_mark(worker->loop, "api views");
    while (now_ms - began_ms < TURN_MS && (op = first_due(watches, began_ms)) != NULL) {
        tt_list_remove(&op->link);
        tt_list_push_back(&watches->all, &op->link);
        op->watcher->turn = ++watches->turn;
        refresh(op, version, tt_version_revision(version) < watches->revision, now_ms);
        now_ms = api_now_ms(worker);
    }
    watches->paused_until_ms = now_ms + (now_ms - began_ms);
    if (first_due(watches, now_ms) != NULL) {
        uv_update_time(timer->loop);
        (void)uv_timer_start(timer, on_timer, now_ms - began_ms + 1, 0); /* cannot fail */
    }
}

/* Sets `changed` to the resources and tables that have changed since the last call. */
static void find_changes(struct watches *watches, struct tt_version *version,
                         struct api_view_sources *changed)
{
    uint64_t rbac_revision = tt_rbac_revision(api_rbac_index(watches->worker));
    struct tt_history_cursor cursor;
    struct tt_change change;
    bool is_known = rbac_revision == watches->rbac_revision &&
                    tt_history_seek(version, watches->revision, &cursor, NULL) == TT_OK;
    memset(changed, is_known ? 0 : 0xff, sizeof *changed);
    while (is_known && tt_history_next(version, &cursor, &change)) {
        const struct tt_item *item = change.item != NULL ? change.item : change.prev;
        api_view_sources_add(changed, item != NULL ? item->key : TT_STR(""));
    }
    watches->revision = tt_version_revision(version);
    watches->rbac_revision = rbac_revision;
}

/* Marks the watches that `version` makes stale, and starts the timer for the next one. */
static void publish(void *state, struct tt_version *version)
{
    struct watches *watches = state;
    struct api_view_sources changed;
    uint64_t due_ms = UINT64_MAX;
    if (watches->pinned != NULL && api_now_ms(watches->worker) > watches->pinned_ms + PIN_MS_MAX) {
        tt_version_unref(TT_TAKE(watches->pinned));
    }
    if (tt_list_empty(&watches->all)) {
        return;
    }
    find_changes(watches, version, &changed);
    for (struct tt_list *node = watches->all.next; node != &watches->all; node = node->next) {
        struct view_op *op = TT_CONTAINER_OF(node, struct view_op, link);
        uint64_t common = 0;
        for (size_t i = 0; i < sizeof changed.bits / sizeof changed.bits[0]; i++) {
            common |= changed.bits[i] & op->sources.bits[i];
        }
        op->due_ms = common != 0 ? tt_u64_min(op->due_ms, op->earliest_ms) : op->due_ms;
        due_ms = tt_u64_min(due_ms, op->due_ms);
    }
    uint64_t now_ms = api_now_ms(watches->worker);
    due_ms = tt_u64_max(tt_u64_max(due_ms, watches->paused_until_ms), now_ms);
    (void)uv_timer_start(&watches->timer, on_timer, due_ms - now_ms + (due_ms > now_ms), 0);
}

static struct tt_str key_of(const uint64_t *account)
{
    return tt_str((const char *)account, sizeof *account);
}

/* Counts the request as a watch of its account. Returns TT_EBUSY at the limit. */
static int join(struct watches *watches, struct view_op *op, struct tt_err *err)
{
    struct watcher *watcher = tt_map_get(watches->watchers, key_of(&op->rq->account));
    if (watcher == NULL) {
        watcher = TT_NEW(struct watcher);
        watcher->account = op->rq->account;
        watcher->turn = watches->turn; /* its first document was just rendered */
        if (tt_map_set(watches->watchers, key_of(&op->rq->account), watcher, NULL) != TT_OK) {
            tt_free(watcher);
            return TT_FAIL(err, TT_EBUSY, "too many clients have watches; try again later");
        }
    }
    if (watcher->count >= ACCOUNT_WATCHES_MAX && op->rq->account != TT_CPU_EXEMPT) {
        return TT_FAIL(err, TT_EBUSY, "too many watches of views: this account already has %d open",
                       ACCOUNT_WATCHES_MAX);
    }
    watcher->count++;
    op->watcher = watcher;
    return TT_OK;
}

static void end_watch(struct api_request *rq)
{
    struct view_op *op = rq->op;
    struct watches *watches = api_state(rq->worker, &api_view_feature);
    uint64_t account = op->watcher->account;
    if (--op->watcher->count == 0) {
        (void)tt_map_remove(watches->watchers, key_of(&account)); /* present */
    }
    tt_list_remove(&op->link);
    rq->worker->metrics.watches--;
    api_worker_unlisten(rq->worker);
}

static void on_drain(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx, (void)ex; /* send_event has scheduled the next attempt */
}

static int begin_watch(struct view_op *op, struct tt_version *version, struct tt_str event,
                       struct tt_err *err)
{
    struct api_request *rq = op->rq;
    struct watches *watches = api_state(rq->worker, &api_view_feature);
    uint64_t revision = tt_version_revision(version);
    int r = join(watches, op, err);
    if (r != TT_OK) {
        return r;
    }
    if (tt_list_empty(&watches->all) || revision < watches->revision) {
        watches->revision = revision;
    }
    tt_list_push_back(&watches->all, &op->link);
    rq->cleanup = end_watch;
    rq->revoked = api_stream_end;
    rq->worker->metrics.watches++;
    api_worker_listen(rq->worker);
    api_stream_begin(rq, "application/json", on_drain);
    if (tt_sm_state(&rq->sm) == API_STREAMING) {
        send_event(op, event);
    }
    return TT_OK;
}

/* ---- requests ---- */

static int respond(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, DOCUMENT_SIZE_MAX);
    int r = render(rq->op, version, &out, err);
    if (r == TT_OK && rq->query.watch) {
        r = begin_watch(rq->op, version, tt_buf_view(&out), err);
    } else if (r == TT_OK) {
        api_respond_json(rq, 200, tt_buf_view(&out));
    }
    return r;
}

int api_view_serve(struct api_request *rq, api_view_render render_view, struct tt_err *err)
{
    struct view_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    uint64_t wall_ms = tt_clock_wall_ms(rq->worker->api->config.clock);
    uint64_t valid_ms = tt_u64_max(rq->subject.expires_ms, wall_ms) - wall_ms;
    uint64_t timeout_s = rq->query.timeout_s > 0 ? tt_u64_min(rq->query.timeout_s, WATCH_TIMEOUT_S)
                                                 : WATCH_TIMEOUT_S;
    if (op == NULL) {
        return api_no_memory(err);
    }
    *op = (struct view_op){.render = render_view,
                           .rq = rq,
                           .deadline_ms =
                               api_now_ms(rq->worker) + tt_u64_min(timeout_s * 1000, valid_ms)};
    rq->op = op;
    api_read_version(rq, respond);
    return TT_OK;
}

/* ---- feature ---- */

static int open_watches(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    struct watches *watches = TT_NEW(struct watches);
    (void)err;
    watches->worker = worker;
    tt_list_init(&watches->all);
    watches->watchers = tt_map_new(ACCOUNTS_MAX, tt_free);
    (void)uv_timer_init(tt_loop_uv(worker->loop), &watches->timer); /* cannot fail */
    watches->timer.data = watches;
    api_worker_hold(worker);
    *ret_state = watches;
    return TT_OK;
}

static void drain_watches(void *state)
{
    struct watches *watches = state;
    while (!tt_list_empty(&watches->all)) {
        api_stream_end(TT_CONTAINER_OF(watches->all.next, struct view_op, link)->rq);
    }
}

static void tick_watches(void *state, struct tt_version *version)
{
    if (api_is_lagging(((struct watches *)state)->worker)) {
        drain_watches(state);
    }
    publish(state, version);
}

static void on_closed(uv_handle_t *handle)
{
    api_worker_release(((struct watches *)handle->data)->worker);
}

static void close_watches(void *state)
{
    uv_close((uv_handle_t *)&((struct watches *)state)->timer, on_closed);
}

static void free_watches(void *state)
{
    struct watches *watches = state;
    if (watches != NULL) {
        tt_version_unref(watches->pinned);
        tt_map_free(watches->watchers);
        tt_free(watches);
    }
}

const struct api_feature api_view_feature = {.name = "views",
                                             .open = open_watches,
                                             .publish = publish,
                                             .tick = tick_watches,
                                             .drain = drain_watches,
                                             .close = close_watches,
                                             .free = free_watches};
