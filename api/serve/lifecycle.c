/* Begins and ends a request, and defines the legal transitions between its states. */
#include "api/serve/dialect.h"
#include "api/serve/worker.h"
#include "base/log.h"
#include "base/share.h"

static bool request_invariant(const struct tt_sm *sm, uint32_t state)
{
    const struct api_request *rq = TT_CONTAINER_OF(sm, const struct api_request, sm);
    bool linked = rq->link.next != &rq->link;
    switch ((enum api_state)state) {
    case API_BARRIER:
    case API_WAITING:
        return linked && (rq->resume != NULL || rq->proceed != NULL);
    case API_WRITING:
        return !linked && rq->proposal != NULL;
    case API_RUNNING:
    case API_STREAMING:
    case API_DONE:
        return !linked && rq->proposal == NULL;
    case API_STATE_COUNT:
    default:
        return false;
    }
}

#define AFTER(state) TT_SM_BIT(state)
static const struct tt_sm_state request_states[API_STATE_COUNT] = {
    [API_RUNNING] = {"running",
                     AFTER(API_BARRIER) | AFTER(API_WAITING) | AFTER(API_WRITING) |
                         AFTER(API_STREAMING) | AFTER(API_DONE),
                     false},
    [API_BARRIER] = {"barrier", AFTER(API_RUNNING) | AFTER(API_DONE), false},
    [API_WAITING] = {"waiting", AFTER(API_RUNNING) | AFTER(API_DONE), false},
    [API_WRITING] = {"writing", AFTER(API_RUNNING) | AFTER(API_DONE), false},
    [API_STREAMING] = {"streaming", AFTER(API_DONE), false},
    [API_DONE] = {"done", 0, true},
};
static const struct tt_sm_def request_sm = {"api_request", request_states, API_STATE_COUNT,
                                            request_invariant};

static const struct api_dialect *dialect_of(const struct tt_api_worker *worker,
                                            struct tt_http_exchange *ex)
{
    const struct api_dialect *by_path = worker->api->config.path_dialect;
    if (tt_http_exchange_server(ex) == worker->signed_server) {
        return worker->api->config.dialect;
    }
    if (tt_http_exchange_server(ex) == worker->console_server) {
        return NULL;
    }
    return by_path && tt_str_starts(tt_http_request(ex)->path, tt_str_c(by_path->prefix)) ? by_path
                                                                                          : NULL;
}

struct api_request *api_request_begin(struct tt_api_worker *worker, struct tt_http_exchange *ex)
{
    struct tt_arena *arena = tt_http_arena(ex);
    struct api_request *rq = tt_arena_alloc(arena, sizeof *rq);
    if (!rq) {
        return NULL;
    }
    memset(rq, 0, sizeof *rq);
    tt_list_init(&rq->link);
    tt_list_init(&rq->guard);
    tt_list_init(&rq->tunnel);
    tt_list_init(&rq->bearer_link);
    rq->worker = worker;
    rq->ex = ex;
    rq->http = tt_http_request(ex);
    rq->dialect = dialect_of(worker, ex);
    rq->arena = arena;
    rq->kinds_held = api_kinds_get(worker);
    rq->kinds = rq->kinds_held->kinds;
    rq->start_ns = tt_clock_ns(worker->api->config.clock);
    tt_issues_init(&rq->warnings, arena);
    tt_sm_init(&rq->sm, &request_sm, API_RUNNING);
    tt_http_set_user(ex, rq);
    worker->requests_open++;
    return rq;
}

/* Returns the request's row in the metrics. A tenant controls the status and the duration of a
 * request to its pods, so such requests must not affect the alerts on the servers. */
static unsigned metric_verb(const struct api_request *rq)
{
    static const char *const connections[] = {"attach", "exec", "log", "portforward", "proxy"};
    if (!api_path_is_resource(&rq->path)) {
        return API_METRIC_OTHER;
    }
    for (size_t i = 0; rq->path.subresource.len > 0 && i < sizeof connections / sizeof *connections;
         i++) {
        if (tt_str_eq_c(rq->path.subresource, connections[i])) {
            return API_METRIC_CONNECT;
        }
    }
    return (unsigned)rq->verb;
}

