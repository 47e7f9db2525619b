/* Serves pods/NAME/log by relaying the stream from the agent of the pod's node.
 *
 * Happy path: resolve the pod's node and its daemon endpoint, reuse a cached client for that node,
 * send GET /containerLogs/NS/POD/CONTAINER with the query, and forward the bytes as they arrive.
 * The agent must present the node's certificate, so that no other machine can respond. A WebSocket
 * client receives the same bytes as messages (binary.k8s.io).
 *
 * Backpressure: bytes that the client has not accepted are buffered, and the agent is paused. Once
 * a worker buffers more than WORKER_BUFFER_MAX, the slow clients of a namespace that holds much of
 * it are disconnected. Namespaces also divide the clients, and the streams of each. Failure: an
 * unreachable agent is a 503, and the agent's 400 and 404 are passed on. */
#include "api/routes/features.h"
#include "api/routes/pods/log_path.h"
#include "api/routes/pods/pod_agent.h"
#include "api/serve/worker.h"
#include "base/share.h"
#include "lib/http/client.h"
#include "lib/http/websocket.h"

#define LOG_PROTOCOL "binary.k8s.io"
enum {
    AGENTS_MAX = 384, /* per worker; divided among namespaces */
    AGENT_IDLE_MS = 60000,
    STREAMS_MAX = 128,            /* per node, as many as its agent serves */
    BUFFER_MAX = 4 << 20,         /* bytes per slow client; a paused agent sends less */
    WORKER_BUFFER_MAX = 64 << 20, /* bytes per worker */
    PAUSE_SIZE = 1 << 20,         /* buffered bytes at which the agent is paused */
    WORKER_PAUSE_SIZE = 32 << 20, /* per-worker bytes at which every agent is paused */
    CALL_TIMEOUT_MS = 600000,     /* without follow; allows for slow clients */
};

/* Per-worker cache of HTTP clients, one per node. */
struct agents {
    struct tt_api_worker *worker;
    struct tt_list all;  /* struct agent, by link */
    uint32_t count;      /* at most AGENTS_MAX */
    struct tt_list logs; /* struct log_call, by link */
    size_t buffered;     /* total bytes in all log_call.buffered */
};
/* The HTTP client for one node. */
struct agent {
    struct tt_list link; /* in agents->all */
    struct agents *agents;
    struct tt_http_client *client;     /* owned; closing it frees this struct */
    struct tt_agent_endpoint endpoint; /* address and expected identity */
    struct tt_share_pool *shares;      /* owned; divides STREAMS_MAX among namespaces */
    uint64_t used_ms;                  /* monotonic */
    uint32_t calls;                    /* in progress */
    bool is_counted;                   /* scratch for has_node_share */
};
/* One log stream. If the client disconnects, it lives until its call completes. */
struct log_call {
    struct tt_http_call call; /* ctx is this struct */
    struct tt_list link;      /* in agents->logs */
    struct tt_share *share;   /* of agent->shares; NULL once the call is done */
    struct agent *agent;      /* borrowed; its call count keeps it alive */
    struct agents *agents;    /* borrowed from the worker */
    struct api_request *rq;   /* NULL after the client disconnects */
    struct tt_buf path;       /* storage for call.path */
    struct tt_buf buffered;   /* not yet sent to the client, or the agent's error */
    bool is_socket;           /* send as WebSocket messages */
    bool streaming;           /* the response has started */
    bool done;                /* the agent's response is complete */
};

/* ---- clients ---- */

static void agent_closed(void *ctx)
{
    struct agent *agent = ctx;
    struct tt_api_worker *worker = agent->agents->worker;
    tt_share_pool_free(agent->shares);
    tt_free(agent);
    api_worker_release(worker);
}

static void agent_close(struct agent *agent)
{
    tt_list_remove(&agent->link);
    agent->agents->count--;
    tt_http_client_close(agent->client, agent_closed, agent);
}

