/* Sends one HTTP call per request and responds with its status and body. The peer must present the
 * certificate of the member or node. A call outlives a client that disconnects. A request from a
 * server is never relayed to the leader, so that two servers cannot form a loop. */
#include "api/routes/metrics/relay.h"

#include "api/resolver/agent.h"
#include "api/routes/features.h"
#include "api/routes/pods/connect.h"
#include "api/serve/throttle.h"
#include "base/host_port.h"
#include "base/map.h"
#include "lib/http/client.h"
#include "lib/http/gateway.h"
#include "lib/http/uri.h"
#include "lib/tls/identity.h"

/* The first parameter of a request that is relayed to the leader: the caller's CPU account. */
#define ACCOUNT_PARAMETER "cpuAccount"

enum {
    PEERS_MAX = 8192,
    IDLE_MS = 90000,
    TIMEOUT_MS = 10000,
    AGENT_RESPONSE_MAX = 16 << 20,
    /* The leader sees all callers as one client, so they wait for each other's calls. */
    ACCOUNT_CALLS_MAX = 4,
};

struct relay {
    struct tt_api_worker *worker;
    struct tt_map *peers; /* "identity host port method" -> struct peer */
    uint64_t swept_ms;
};
struct peer {
    struct tt_api_worker *worker;
    struct tt_http_client *client; /* closing it frees this struct */
    uint64_t used_ms;
};
struct destination {
    const char *identity;
    const char *host;
    uint16_t port;
    const char *path;
    bool is_agent;
};
struct relayed {
    struct tt_http_call call;
    struct api_request *rq; /* NULL after the request has ended */
    struct tt_http_header accept;
    const char *type; /* of the response; static */
    bool is_agent;
    char text[]; /* the path, the Accept header and the body */
};

static void peer_closed(void *ctx)
{
    struct peer *peer = ctx;
    struct tt_api_worker *worker = peer->worker;
    tt_free(peer);
    api_worker_release(worker);
}

static void peer_close(void *value)
{
    struct peer *peer = value;
    tt_http_client_close(peer->client, peer_closed, peer);
}

int api_relay_open(struct tt_api_worker *worker, void **ret_relay, struct tt_err *err)
{
    (void)err;
    struct relay *relay = TT_NEW(struct relay);
    relay->worker = worker;
    relay->peers = tt_map_new(PEERS_MAX, peer_close);
    *ret_relay = relay;
    return TT_OK;
}

void api_relay_tick(void *state, struct tt_version *version)
{
    (void)version;
    struct relay *relay = state;
    uint64_t now_ms = api_now_ms(relay->worker);
    if (relay->peers == NULL || now_ms - relay->swept_ms < IDLE_MS) {
        return;
    }
    relay->swept_ms = now_ms;
    struct tt_str key;
    void *value;
    for (size_t at = 0; tt_map_next(relay->peers, &at, &key, &value);) {
        if (now_ms - ((const struct peer *)value)->used_ms > IDLE_MS) {
            tt_map_remove(relay->peers, key);
        }
    }
}

void api_relay_close(void *state)
{
    struct relay *relay = state;
    tt_map_free(TT_TAKE(relay->peers));
}

static int open_peer(struct api_request *rq, const struct destination *to, struct peer **ret_peer,
                     struct tt_err *err)
{
    struct relay *relay = api_state(rq->worker, &api_metrics_feature);
    /* The reports of nodes have their own connection, so that no user's read delays them. */
    struct tt_str key = tt_str_c(tt_arena_printf(rq->arena, "%s %s %u %d", to->identity, to->host,
                                                 to->port, (int)rq->http->method));
    *ret_peer = tt_map_get(relay->peers, key);
    if (*ret_peer != NULL) {
        return TT_OK;
    }
    const struct tt_http_client_config config = {
        .loop = rq->worker->loop,
        .tls = rq->worker->api->config.client_tls,
        .host = to->host,
        .port = to->port,
        .server_name = to->identity,
        /* A scrape of every node must not keep a descriptor open for each. */
        .idle_timeout_ms = to->is_agent ? 1000 : IDLE_MS};
    if (key.len == 0 || config.tls == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "this server cannot connect to %s", to->identity);
    }
    struct tt_http_client *client = NULL;
    int r = tt_http_client_new(&config, &client, err);
    if (r != TT_OK) {
        return r;
    }
    struct peer *peer = TT_NEW(struct peer);
    *peer = (struct peer){.worker = rq->worker, .client = client};
    api_worker_hold(rq->worker);
    r = tt_map_set(relay->peers, key, peer, err);
    if (r != TT_OK) {
        peer_close(peer);
        return r;
    }
    *ret_peer = peer;
    return TT_OK;
}

