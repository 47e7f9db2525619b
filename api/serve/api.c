/* Creates, drives and stops the API and its workers: listeners, the work at the end of each loop
 * iteration, the periodic tick, and the notification of new store versions. */
#include "api/serve/api.h"

#include "api/browser/guard.h"
#include "api/serve/audit/event.h"
#include "api/serve/dialect.h"
#include "api/serve/names.h"
#include "api/serve/worker.h"
#include "base/log.h"
#include "base/share.h"

/* BACKLOG_MAX limits the bytes queued per stream. A slow watch or list is read from the store again
 * instead of being queued, so a thousand of them use at most 256 MiB. */
enum { BACKLOG_MAX = 256 << 10, TUNNELS_MAX = 256, POLLS_MAX = 1 << 20 };
/* A client needs several loop iterations to connect, during which it is not yet seen to contend. */
enum { CPU_QUIET_FACTOR = 10 };

static void publish(struct tt_api_worker *worker)
{
    tt_loop_mark(worker->loop, "api watches");
    struct tt_version *version = tt_store_version(worker->api->config.store);
    api_revocations_catch_up(worker, version);
    api_features_publish(worker, version);
    api_waiting_resume(worker, version, false);
    api_rbac_resume(worker);
    api_revocations_refresh(worker, version);
    tt_version_unref(version);
}

/* Publishes whether this worker needs to be woken for new versions. Most commits are irrelevant to
 * it, and waking a thread costs more than a commit, so the writer fires only while the flag is set.
 *
 *   worker: A sets the flag         B reads the newest version (on_published, poked by A)
 *   writer: C publishes a version   D reads the flag, and fires if it is set
 *
 * No publication may be missed by both sides: either D sees true, or B sees what C published. A and
 * D are read-modify-writes of one flag, so they are totally ordered. If D follows A, it sees true,
 * because only this thread clears the flag. If D precedes A, then A reads D's write (false over
 * false), so D's release and A's acquire order C before B. Nothing else is needed: a stale true
 * costs one extra poke, and requests that arrive while the flag is set also read a version after A.
 */
static void update_interest(struct tt_api_worker *worker)
{
    bool interested = worker->listeners > 0 || !tt_list_empty(&worker->waiting);
    /* Only this thread changes the flag. */
    if (interested == atomic_load_explicit(&worker->interested, memory_order_relaxed)) {
        return;
    }
    (void)atomic_exchange_explicit(&worker->interested, interested, memory_order_acq_rel);
    if (interested) {
        tt_poke_fire(&worker->published);
    }
}

static void on_tick(uv_timer_t *handle);

/* Slows the tick while there are no requests, since most of its work is for them. A revoked client
 * is still rejected at the next tick. */
static void set_idle(struct tt_api_worker *worker, bool is_idle)
{
    uint64_t every_ms = is_idle ? API_TICK_IDLE_MS : API_TICK_MS;
    if (is_idle != worker->is_idle) {
        worker->is_idle = is_idle;
        /* Fails only when closed. */
        (void)uv_timer_start(&worker->tick, on_tick, every_ms, every_ms);
    }
}

/* Brings the tick forward to the end of a cooldown (base/cpu_share.h). */
static void schedule_cooldown(struct tt_api_worker *worker)
{
    uint64_t delay_ms = worker->cooldown_ms;
    worker->cooldown_ms = 0;
    uv_update_time(worker->tick.loop); /* a long step has made the loop's time stale */
    if (uv_timer_get_due_in(&worker->tick) > delay_ms) {
        /* Fails only when closed. */
        (void)uv_timer_start(&worker->tick, on_tick, delay_ms, API_TICK_MS);
    }
}

/* Releases the memory of large objects for other threads, and wipes any Secret data before the next
 * request. */
static void clear_scratch(struct tt_api_worker *worker)
{
    tt_arena_reset(worker->scratch);
    if (worker->text.cap > API_SCRATCH_CHUNK_SIZE) {
        tt_buf_fini(&worker->text);
    }
}

static void on_turn(uv_prepare_t *handle)
{
    struct tt_api_worker *worker = handle->data;
    if (!tt_list_empty(&worker->corked)) {
        api_writes_submit(worker);
    }
    if (!tt_list_empty(&worker->barrier)) {
        api_reads_submit(worker);
    }
    update_interest(worker);
    tt_cpu_share_turn(worker->cpu);
    clear_scratch(worker);
    api_rbac_release_previous(worker);
    if (worker->requests_open > 0) {
        set_idle(worker, false);
    }
    if (worker->cooldown_ms > 0 && !worker->is_idle) {
        schedule_cooldown(worker);
    }
}

static void on_published(struct tt_poke *poke)
{
    struct tt_api_worker *worker = TT_CONTAINER_OF(poke, struct tt_api_worker, published);
    if (!worker->http_closed) {
        publish(worker);
    }
}

