/* Serves GET /tutti/v1/doctor (model/view/doctor/doctor.h).
 *
 * Happy path: the server requests the leader's status and every member's metrics, with its own
 * certificate, so the caller must be permitted to read both. Nodes are read with the caller's
 * permissions from the local version. Nothing waits for a quorum.
 *
 * Failure: a member that does not respond is a finding. Without a leader that responds, this
 * server's status is used, and the nodes are not checked. The calls outlive a client that
 * disconnects, by at most CALL_TIMEOUT_MS. */
#include "model/view/doctor/doctor.h"

#include "api/routes/views/features.h"
#include "api/routes/views/view.h"
#include "api/serve/worker.h"
#include "base/elide.h"
#include "base/host_port.h"
#include "lib/http/client.h"
#include "lib/tls/identity.h"

enum { CALL_TIMEOUT_MS = 3000, RESPONSE_SIZE_MAX = 8 << 20, IDENTITY_SIZE = 512 };

/* One request to a member, on a connection of its own. */
struct probe {
    struct tt_http_call call;
    struct tt_http_client *client;
    struct examination *owner;
    bool has_response;
    char *tls_error; /* owned; NULL unless TLS failed */
};
struct examination {
    struct tt_api_worker *worker;
    struct api_request *rq; /* NULL after the request has ended */
    struct tt_cluster_status local;
    struct probe leader, self;            /* for the status */
    struct probe metrics[TT_MEMBERS_MAX]; /* indexed like local.members */
    uint32_t pending;                     /* probes whose client has not closed yet */
    uint64_t began_ms;                    /* monotonic */
};

static struct tt_str response_of(const struct probe *probe)
{
    return probe->has_response ? tt_buf_view(&probe->call.response) : TT_STR("");
}

static const struct probe *find_metrics_probe(const struct examination *exam, struct tt_str name)
{
    for (uint32_t i = 0; i < exam->local.member_count; i++) {
        if (tt_str_eq_c(name, exam->local.members[i].name)) {
            return &exam->metrics[i];
        }
    }
    return NULL;
}

static void probe_fini(struct probe *probe)
{
    tt_http_call_fini(&probe->call);
    tt_free(probe->tls_error);
}

/* Reads the nodes, and their Leases and the Quarantines if the caller may. */
static int read_objects(const struct tt_view_reader *reader, struct tt_doctor_input *input,
                        struct tt_err *err)
{
    const struct tt_view_list nodes = {TT_STR("v1"), .plural = TT_STR("nodes")};
    const struct tt_view_list leases = {TT_STR("coordination.k8s.io/v1"), TT_STR("leases"),
                                        .ns = TT_STR("kube-node-lease")};
    const struct tt_view_list quarantines = {TT_STR("infra.tutti.dev/v1"),
                                             .plural = TT_STR("quarantines")};
    TT_IGNORE(reader->list(reader->ctx, &quarantines, &input->quarantines, NULL));
    TT_IGNORE(reader->list(reader->ctx, &leases, &input->leases, NULL));
    return reader->list(reader->ctx, &nodes, &input->nodes, err);
}

static int respond(struct examination *exam, struct tt_err *err)
{
    struct api_request *rq = exam->rq;
    struct tt_str status = response_of(exam->leader.has_response ? &exam->leader : &exam->self);
    struct tt_str metrics[TT_MEMBERS_MAX];
    char *tls_errors[TT_MEMBERS_MAX];
    yyjson_doc *doc = NULL;
    yyjson_val *member;
    size_t i, n;
    if (status.len == 0 || tt_json_read(rq->arena, status, &doc, NULL) != TT_OK ||
        yyjson_arr_size(tt_json_get(yyjson_doc_get_root(doc), "members")) > TT_MEMBERS_MAX) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "this server cannot reach the leader's API address or its own");
    }
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    struct api_view_context view;
    api_view_context_init(&view, rq, version, rq->kinds);
    struct tt_doctor_input input = {.status = yyjson_doc_get_root(doc),
                                    .metrics = metrics,
                                    .tls_errors = tls_errors,
                                    .reader = &view.reader,
                                    .leases_age_s =
                                        (api_now_ms(rq->worker) - exam->began_ms) / 1000,
                                    .now_s = view.reader.now_ms / 1000};
    yyjson_arr_foreach(yyjson_obj_get(input.status, "members"), i, n, member)
    {
        const struct probe *probe = find_metrics_probe(exam, tt_json_get_str(member, "name"));
        metrics[i] = probe != NULL ? response_of(probe) : TT_STR("");
        tls_errors[i] = probe != NULL ? probe->tls_error : NULL;
    }
    bool is_incomplete = tt_json_get_str(input.status, "leader").len > 0 &&
                         read_objects(&view.reader, &input, err) != TT_OK;
    TT_AUTO_FREE char *incomplete = is_incomplete ? tt_err_text(err) : NULL;
    TT_AUTO_BUF struct tt_buf out;
    input.incomplete = incomplete;
    tt_err_init(err);
    tt_buf_init(&out, RESPONSE_SIZE_MAX);
    tt_doctor_write(&input, &out);
    tt_arena_free(view.arena);
    if (!tt_buf_ok(&out)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the diagnosis is too large");
    }
    api_respond_json(rq, 200, tt_buf_view(&out));
    return TT_OK;
}