static void relayed_header(struct tt_http_call *call, struct tt_str name, struct tt_str value,
                           bool trailer)
{
    struct relayed *relayed = call->ctx;
    /* An agent must not serve active content, such as HTML, from the API's origin. */
    if (!trailer && tt_str_eq_c(name, "content-type") &&
        tt_str_starts(value, TT_STR("text/plain"))) {
        relayed->type = "text/plain; version=0.0.4";
    }
}

static void relayed_done(struct tt_http_call *call, const struct tt_err *cause)
{
    struct relayed *relayed = call->ctx;
    struct api_request *rq = relayed->rq;
    if (rq != NULL) {
        rq->op = NULL;
        struct tt_err err;
        tt_err_init(&err);
        if (cause == NULL && call->status == 429 && !relayed->is_agent) { /* adds Retry-After */
            TT_IGNORE(TT_FAIL(&err, TT_EBUSY,
                              "Too many requests: the leader is busy, or you have exceeded your "
                              "share of its CPU time"));
            api_fail(rq, &err);
        } else if (cause == NULL) {
            api_respond_typed(rq, call->status, relayed->type, tt_buf_view(&call->response));
        } else {
            TT_IGNORE(TT_FAIL(&err, TT_EUNAVAILABLE, "cannot reach the %s: %s",
                              relayed->is_agent ? "node's agent" : "leader", tt_err_cause(cause)));
            api_fail(rq, &err);
        }
    }
    tt_http_call_fini(call);
    tt_free(relayed);
}

static void relayed_cleanup(struct api_request *rq)
{
    struct relayed *relayed = TT_TAKE(rq->op);
    if (relayed != NULL) {
        relayed->rq = NULL;
        tt_http_call_cancel(&relayed->call);
    }
}

static struct tt_str keep(char **at, struct tt_str text)
{
    struct tt_str copy = tt_str(*at, text.len);
    if (text.len > 0) {
        memcpy(*at, text.ptr, text.len);
    }
    *at += text.len;
    return copy;
}

static int relay_to(struct api_request *rq, const struct destination *to, struct tt_err *err)
{
    if (to->path == NULL) {
        return api_no_memory(err);
    }
    struct peer *peer = NULL;
    int r = open_peer(rq, to, &peer, err);
    if (r != TT_OK) {
        return r;
    }
    peer->used_ms = api_now_ms(rq->worker);
    const struct tt_http_request *http = rq->http;
    bool is_post = http->method == TT_HTTP_POST;
    struct tt_str body = is_post ? http->body : TT_STR("");
    struct relayed *relayed =
        tt_xcalloc(1, sizeof *relayed + strlen(to->path) + http->accept.len + body.len);
    char *at = relayed->text;
    relayed->rq = rq;
    relayed->is_agent = to->is_agent;
    relayed->type = "application/json";
    relayed->accept = (struct tt_http_header){TT_STR("accept"), keep(&at, http->accept)};
    relayed->call =
        (struct tt_http_call){.method = is_post ? "POST" : "GET",
                              .headers = &relayed->accept,
                              .header_count = http->accept.len > 0,
                              .timeout_ms = TIMEOUT_MS,
                              .response_size_max = to->is_agent ? AGENT_RESPONSE_MAX : 0,
                              .header = relayed_header,
                              .done = relayed_done,
                              .ctx = relayed};
    relayed->call.path = keep(&at, tt_str_c(to->path));
    relayed->call.body = keep(&at, body);
    r = tt_http_call_start(peer->client, &relayed->call, err);
    if (r != TT_OK) {
        tt_free(relayed);
        return r;
    }
    rq->op = relayed;
    rq->cleanup = relayed_cleanup;
    return TT_OK;
}