static struct agent *agent_find(struct agents *agents, const struct tt_agent_endpoint *endpoint)
{
    for (struct tt_list *node = agents->all.next; node != &agents->all; node = node->next) {
        struct agent *agent = TT_CONTAINER_OF(node, struct agent, link);
        if (agent->endpoint.port == endpoint->port &&
            strcmp(agent->endpoint.node, endpoint->node) == 0 &&
            strcmp(agent->endpoint.host, endpoint->host) == 0) {
            return agent;
        }
    }
    return NULL;
}

/* Reports whether the request's namespace may have a stream on `target`, which is NULL if the node
 * has no client yet. Sharing a client that is in use needs no free one, but still counts. */
static bool has_node_share(struct agents *agents, const struct api_request *rq,
                           const struct agent *target)
{
    size_t own = 1, busy = 1;
    if (tt_share_fits(agents->count + 1, agents->count + 1, AGENTS_MAX)) {
        return true; /* every share fits */
    }
    for (struct tt_list *node = agents->all.next; node != &agents->all; node = node->next) {
        struct agent *agent = TT_CONTAINER_OF(node, struct agent, link);
        agent->is_counted = agent == target;
        busy += agent->calls > 0;
    }
    for (struct tt_list *node = agents->logs.next; node != &agents->logs; node = node->next) {
        const struct log_call *log = TT_CONTAINER_OF(node, struct log_call, link);
        if (!log->done && log->rq && !log->agent->is_counted &&
            tt_str_eq(log->rq->path.ns, rq->path.ns)) {
            log->agent->is_counted = true;
            own++;
        }
    }
    return tt_share_fits(own, target && target->calls > 0 ? own : busy, AGENTS_MAX);
}

/* Closes the oldest client that has no calls. */
static void close_idle_agent(struct agents *agents)
{
    for (struct tt_list *node = agents->all.next; node != &agents->all; node = node->next) {
        struct agent *agent = TT_CONTAINER_OF(node, struct agent, link);
        if (agent->calls == 0) {
            agent_close(agent);
            return;
        }
    }
}

static int agent_get(struct api_request *rq, const struct tt_agent_endpoint *endpoint,
                     struct agent **ret_agent, struct tt_err *err)
{
    struct tt_api_worker *worker = rq->worker;
    struct agents *agents = api_state(worker, &api_log_feature);
    struct agent *agent = agent_find(agents, endpoint);
    if (!has_node_share(agents, rq, agent)) {
        return TT_FAIL(err, TT_EBUSY, "log requests are open to too many nodes");
    }
    if (agent) {
        *ret_agent = agent;
        return TT_OK;
    }
    if (agents->count >= AGENTS_MAX) {
        close_idle_agent(agents); /* has_node_share has verified that one is idle */
    }
    char uri[TT_AGENT_HOST_SIZE];
    int r = tt_agent_endpoint_identity(rq->worker->api->config.cluster_name, endpoint, uri, err);
    if (r) {
        return r;
    }
    agent = TT_NEW(struct agent);
    agent->endpoint = *endpoint;
    agent->agents = agents;
    struct tt_http_client_config config = {.loop = worker->loop,
                                           .tls = worker->api->config.client_tls,
                                           .host = agent->endpoint.host,
                                           .port = agent->endpoint.port,
                                           .server_name = uri,
                                           .streams_max = STREAMS_MAX,
                                           .idle_timeout_ms = AGENT_IDLE_MS};
    r = tt_http_client_new(&config, &agent->client, err);
    if (r) {
        tt_free(agent);
        return r;
    }
    agent->shares = tt_share_pool_new(STREAMS_MAX);
    tt_list_push_back(&agents->all, &agent->link);
    agents->count++;
    api_worker_hold(worker);
    *ret_agent = agent;
    return TT_OK;
}

/* ---- streaming ---- */

static void clear_buffer(struct log_call *log)
{
    TT_ASSERT(log->agents->buffered >= log->buffered.len);
    log->agents->buffered -= log->buffered.len;
    tt_buf_reset(&log->buffered);
}