/* Counts one probe as finished. After the last one, responds and frees the examination. */
static void finish_one(void *ctx)
{
    struct examination *exam = ctx;
    struct tt_err err;
    if (--exam->pending > 0) {
        return;
    }
    if (exam->rq != NULL) {
        struct tt_cpu_step step = tt_cpu_share_begin(exam->worker->cpu, exam->rq->account);
        exam->rq->cleanup = NULL;
        tt_err_init(&err);
        api_settle(exam->rq, respond(exam, &err), &err);
        tt_cpu_share_end(exam->worker->cpu, step);
    }
    probe_fini(&exam->leader);
    probe_fini(&exam->self);
    for (size_t i = 0; i < TT_MEMBERS_MAX; i++) {
        probe_fini(&exam->metrics[i]);
    }
    api_worker_release(exam->worker);
    tt_free(exam);
}

static void on_done(struct tt_http_call *call, const struct tt_err *cause)
{
    struct probe *probe = call->ctx;
    probe->has_response = cause == NULL && call->status == 200;
    probe->tls_error = cause != NULL && cause->code == TT_ETLS ? tt_err_text(cause) : NULL;
    tt_http_client_close(probe->client, finish_one, probe->owner);
}

/* Starts a probe. One that cannot start has no response. */
static void start(struct examination *exam, struct probe *probe, const struct tt_member *member,
                  const char *path)
{
    const struct tt_api_config *api = &exam->worker->api->config;
    char identity[IDENTITY_SIZE], host[TT_ADDRESS_SIZE];
    struct tt_http_client_config config = {
        .loop = exam->worker->loop, .tls = api->client_tls, .host = host, .server_name = identity};
    if (config.tls == NULL ||
        tt_host_port(member->api_address, host, sizeof host, &config.port, NULL) != TT_OK ||
        tt_identity_format(api->cluster_name, TT_IDENTITY_SERVER, tt_str_c(member->name), identity,
                           sizeof identity, NULL) != TT_OK ||
        tt_http_client_new(&config, &probe->client, NULL) != TT_OK) {
        return;
    }
    probe->owner = exam;
    probe->call = (struct tt_http_call){.method = "GET",
                                        .path = tt_str_c(path),
                                        .timeout_ms = CALL_TIMEOUT_MS,
                                        .response_size_max = RESPONSE_SIZE_MAX,
                                        .done = on_done,
                                        .ctx = probe};
    exam->pending++;
    if (tt_http_call_start(probe->client, &probe->call, NULL) != TT_OK) {
        tt_http_client_close(probe->client, finish_one, exam);
    }
}

static void detach(struct api_request *rq)
{
    ((struct examination *)rq->op)->rq = NULL;
}

static int authorize_sources(struct api_request *rq, struct tt_err *err)
{
    const struct tt_auth_basis basis = {NULL, api_rbac_index(rq->worker)};
    struct tt_auth_request request = {
        .access = TT_ACCESS_MEMBERS, .verb = TT_VERB_GET, .path = TT_STR("/tutti/v1/cluster")};
    int r = tt_authorize(&rq->subject, &request, &basis, NULL, err);
    request.access = TT_ACCESS_OPERATIONS;
    request.path = TT_STR("/metrics");
    return r != TT_OK ? r : tt_authorize(&rq->subject, &request, &basis, NULL, err);
}

static int handle_doctor(struct api_request *rq, struct tt_err *err)
{
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    int r = authorize_sources(rq, err);
    if (r != TT_OK) {
        return r;
    }
    r = api_tunnel_acquire(rq, err);
    if (r != TT_OK) {
        return r;
    }
    struct examination *exam = TT_NEW(struct examination);
    exam->worker = rq->worker;
    exam->rq = rq;
    exam->began_ms = api_now_ms(rq->worker);
    exam->pending = 1;
    rq->op = exam;
    rq->cleanup = detach;
    api_worker_hold(rq->worker);
    cluster->status(cluster, &exam->local);
    for (uint32_t i = 0; i < exam->local.member_count; i++) {
        const struct tt_member *member = &exam->local.members[i];
        if (member->id == exam->local.self_id) {
            start(exam, &exam->self, member, "/tutti/v1/cluster");
        } else if (member->id == exam->local.leader_id) {
            start(exam, &exam->leader, member, "/tutti/v1/cluster");
        }
        start(exam, &exam->metrics[i], member, "/metrics");
    }
    finish_one(exam);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/doctor", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_doctor},
};
const struct api_feature api_doctor_feature = {.name = "doctor", API_ROUTES(routes)};