void api_request_end(struct api_request *rq, int http_status)
{
    TT_ASSERT(tt_sm_state(&rq->sm) != API_DONE);
    struct tt_api_worker *worker = rq->worker;
    TT_ASSERT(worker->requests_open > 0);
    worker->requests_open--;
    uint64_t now_ns = tt_clock_ns(worker->api->config.clock);
    api_metrics_count(&worker->metrics, metric_verb(rq), http_status,
                      (now_ns - rq->start_ns) / 1000);
    if (rq->cleanup) {
        rq->cleanup(rq);
    }
    tt_list_remove(&rq->link);
    tt_list_remove(&rq->guard);
    api_tunnel_release(rq);
    tt_share_release(TT_TAKE(rq->poll_share));
    api_bearer_release(rq);
    api_reviews_detach(rq);
    tt_version_unref(TT_TAKE(rq->pending_version));
    if (rq->proposal) {
        ((struct api_proposal *)rq->proposal)->rq = NULL;
        rq->proposal = NULL;
    }
    api_kinds_put(rq->kinds_held);
    rq->kinds_held = NULL;
    rq->kinds = NULL;
    rq->ex = NULL;
    tt_sm_move(&rq->sm, API_DONE);
    tt_sm_fini(&rq->sm);
}

bool api_dialect_may_continue(const struct api_request *rq)
{
    if (rq->dialect == NULL || tt_sm_state(&rq->sm) != API_DONE) {
        return true;
    }
    TT_LOG(TT_LOG_ERROR, "api", "a handler continued after its response",
           TT_F_STR("api", tt_str_c(rq->dialect->name)));
    return false;
}

/* ---- queueing a write; wait.c submits it ---- */

static struct api_proposal *proposal_get(struct tt_api_worker *worker)
{
    struct tt_list *node = tt_list_pop_front(&worker->free_proposals);
    if (node) {
        return TT_CONTAINER_OF(node, struct api_proposal, link);
    }
    struct api_proposal *proposal = TT_NEW(struct api_proposal);
    proposal->worker = worker;
    return proposal;
}

static void on_uncork(uv_idle_t *idle)
{
    (void)idle; /* an active idle handle keeps the loop from blocking */
}

void api_writes_schedule(struct tt_api_worker *worker)
{
    if (!tt_list_empty(&worker->corked)) {
        (void)uv_idle_start(&worker->uncork, on_uncork); /* fails only without a callback */
    }
}

uint64_t api_commit_deadline_ms(const struct api_request *rq)
{
    uint64_t start_ms = rq->start_ns / 1000000, wait_ms = API_WRITE_WAIT_MS;
    if (rq->reviews != NULL && rq->reviews->done_ms > start_ms) {
        wait_ms += rq->reviews->done_ms - start_ms;
    }
    uint64_t timeout_ms = rq->query.timeout_ms;
    return start_ms + (timeout_ms > 0 && timeout_ms < wait_ms ? timeout_ms : wait_ms);
}

void api_propose(struct api_request *rq, struct tt_bytes *command, api_result_fn *result)
{
    struct tt_api_worker *worker = rq->worker;
    struct api_proposal *proposal = proposal_get(worker);
    memset(&proposal->op, 0, sizeof proposal->op);
    proposal->op.command = command;
    proposal->op.deadline_ms = api_commit_deadline_ms(rq);
    proposal->op.reply = tt_loop_mailbox(worker->loop);
    proposal->op.ctx = proposal;
    proposal->rq = rq;
    /* Each namespace has its own window, or a tenant could fill that of a shared client. */
    proposal->account = rq->account != TT_CPU_EXEMPT
                            ? (rq->account + 2 * tt_cpu_account(rq->path.ns)) | 1
                            : TT_CPU_EXEMPT;
    rq->result = result;
    tt_list_push_back(&worker->corked, &proposal->link);
    api_writes_schedule(worker);
    worker->ops_in_flight++;
    rq->proposal = proposal;
    proposal->is_bookkeeping = false;
    tt_sm_move(&rq->sm, API_WRITING);
}

int api_propose_txn(struct api_request *rq, const struct tt_txn *txn, api_result_fn *result,
                    struct tt_err *err)
{
    struct tt_bytes *command = NULL;
    int r = tt_txn_encode(txn, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, result);
    }
    return r;
}