static void log_free(struct log_call *log)
{
    clear_buffer(log);
    tt_list_remove(&log->link);
    tt_share_release(log->share);
    tt_http_call_fini(&log->call);
    tt_buf_fini(&log->path);
    tt_buf_fini(&log->buffered);
    tt_free(log);
}

static void log_cleanup(struct api_request *rq)
{
    struct log_call *log = rq->op;
    if (!log) {
        return;
    }
    rq->op = NULL;
    if (log->done) { /* the call has completed, so nothing else will free it */
        log_free(log);
        return;
    }
    log->rq = NULL;
    tt_http_call_cancel(&log->call);
}

/* Writes the buffered bytes. On TT_EBUSY, nothing was written. */
static int log_write(const struct log_call *log)
{
    struct tt_http_part part = {.bytes = tt_buf_view(&log->buffered)};
    if (!log->is_socket) {
        return tt_http_stream_write(log->rq->ex, &part, 1);
    }
    TT_AUTO_BUF struct tt_buf message;
    tt_buf_init(&message, BUFFER_MAX + 16);
    tt_websocket_put(&message, TT_WEBSOCKET_BINARY, TT_STR(""), part.bytes);
    part.bytes = tt_buf_view(&message);
    return tt_http_stream_write(log->rq->ex, &part, 1);
}

static void end_socket(struct api_request *rq)
{
    TT_AUTO_BUF struct tt_buf message;
    tt_buf_init(&message, 16);
    /* Status 1000. */
    tt_websocket_put(&message, TT_WEBSOCKET_CLOSE, TT_STR("\x03\xe8"), TT_STR(""));
    const struct tt_http_part part = {.bytes = tt_buf_view(&message)};
    /* Closing the connection also signals the end. */
    TT_IGNORE(tt_http_stream_write(rq->ex, &part, 1));
}

/* Sends as much as the client accepts, and ends the stream once the log is complete. */
static void log_flush(struct log_call *log)
{
    struct api_request *rq = log->rq;
    if (!rq || !log->streaming) {
        return;
    }
    if (log->buffered.len > 0) {
        if (log_write(log) == TT_EBUSY) {
            if (log->buffered.len >= PAUSE_SIZE || log->agents->buffered >= WORKER_PAUSE_SIZE) {
                tt_http_call_pause(&log->call, true);
            }
            return;
        }
        clear_buffer(log);
    }
    if (log->call.is_paused) {
        tt_http_call_pause(&log->call, false);
    }
    if (log->done) {
        rq->op = NULL;
        if (log->is_socket) {
            end_socket(rq);
        }
        api_stream_end(rq);
        log_free(log);
    }
}

static void log_drained(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    struct api_request *rq = tt_http_user(ex);
    if (tt_sm_state(&rq->sm) == API_STREAMING && rq->op) {
        log_flush(rq->op);
    }
}

/* Ignores data from the client. Its disconnect ends the connection. */
static void ignore_data(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    (void)ctx;
    (void)ex;
    (void)bytes;
}

static void begin_socket(struct log_call *log)
{
    char accept[TT_WEBSOCKET_ACCEPT_SIZE];
    struct tt_http_header headers[2] = {{TT_STR("sec-websocket-accept"), TT_STR("")},
                                        {TT_STR("sec-websocket-protocol"), TT_STR(LOG_PROTOCOL)}};
    const struct tt_http_request *http = log->rq->http;
    struct tt_str offered = tt_http_handshake(http, "sec-websocket-protocol");
    tt_websocket_accept(tt_http_handshake(http, "sec-websocket-key"), accept);
    headers[0].value = tt_str_c(accept);
    const struct tt_http_upgrade upgrade = {headers, offered.len > 0 ? 2 : 1, ignore_data,
                                            log_drained};
    api_stream_upgrade(log->rq, &upgrade);
}

static void log_started(struct tt_http_call *call)
{
    struct log_call *log = call->ctx;
    if (log->rq && call->status == 200) {
        log->streaming = true;
        if (log->is_socket) {
            begin_socket(log);
        } else {
            api_stream_begin(log->rq, "text/plain", log_drained);
        }
    }
}