static void on_tick(uv_timer_t *handle)
{
    struct tt_api_worker *worker = handle->data;
    tt_loop_mark(worker->loop, "api tick");
    struct tt_version *version = tt_store_version(worker->api->config.store);
    api_features_tick(worker, version);
    api_waiting_resume(worker, version, true);
    api_progress_check(worker);
    api_windows_expire(worker->windows, api_now_ms(worker), &worker->corked);
    api_writes_schedule(worker);
    api_rbac_refresh(worker->api); /* retries if the pool was full */
    api_rbac_resume(worker);
    api_revocations_refresh(worker, version);
    api_guards_tick(worker, version);
    api_bearers_tick(worker, version);
    api_audit_counter_tick(worker->audit_counter);
    tt_version_unref(version);
    tt_http_server_expire(worker->server, tt_clock_wall_ms(worker->api->config.clock));
    set_idle(worker, worker->requests_open == 0);
}

/* Runs on the writer's thread after a publication, and wakes only the interested workers (step D in
 * update_interest). A plain load would not suffice, because it could be reordered before the
 * publication. */
static void wake_workers(struct tt_store_listener *listener, uint64_t revision)
{
    (void)revision;
    struct tt_api *api = TT_CONTAINER_OF(listener, struct tt_api, listener);
    api_rbac_refresh(api);
    for (uint32_t i = 0; i < api->worker_count; i++) {
        bool found = false; /* replaces false with false; leaves true */
        if (!atomic_compare_exchange_strong_explicit(&api->workers[i]->interested, &found, false,
                                                     memory_order_acq_rel, memory_order_relaxed)) {
            tt_poke_fire(&api->workers[i]->published);
        }
    }
}

struct tt_api *tt_api_new(const struct tt_api_config *config)
{
    TT_ASSERT(config->store && config->registry && config->proposer && config->cluster);
    TT_ASSERT(config->features != NULL);
    TT_ASSERT(config->clock && config->version && config->cluster_name && config->pool);
    struct tt_api *api = TT_NEW(struct tt_api);
    api->config = *config;
    api->started_ms = tt_clock_wall_ms(config->clock);
    api->listener.published = wake_workers;
    api_routing_init(&api->routing, config->features);
    api_rbac_init(api);
    tt_store_listen(config->store, &api->listener);
    return api;
}

void tt_api_free(struct tt_api *api)
{
    if (!api) {
        return;
    }
    tt_store_unlisten(api->config.store, &api->listener);
    api_rbac_fini(api);
    tt_free(api);
}

static void open_handles(struct tt_api_worker *worker)
{
    uv_loop_t *uv = tt_loop_uv(worker->loop);
    tt_poke_init(&worker->published, tt_loop_mailbox(worker->loop), on_published);
    (void)uv_prepare_init(uv, &worker->turn); /* cannot fail */
    (void)uv_timer_init(uv, &worker->tick);   /* cannot fail */
    (void)uv_idle_init(uv, &worker->uncork);  /* cannot fail */
    worker->uncork.data = worker;
    worker->turn.data = worker;
    worker->tick.data = worker;
    worker->handles_open = 3;
    (void)uv_prepare_start(&worker->turn, on_turn); /* fails only without a callback */
    /* Fails only without a callback. */
    (void)uv_timer_start(&worker->tick, on_tick, API_TICK_MS, API_TICK_MS);
}

/* Opens the API's HTTP server, and those of the dialect and the console if they have addresses. */
static int open_servers(struct tt_api_worker *worker, const struct tt_api_worker_config *config,
                        struct tt_err *err)
{
    struct tt_http_server_config http = {
        .loop = config->loop,
        .tls = worker->api->config.server_tls,
        .host = config->host,
        .port = config->port,
        .limits = config->limits,
        .handler = {.request = api_on_request, .cancelled = api_on_cancelled, .ctx = worker},
        .preauth = api_on_announced,
    };
    if (http.limits.response_backlog_max == 0) {
        http.limits.response_backlog_max = BACKLOG_MAX;
    }
    int r = tt_http_server_new(&http, &worker->server, err);
    worker->servers_open = 1;
    if (r == TT_OK && config->signed_host) {
        TT_ASSERT(worker->api->config.dialect != NULL);
        http.host = config->signed_host;
        http.port = config->signed_port;
        http.keeps_headers = true;
        r = tt_http_server_new(&http, &worker->signed_server, err);
        worker->servers_open++;
    }
    if (r == TT_OK && config->console_host) {
        http.tls = worker->api->config.console_tls;
        http.host = config->console_host;
        http.port = config->console_port;
        http.keeps_headers = true;
        r = tt_http_server_new(&http, &worker->console_server, err);
        worker->servers_open++;
    }
    if (worker->console_server) {
        tt_browser_protect(worker->console_server);
    }
    return r;
}