/* Reserves a slot for a user's read, whose response can be large. */
static int admit_read(struct api_request *rq, struct tt_err *err)
{
    const struct tt_list *all = &rq->worker->tunnels.requests;
    size_t count = 0;
    for (struct tt_list *at = all->next; at != all; at = at->next) {
        const struct api_request *other = TT_CONTAINER_OF(at, struct api_request, tunnel);
        const struct relayed *relayed = other->cleanup == relayed_cleanup ? other->op : NULL;
        count += relayed != NULL && !relayed->is_agent && other->account == rq->account;
    }
    if (rq->account != TT_CPU_EXEMPT && count >= ACCOUNT_CALLS_MAX) {
        return TT_FAIL(err, TT_EBUSY,
                       "Too many requests: %d of your requests for metrics are waiting for the "
                       "leader; send fewer at a time",
                       ACCOUNT_CALLS_MAX);
    }
    return api_tunnel_acquire(rq, err);
}

static int relay_to_member(struct api_request *rq, const struct tt_member *member,
                           struct tt_err *err)
{
    char identity[TT_AGENT_HOST_SIZE], host[TT_ADDRESS_SIZE];
    struct destination to = {.identity = identity, .host = host};
    int r = tt_host_port(member->api_address, host, sizeof host, &to.port, err);
    if (r != TT_OK) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the leader's API address is not known yet");
    }
    r = tt_identity_format(rq->worker->api->config.cluster_name, TT_IDENTITY_SERVER,
                           tt_str_c(member->name), identity, sizeof identity, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_buf *path = &rq->worker->text;
    tt_buf_reset(path);
    tt_buf_str(path, rq->http->path);
    tt_buf_c(path, "?" ACCOUNT_PARAMETER "=");
    tt_uri_encode(path, api_throttle_relayed_name(rq));
    if (rq->http->query.len > 0) {
        tt_buf_char(path, '&');
        tt_buf_str(path, rq->http->query);
    }
    to.path = tt_buf_ok(path) ? tt_arena_strndup(rq->arena, path->ptr, path->len) : NULL;
    r = rq->http->method == TT_HTTP_GET ? admit_read(rq, err) : TT_OK; /* agents send one report */
    return r != TT_OK ? r : relay_to(rq, &to, err);
}

int api_relay_charge_caller(struct api_request *rq, struct tt_err *err)
{
    struct tt_str rest = rq->http->query, first;
    struct tt_query query;
    if (rq->subject.kind != TT_SUBJECT_SERVER || !tt_str_cut(&rest, '&', &first)) {
        return TT_OK;
    }
    int r = tt_query_parse(first, rq->arena, &query, err); /* the others are the caller's */
    const struct tt_str *name = r == TT_OK ? tt_query_get(&query, ACCOUNT_PARAMETER) : NULL;
    if (name != NULL && name->len > 0) {
        rq->account = tt_cpu_account(*name);
    }
    return r;
}

int api_relay_to_leader(struct api_request *rq, bool *ret_is_relayed, struct tt_err *err)
{
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    struct tt_cluster_status status;
    cluster->status(cluster, &status);
    *ret_is_relayed = status.state != TT_STATE_LEADER;
    if (!*ret_is_relayed) {
        return TT_OK;
    }
    for (size_t i = 0; rq->subject.kind != TT_SUBJECT_SERVER && i < status.member_count; i++) {
        if (status.members[i].id == status.leader_id && status.leader_id != status.self_id) {
            return relay_to_member(rq, &status.members[i], err);
        }
    }
    return TT_FAIL(err, TT_EUNAVAILABLE, "metrics are unavailable until a leader is elected");
}