/* Reports whether the worker buffers too much, and the log's namespace is a main cause. */
static bool is_over_share(const struct log_call *log)
{
    enum { SHARE_DIVISOR = 8 };
    const struct agents *agents = log->agents;
    size_t own = 0;
    if (log->buffered.len == 0 || agents->buffered <= WORKER_BUFFER_MAX) {
        return false;
    }
    for (struct tt_list *node = agents->logs.next; node != &agents->logs; node = node->next) {
        const struct log_call *other = TT_CONTAINER_OF(node, struct log_call, link);
        if (other->rq && tt_str_eq(other->rq->path.ns, log->rq->path.ns)) {
            own += other->buffered.len;
        }
    }
    return own > WORKER_BUFFER_MAX / SHARE_DIVISOR;
}

static void log_data(struct tt_http_call *call, struct tt_str bytes)
{
    struct log_call *log = call->ctx;
    struct agents *agents = log->agents;
    size_t before = log->buffered.len;
    if (!log->rq) {
        return;
    }
    tt_buf_str(&log->buffered, bytes);
    agents->buffered += log->buffered.len - before;
    if (tt_buf_ok(&log->buffered)) {
        log_flush(log);
    }
    if (!log->rq || (tt_buf_ok(&log->buffered) && !is_over_share(log))) {
        return;
    }
    struct api_request *rq = log->rq;
    if (log->streaming) {
        rq->op = NULL;
        log->rq = NULL;
        api_stream_abort(rq); /* the client is too slow; a gap would go unnoticed */
    }
    tt_http_call_cancel(call);
}

/* Fails the request with the agent's error, when the agent did not respond with 200. */
static void log_failed(struct log_call *log, const struct tt_err *cause)
{
    struct api_request *rq = log->rq;
    struct tt_err err;
    tt_err_init(&err);
    int status = log->call.status;
    if (cause) {
        char text[512];
        (void)tt_err_format(cause, text, sizeof text); /* truncation is harmless */
        (void)TT_FAIL(&err, TT_EUNAVAILABLE, "the agent of node %s cannot be reached: %s",
                      log->agent->endpoint.node, text);
    } else {
        int code = status == 404 ? TT_ENOTFOUND : status == 400 ? TT_EBADREQUEST : TT_EUNAVAILABLE;
        (void)TT_FAIL(&err, code, "%.*s", (int)(log->buffered.len > 200 ? 200 : log->buffered.len),
                      log->buffered.ptr ? log->buffered.ptr : "");
    }
    rq->op = NULL;
    log->rq = NULL;
    api_fail(rq, &err);
}

static void log_done(struct tt_http_call *call, const struct tt_err *err)
{
    struct log_call *log = call->ctx;
    tt_share_release(TT_TAKE(log->share));
    log->agent->calls--;
    log->agent->used_ms = api_now_ms(log->agent->agents->worker);
    if (log->rq && !log->streaming) {
        log_failed(log, err);
    } else if (log->rq && err) {
        struct api_request *rq = log->rq;
        rq->op = NULL;
        log->rq = NULL;
        api_stream_abort(rq);
    }
    log->done = true;
    if (log->rq) {
        log_flush(log); /* frees it now or when the client drains */
    } else {
        log_free(log);
    }
}

/* ---- start ---- */