int tt_api_worker_new(struct tt_api *api, const struct tt_api_worker_config *config,
                      struct tt_api_worker **ret_worker, struct tt_err *err)
{
    TT_ASSERT(api->worker_count < TT_API_WORKERS_MAX);
    struct tt_api_worker *worker = TT_NEW(struct tt_api_worker);
    worker->api = api;
    worker->loop = config->loop;
    worker->index = api->worker_count;
    worker->names = TT_NEW(struct api_names);
    worker->cpu = tt_cpu_share_new(api->config.clock, CPU_QUIET_FACTOR);
    worker->polls = tt_share_pool_new(POLLS_MAX);
    tt_list_init(&worker->barrier);
    tt_list_init(&worker->waiting);
    tt_list_init(&worker->awaiting_rbac);
    tt_list_init(&worker->batches);
    tt_list_init(&worker->free_batches);
    tt_list_init(&worker->free_proposals);
    tt_list_init(&worker->corked);
    tt_list_init(&worker->proposed);
    worker->windows = api_windows_new();
    tt_list_init(&worker->guards.requests);
    tt_list_init(&worker->reviews);
    tt_list_init(&worker->tunnels.requests);
    tt_list_init(&worker->tunnels.lingering);
    worker->tunnels.max = config->tunnels_max > 0 ? config->tunnels_max : TUNNELS_MAX;
    api_bearers_init(&worker->bearers);
    tt_list_init(&worker->guards.by_rbac);
    worker->scratch = tt_arena_new(API_SCRATCH_CHUNK_SIZE, API_SCRATCH_SIZE_MAX);
    tt_buf_init(&worker->key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&worker->text, API_SCRATCH_SIZE_MAX);
    tt_buf_init(&worker->audit, TT_TXN_SIZE_MAX);
    worker->audit_counter = api_audit_counter_new(worker);
    open_handles(worker);
    int r = api_features_open(worker, err);
    r = r ? r : open_servers(worker, config, err);
    if (r) {
        return TT_WRAP(err, r, "start an API worker"); /* startup fails and the process exits */
    }
    /* The peer port opens before this worker's first tick. */
    TT_AUTO(tt_version) version = tt_store_version(api->config.store);
    api_revocations_refresh(worker, version);
    api->workers[api->worker_count++] = worker;
    *ret_worker = worker;
    return TT_OK;
}

uint16_t tt_api_worker_port(const struct tt_api_worker *worker)
{
    return tt_http_server_port(worker->server);
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct tt_api_worker *worker = handle->data;
    api_worker_release(worker);
}

static void on_http_closed(void *ctx)
{
    struct tt_api_worker *worker = ctx;
    if (--worker->servers_open > 0) {
        return;
    }
    worker->http_closed = true;
    api_windows_expire(worker->windows, UINT64_MAX, &worker->corked);
    api_writes_submit(worker); /* of clients that have disconnected */
    uv_close((uv_handle_t *)&worker->turn, on_handle_closed);
    uv_close((uv_handle_t *)&worker->tick, on_handle_closed);
    uv_close((uv_handle_t *)&worker->uncork, on_handle_closed);
    api_features_close(worker);
}

void tt_api_worker_stop(struct tt_api_worker *worker, uint64_t drain_ms, void (*closed)(void *ctx),
                        void *ctx)
{
    TT_ASSERT(!worker->stopping);
    worker->stopping = true;
    worker->closed = closed;
    worker->closed_ctx = ctx;
    api_audit_counter_tick(worker->audit_counter);
    api_features_drain(worker);
    tt_http_server_stop(worker->server, drain_ms, on_http_closed, worker);
    if (worker->signed_server) {
        tt_http_server_stop(worker->signed_server, drain_ms, on_http_closed, worker);
    }
    if (worker->console_server) {
        tt_http_server_stop(worker->console_server, drain_ms, on_http_closed, worker);
    }
}

void tt_api_worker_free(struct tt_api_worker *worker)
{
    if (!worker) {
        return;
    }
    TT_ASSERT(worker->handles_open == 0);
    api_rbac_close(worker->api);
    if (worker->ops_in_flight > 0) {
        TT_LOG(TT_LOG_WARN, "api", "operations were still pending at shutdown",
               TT_F_U64("count", worker->ops_in_flight));
    }
    tt_http_server_free(worker->server);
    tt_http_server_free(worker->signed_server);
    tt_http_server_free(worker->console_server);
    if (worker->dialect_state != NULL) {
        worker->api->config.dialect->free(worker->dialect_state);
    }
    api_features_free(worker);
    api_kinds_put(worker->kinds);
    api_bearers_fini(&worker->bearers);
    api_signing_keys_free(worker->signing_keys);
    api_reviews_fini(worker);
    api_rbac_release_previous(worker);
    tt_rbac_unref(worker->rbac);
    api_pools_free(worker);
    api_windows_free(worker->windows);
    tt_free(worker->names);
    tt_cpu_share_free(worker->cpu);
    tt_share_pool_free(worker->polls);
    tt_arena_free(worker->scratch);
    api_audit_counter_free(worker->audit_counter);
    tt_buf_fini(&worker->audit);
    tt_buf_fini(&worker->key);
    tt_buf_fini(&worker->text);
    tt_free(worker);
}
