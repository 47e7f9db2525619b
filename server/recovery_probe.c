/* Each round requests the cluster ID from one --join address after the other. The requests are
 * anonymous, because the recovered cluster may have revoked this server's certificate or retired
 * its CA.
 *
 * An address does not identify a member, and a node's certificate can be valid for the same host. A
 * response that reports a recovery is therefore only a claim. The request is repeated on a
 * connection that requires the certificate of the claimed member, and only that response fences
 * this server. */
#include "server/recovery_probe.h"

#include "api/client/kubeconfig.h"
#include "lib/http/client.h"
#include "lib/json/json.h"
#include "lib/tls/identity.h"
#include "raft/storage/fence.h"

enum {
    ROUND_MS = 15000,
    REQUEST_TIMEOUT_MS = 2000,
    RESPONSE_SIZE_MAX = 64 << 10,
    ARENA_MAX = 1 << 20,
    IDENTITY_SIZE = 512
};

struct server_recovery_probe {
    struct server_recovery_probe_config config;
    struct tt_str urls; /* the rest of --join in this round */
    struct tt_endpoint endpoint;
    char identity[IDENTITY_SIZE];  /* that `endpoint` must prove; "" for its first request */
    struct tt_http_client *client; /* owned; NULL unless a request is running */
    struct tt_http_call call;
    uint64_t due_ms; /* monotonic; start of the next round; UINT64_MAX during a round */
    bool is_stopped;
};

static void continue_round(void *ctx);

static void close_client(struct server_recovery_probe *probe)
{
    if (probe->client != NULL) {
        tt_http_client_close(TT_TAKE(probe->client), continue_round, probe);
    }
}

/* Reports whether `name` is another member that has a log, as the peer link requires too. */
static bool may_fence(const struct tt_cluster_status *status, struct tt_str name)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct tt_member *member = &status->members[i];
        if (tt_str_eq_c(name, member->name)) {
            return member->id != status->self_id && member->role != TT_ROLE_SPARE;
        }
    }
    return false;
}

static void fence(const struct server_recovery_probe *probe, struct tt_str successor)
{
    TT_AUTO_FREE char *dir = tt_xasprintf("%s/member", probe->config.options->data_dir);
    TT_AUTO_FREE char *id = tt_str_xdup(successor);
    struct tt_err err;
    tt_err_init(&err);
    if (tt_fence_member(tt_disk_system(), dir, id, &err) != TT_OK) {
        probe->config.fatal(NULL, &err);
    }
}

/* Evaluates a response. Returns true if the request must be repeated with probe->identity. */
static bool handle_identity(struct server_recovery_probe *probe, struct tt_str body)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    struct tt_cluster_status status;
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, body, &doc, NULL) != TT_OK) {
        return false;
    }
    struct tt_str id = tt_json_get_str(yyjson_doc_get_root(doc), "clusterId");
    struct tt_str name = tt_json_get_str(yyjson_doc_get_root(doc), "self");
    probe->config.cluster->status(probe->config.cluster, &status);
    if (!tt_cluster_id_supersedes(id, tt_str_c(status.cluster_id)) || !may_fence(&status, name)) {
        return false;
    }
    if (probe->identity[0] != '\0') {
        fence(probe, id);
        return false;
    }
    return tt_identity_format(probe->config.trust_domain, TT_IDENTITY_SERVER, name, probe->identity,
                              sizeof probe->identity, NULL) == TT_OK;
}

static void on_done(struct tt_http_call *call, const struct tt_err *err)
{
    struct server_recovery_probe *probe = call->ctx;
    if (err != NULL || call->status != 200 ||
        !handle_identity(probe, tt_buf_view(&call->response))) {
        probe->identity[0] = '\0';
    }
    close_client(probe);
}

/* Sends a request to probe->endpoint. Returns true if continue_round will be called afterwards. */
static bool send_request(struct server_recovery_probe *probe)
{
    const struct tt_http_client_config config = {
        .loop = probe->config.loop,
        .tls = probe->config.tls,
        .host = probe->endpoint.host,
        .port = probe->endpoint.port,
        .server_name = probe->identity[0] != '\0' ? probe->identity : probe->endpoint.host,
        .is_anonymous = true};
    if (tt_http_client_new(&config, &probe->client, NULL) != TT_OK) {
        probe->identity[0] = '\0';
        return false;
    }
    tt_http_call_fini(&probe->call);
    probe->call = (struct tt_http_call){.method = "GET",
                                        .path = TT_STR("/tutti/v1/cluster/identity"),
                                        .timeout_ms = REQUEST_TIMEOUT_MS,
                                        .response_size_max = RESPONSE_SIZE_MAX,
                                        .done = on_done,
                                        .ctx = probe};
    if (tt_http_call_start(probe->client, &probe->call, NULL) != TT_OK) {
        probe->identity[0] = '\0';
        close_client(probe);
    }
    return true;
}

static void continue_round(void *ctx)
{
    struct server_recovery_probe *probe = ctx;
    struct tt_str url;
    if (probe->is_stopped || (probe->identity[0] != '\0' && send_request(probe))) {
        return;
    }
    while (probe->urls.len > 0 && tt_str_cut(&probe->urls, ',', &url)) {
        if (tt_endpoint_parse(url, &probe->endpoint, NULL) == TT_OK && send_request(probe)) {
            return;
        }
    }
    probe->due_ms = tt_loop_now_ms(probe->config.loop) + ROUND_MS;
}

struct server_recovery_probe *
server_recovery_probe_new(const struct server_recovery_probe_config *config)
{
    struct server_recovery_probe *probe = TT_NEW(struct server_recovery_probe);
    probe->config = *config;
    return probe;
}

void server_recovery_probe_tick(struct server_recovery_probe *probe)
{
    const char *join = probe->config.options->join;
    if (join == NULL || tt_loop_now_ms(probe->config.loop) < probe->due_ms) {
        return;
    }
    probe->urls = tt_str_c(join);
    probe->due_ms = UINT64_MAX;
    continue_round(probe);
}

void server_recovery_probe_stop(struct server_recovery_probe *probe)
{
    probe->is_stopped = true;
    close_client(probe);
}

void server_recovery_probe_free(struct server_recovery_probe *probe)
{
    if (probe != NULL) {
        tt_http_call_fini(&probe->call);
        tt_free(probe);
    }
}