/* Returns the node of "NAME", "NAME:PORT" or "SCHEME:NAME:PORT". An agent has only one port. */
static struct tt_str node_of(const struct api_request *rq)
{
    struct tt_str rest = rq->path.name, first = rest, second = rest;
    (void)tt_str_cut(&rest, ':', &first); /* the name is not empty */
    return tt_str_find(rest, ':') >= 0 && tt_str_cut(&rest, ':', &second) ? second : first;
}

static bool is_logs(const struct api_request *rq)
{
    return tt_str_starts(rq->path.rest, TT_STR("/logs/"));
}

/* Monitoring charts are granted nodes/proxy, which must not include the logs of every pod. */
static int authorize_logs(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_auth_basis basis = {version, api_rbac_index(rq->worker)};
    const struct tt_auth_request request = {.access = TT_ACCESS_RESOURCE,
                                            .verb = TT_VERB_GET,
                                            .group = TT_STR(""),
                                            .resource = TT_STR("nodes"),
                                            .subresource = TT_STR("log"),
                                            .ns = TT_STR(""),
                                            .name = node_of(rq)};
    return tt_authorize(&rq->subject, &request, &basis, NULL, err);
}

static int relay_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_agent_endpoint agent;
    char identity[TT_AGENT_HOST_SIZE];
    int r = is_logs(rq) ? authorize_logs(rq, version, err) : TT_OK;
    if (r == TT_OK) {
        r = tt_agent_endpoint_of(version, rq->arena, node_of(rq), &agent, err);
    }
    if (r != TT_OK) {
        return r;
    }
    r = tt_agent_endpoint_identity(rq->worker->api->config.cluster_name, &agent, identity, err);
    if (r != TT_OK) {
        return r;
    }
    r = api_tunnel_acquire(rq, err);
    if (r != TT_OK) {
        return r;
    }
    const struct destination to = {
        identity, agent.host, agent.port,
        tt_arena_strndup(rq->arena, rq->path.rest.ptr, rq->path.rest.len), true};
    return relay_to(rq, &to, err);
}

/* Serves /pods as a list of the node's pods, which is authorized again as such. */
static int list_pods(struct api_request *rq, struct tt_err *err)
{
    struct tt_http_request *http = tt_http_request_edit(rq->ex);
    struct tt_buf *query = &rq->worker->text;
    tt_buf_reset(query);
    tt_buf_c(query, "fieldSelector=spec.nodeName%3D");
    tt_uri_encode(query, node_of(rq));
    http->path = TT_STR("/api/v1/pods");
    http->query = tt_str_c(tt_arena_strndup(rq->arena, query->ptr, query->len));
    rq->kind = NULL;
    rq->key = TT_STR("");
    return http->query.len > 0 ? api_serve(rq, err) : api_no_memory(err);
}

static bool is_pods(const struct api_request *rq)
{
    return tt_str_eq_c(rq->path.rest, "/pods") || tt_str_eq_c(rq->path.rest, "/pods/");
}

static int admit_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    int r = api_connect_review(rq, version, err);
    if (r != TT_OK) {
        return r == TT_EPENDING ? api_reviews_send(rq, admit_from, err) : r;
    }
    return is_pods(rq) ? list_pods(rq, err) : relay_from(rq, version, err);
}

int api_relay_to_node(struct api_request *rq, struct tt_err *err)
{
    struct tt_str rest = rq->path.rest;
    bool is_known = is_pods(rq) || is_logs(rq) || tt_str_eq_c(rest, "/metrics/resource") ||
                    tt_str_eq_c(rest, "/stats/summary") || tt_str_eq_c(rest, "/healthz");
    if (rq->http->method != TT_HTTP_GET || !is_known) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "a node serves only GET /healthz, /logs/, /metrics/resource, /pods and "
                       "/stats/summary");
    }
    api_barrier(rq, admit_from);
    return TT_OK;
}