static int start_call(struct api_request *rq, struct agent *agent, yyjson_val *pod,
                      struct tt_str container, struct tt_err *err)
{
    struct tt_share *share = tt_share_take(agent->shares, rq->path.ns);
    if (!share) {
        return TT_FAIL(err, TT_EBUSY,
                       "namespace %.*s has used its share of this node's concurrent log streams",
                       TT_STR_ARG(rq->path.ns));
    }
    struct log_call *log = TT_NEW(struct log_call);
    tt_list_push_back(&agent->agents->logs, &log->link);
    log->share = share;
    log->agent = agent;
    log->agents = agent->agents;
    log->rq = rq;
    log->is_socket = rq->http->upgrade.len > 0;
    tt_buf_init(&log->path, 8192);
    tt_buf_init(&log->buffered, BUFFER_MAX);
    api_log_path(&rq->query, pod, container, &log->path);
    log->call.method = "GET";
    log->call.path = tt_buf_view(&log->path);
    log->call.timeout_ms = rq->query.follow ? 0 : CALL_TIMEOUT_MS;
    log->call.started = log_started;
    log->call.data = log_data;
    log->call.done = log_done;
    log->call.ctx = log;
    int r = tt_buf_ok(&log->path) ? tt_http_call_start(agent->client, &log->call, err)
                                  : api_no_memory(err);
    if (r) {
        log_free(log);
        return r;
    }
    agent->calls++;
    agent->used_ms = api_now_ms(rq->worker);
    rq->op = log;
    rq->cleanup = log_cleanup;
    return TT_OK;
}

static int log_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_str container = TT_STR_NONE;
    struct tt_agent_endpoint endpoint;
    struct agent *agent = NULL;
    yyjson_val *pod = NULL;
    int r = api_pod_agent(rq, version, &pod, &endpoint, err);
    r = r ? r : api_pod_container(rq, pod, &container, err);
    r = r ? r : agent_get(rq, &endpoint, &agent, err);
    return r ? r : start_call(rq, agent, pod, container, err);
}

/* Accepts only the WebSocket subprotocol that carries raw bytes. */
static int check_socket(const struct tt_http_request *http, struct tt_err *err)
{
    struct tt_str offered = tt_http_handshake(http, "sec-websocket-protocol");
    bool is_known = offered.len == 0 || tt_str_find_str(offered, TT_STR(LOG_PROTOCOL)) >= 0;
    return http->upgrade.len == 0 ||
                   (tt_str_eq_nocase(http->upgrade, TT_STR("websocket")) && is_known)
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST,
                         "logs are served as text, or over WebSocket as " LOG_PROTOCOL);
}

static int handle_log(struct api_request *rq, struct tt_err *err)
{
    int r = check_socket(rq->http, err);
    if (r) {
        return r;
    }
    if (!rq->worker->api->config.client_tls) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "this server has no client certificate for connecting to agents");
    }
    if (tt_str_eq_c(rq->path.resource, "pods")) {
        api_barrier(rq, log_from);
        return TT_OK;
    }
    return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
}

/* ---- feature ---- */

static int open_agents(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)err;
    struct agents *agents = TT_NEW(struct agents);
    agents->worker = worker;
    tt_list_init(&agents->all);
    tt_list_init(&agents->logs);
    *ret_state = agents;
    return TT_OK;
}

static void tick_agents(void *state, struct tt_version *version)
{
    (void)version;
    struct agents *agents = state;
    uint64_t now_ms = api_now_ms(agents->worker);
    struct tt_list *next;
    for (struct tt_list *node = agents->all.next; node != &agents->all; node = next) {
        next = node->next;
        struct agent *agent = TT_CONTAINER_OF(node, struct agent, link);
        if (agent->calls == 0 && now_ms - agent->used_ms > AGENT_IDLE_MS) {
            agent_close(agent);
        }
    }
}

static void close_agents(void *state)
{
    struct agents *agents = state;
    while (!tt_list_empty(&agents->all)) {
        agent_close(TT_CONTAINER_OF(agents->all.next, struct agent, link));
    }
}

static void free_agents(void *state)
{
    struct agents *agents = state;
    TT_ASSERT(agents->count == 0);
    tt_free(agents);
}

static const struct api_operation operations[] = {{TT_VERB_GET, "log", NULL, handle_log}};
const struct api_feature api_log_feature = {.name = "logs",
                                            API_OPERATIONS(operations),
                                            .open = open_agents,
                                            .tick = tick_agents,
                                            .close = close_agents,
                                            .free = free_agents};
