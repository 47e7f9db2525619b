/* Serves health checks and metrics. /healthz and /livez succeed if this thread responds. /readyz
 * succeeds if the member makes progress and knows a leader. /metrics sums the counters of all
 * workers, using one message that visits each in turn.
 *
 * Failure: if the client disconnects, the collection still completes and frees itself. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "api/serve/worker.h"
#include "base/metrics.h"

static bool is_ready(const struct tt_cluster_status *status)
{
    return (status->state == TT_STATE_LEADER || status->state == TT_STATE_FOLLOWER) &&
           status->leader_id != 0;
}

/* Returns how long the core thread has not updated `status`, which is normally up to a second. */
static uint64_t status_age_ms(const struct api_request *rq, const struct tt_cluster_status *status)
{
    return tt_metric_age_ms(status->updated_ms, tt_clock_ms(rq->worker->api->config.clock));
}

/* Returns why the server cannot take part in commits although it runs, or NULL. */
static const char *find_stall(const struct api_request *rq, const struct tt_cluster_status *status)
{
    return status_age_ms(rq, status) >= TT_STALL_MS ? "the core thread does not respond"
           : status->sync_wait_ms >= TT_STALL_MS    ? "a sync of the log does not complete"
                                                    : NULL;
}

/* Returns this server's member entry, or NULL if it is not a member. */
static const struct tt_member *find_self(const struct tt_cluster_status *status)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        if (status->members[i].id == status->self_id) {
            return &status->members[i];
        }
    }
    return NULL;
}

static bool is_disk_short(const struct tt_cluster_status *status)
{
    const struct tt_member *self = find_self(status);
    return self != NULL && self->disk_short;
}

static void write_raft_check(const struct api_request *rq, const struct tt_cluster_status *status,
                             struct tt_buf *buf)
{
    bool has_leader = is_ready(status);
    if (rq->query.verbose || !has_leader) {
        tt_buf_printf(buf, "[%s]raft: %s, leader %s\n", has_leader ? "+" : "-",
                      tt_server_state_name(status->state), status->leader_id ? "known" : "unknown");
    }
}

static void write_rbac_check(const struct api_request *rq, bool has_rbac, struct tt_buf *buf)
{
    if (rq->query.verbose || !has_rbac) {
        tt_buf_printf(buf, "[%s]rules: roles and bindings are %s\n", has_rbac ? "+" : "-",
                      has_rbac ? "known" : "being compiled");
    }
}

static int handle_alive(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_respond_typed(rq, 200, "text/plain; charset=utf-8", TT_STR("ok"));
    return TT_OK;
}

/* Reports whether the server is a voter that cannot serve reads yet, or no longer. Another member
 * may receive no entries until it is promoted. */
static bool is_behind(const struct api_request *rq, const struct tt_cluster_status *status)
{
    const struct tt_member *self = find_self(status);
    return self != NULL && self->role == TT_ROLE_VOTER &&
           (!rq->worker->caught_up || api_is_lagging(rq->worker));
}

static int respond_ready(struct api_request *rq, struct tt_err *err)
{
    struct tt_cluster_status *status = tt_arena_alloc(rq->arena, sizeof *status);
    if (!status) {
        return api_no_memory(err);
    }
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    cluster->status(cluster, status);
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    bool has_rbac = api_rbac_is_current(rq->worker->api);
    bool has_leader = is_ready(status);
    const char *stall = find_stall(rq, status);
    bool lags = has_leader && is_behind(rq, status);
    bool ready = has_leader && has_rbac && stall == NULL && !lags;
    if (status->removed_index != 0) {
        tt_buf_printf(buf, "[-]membership: " API_REMOVED "\n", status->removed_index);
    }
    write_raft_check(rq, status, buf);
    if (stall != NULL) {
        tt_buf_printf(buf, "[-]progress: %s\n", stall);
    }
    if (lags) {
        tt_buf_c(buf, "[-]reads: the server has not caught up with the leader\n");
    }
    if (is_disk_short(status)) { /* still ready: it can read, delete and vote */
        tt_buf_printf(buf, "[!]disk: only %" PRIu64 " MiB free, too little to store new objects\n",
                      status->disk_free >> 20);
    }
    write_rbac_check(rq, has_rbac, buf);
    tt_buf_c(buf, ready ? "ok" : "not ready\n");
    api_respond_typed(rq, ready ? 200 : 503, "text/plain; charset=utf-8", tt_buf_view(buf));
    return TT_OK;
}

static void resume_ready(struct api_request *rq)
{
    struct tt_err err;
    tt_err_init(&err);
    api_settle(rq, respond_ready(rq, &err), &err);
}

/* Responds with the checks. A server that has just started first tries to get a read index. */
static int handle_ready(struct api_request *rq, struct tt_err *err)
{
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    struct tt_cluster_status status;
    cluster->status(cluster, &status);
    if (rq->worker->caught_up || !is_ready(&status) || !is_behind(rq, &status)) {
        return respond_ready(rq, err);
    }
    rq->proceed = resume_ready;
    api_barrier(rq, NULL);
    return TT_OK;
}

/* Responds with the readiness checks as Kubernetes' component SLI metric. */
static int handle_slis(struct api_request *rq, struct tt_err *err)
{
    struct tt_cluster_status *status = tt_arena_alloc(rq->arena, sizeof *status);
    if (!status) {
        return api_no_memory(err);
    }
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    cluster->status(cluster, status);
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    tt_buf_printf(buf,
                  "# HELP kubernetes_healthcheck 1 if the check of /readyz passes.\n"
                  "# TYPE kubernetes_healthcheck gauge\n"
                  "kubernetes_healthcheck{name=\"progress\",type=\"readyz\"} %d\n"
                  "kubernetes_healthcheck{name=\"raft\",type=\"readyz\"} %d\n"
                  "kubernetes_healthcheck{name=\"reads\",type=\"readyz\"} %d\n"
                  "kubernetes_healthcheck{name=\"rules\",type=\"readyz\"} %d\n",
                  find_stall(rq, status) == NULL, is_ready(status), !is_behind(rq, status),
                  api_rbac_is_current(rq->worker->api));
    api_respond_typed(rq, 200, "text/plain; version=0.0.4", tt_buf_view(buf));
    return TT_OK;
}

/* ---- metrics ---- */

/* Visits each worker's thread to add its counters, then returns to the origin. */
struct collector {
    struct tt_msg msg;            /* passed from worker to worker */
    struct tt_api_worker *origin; /* the request's worker; responds and frees */
    struct api_request *rq;       /* NULL after the client disconnects */
    struct api_metrics sum;       /* over the workers visited so far */
    uint32_t next;                /* worker to visit; UINT32_MAX when returning */
};

static void write_gauge(struct tt_buf *buf, const char *name, const char *help, uint64_t value)
{
    tt_buf_printf(buf, "# HELP %s %s\n# TYPE %s gauge\n%s %" PRIu64 "\n", name, help, name, name,
                  value);
}

static uint64_t resident_bytes(void)
{
    FILE *file = fopen("/proc/self/statm", "re");
    unsigned long long pages = 0;
    if (file) {
        if (fscanf(file, "%*u %llu", &pages) != 1) {
            pages = 0;
        }
        (void)fclose(file); /* read-only file */
    }
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

static void write_store(struct tt_buf *buf, struct tt_store *store)
{
    struct tt_version *version = tt_store_version(store);
    write_gauge(buf, "tutti_store_revision", "Newest revision published on this server.",
                tt_version_revision(version));
    write_gauge(buf, "tutti_store_compacted_revision",
                "Revision below which history has been compacted.", tt_version_compacted(version));
    write_gauge(buf, "tutti_store_keys", "Live keys.", tt_version_count(version));
    write_gauge(buf, "tutti_store_bytes", "Bytes of live keys and values.",
                tt_version_bytes(version));
    tt_version_unref(version);
}

static void write_raft(const struct api_request *rq, struct tt_buf *buf)
{
    static const struct tt_metric stall = {"tutti_raft_stall_seconds", "gauge",
                                           "Time for which a Raft thread has made no progress.",
                                           "thread"};
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    struct tt_cluster_status status;
    cluster->status(cluster, &status);
    tt_metric_begin(buf, &stall);
    tt_metric_write(buf, &stall, "core", status_age_ms(rq, &status));
    tt_metric_write(buf, &stall, "log", status.sync_wait_ms);
    write_gauge(buf, "tutti_raft_term", "Current term.", status.term);
    write_gauge(buf, "tutti_raft_is_leader", "1 on the leader.", status.state == TT_STATE_LEADER);
    write_gauge(buf, "tutti_raft_has_leader", "1 when a leader is known.", status.leader_id != 0);
    write_gauge(buf, "tutti_raft_commit_index", "Last committed log index.", status.commit_index);
    write_gauge(buf, "tutti_raft_applied_index", "Last applied log index.", status.applied_index);
    write_gauge(buf, "tutti_raft_last_index", "Last appended log index.", status.last_index);
    write_gauge(buf, "tutti_disk_free_bytes", "Free space in the data directory.",
                status.disk_free);
    write_gauge(buf, "tutti_disk_pressure",
                "1 when this server has too little disk space for new objects.",
                is_disk_short(&status));
    const struct tt_member *self = find_self(&status);
    uint64_t voters = 0;
    for (uint32_t i = 0; i < status.member_count; i++) {
        voters += status.members[i].role == TT_ROLE_VOTER;
    }
    write_gauge(buf, "tutti_raft_voters", "Number of voting members.", voters);
    write_gauge(buf, "tutti_raft_is_voter", "1 when this server is a voter.",
                self != NULL && self->role == TT_ROLE_VOTER);
}

static void respond_metrics(struct collector *collector)
{
    struct api_request *rq = collector->rq;
    const struct tt_api_config *config = &rq->worker->api->config;
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    tt_buf_printf(buf,
                  "# HELP tutti_build_info Version of this server.\n"
                  "# TYPE tutti_build_info gauge\ntutti_build_info{version=\"%s\"} 1\n",
                  config->version);
    api_metrics_write(buf, &collector->sum);
    write_store(buf, config->store);
    write_raft(rq, buf);
    if (config->write_metrics != NULL) {
        config->write_metrics(config->metrics_ctx, buf);
    }
    write_gauge(buf, "process_resident_memory_bytes", "Resident memory.", resident_bytes());
    write_gauge(buf, "process_start_time_seconds",
                "Start time of the API server since the Unix epoch.",
                rq->worker->api->started_ms / 1000);
    write_gauge(buf, "tutti_time_seconds", "This server's time since the Unix epoch.",
                tt_clock_wall_ms(config->clock) / 1000);
    rq->op = NULL;
    rq->cleanup = NULL;
    api_respond_typed(rq, 200, "text/plain; version=0.0.4; charset=utf-8", tt_buf_view(buf));
}

static void visit(struct tt_msg *msg);

static void forward(struct collector *collector)
{
    struct tt_api *api = collector->origin->api;
    while (collector->next < api->worker_count) {
        struct tt_api_worker *worker = api->workers[collector->next];
        collector->msg = (struct tt_msg){.run = visit};
        if (tt_mailbox_post_response(tt_loop_mailbox(worker->loop), &collector->msg) == TT_OK) {
            return;
        }
        collector->next++; /* that worker has stopped */
    }
    collector->next = UINT32_MAX;
    collector->msg = (struct tt_msg){.run = visit};
    if (tt_mailbox_post_response(tt_loop_mailbox(collector->origin->loop), &collector->msg)) {
        tt_free(collector); /* the origin has stopped, so no request is waiting */
    }
}

static void visit(struct tt_msg *msg)
{
    struct collector *collector = TT_CONTAINER_OF(msg, struct collector, msg);
    struct tt_api *api = collector->origin->api;
    if (collector->next == UINT32_MAX) {
        collector->origin->ops_in_flight--;
        if (collector->rq) {
            respond_metrics(collector);
        }
        tt_free(collector);
        return;
    }
    struct tt_api_worker *worker = api->workers[collector->next];
    api_metrics_add(&collector->sum, &worker->metrics);
    collector->next++;
    forward(collector);
}

static void metrics_cleanup(struct api_request *rq)
{
    struct collector *collector = rq->op;
    if (collector) {
        collector->rq = NULL;
    }
}

static int handle_metrics(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    struct collector *collector = TT_NEW(struct collector);
    collector->origin = rq->worker;
    collector->rq = rq;
    rq->op = collector;
    rq->cleanup = metrics_cleanup;
    rq->worker->ops_in_flight++;
    forward(collector);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/healthz", TT_HTTP_GET, TT_ACCESS_PUBLIC, handle_alive},
    {"/livez", TT_HTTP_GET, TT_ACCESS_PUBLIC, handle_alive},
    {"/readyz", TT_HTTP_GET, TT_ACCESS_PUBLIC, handle_ready},
    {"/metrics", TT_HTTP_GET, TT_ACCESS_OPERATIONS, handle_metrics},
    {"/metrics/slis", TT_HTTP_GET, TT_ACCESS_OPERATIONS, handle_slis},
};
const struct api_feature api_health_feature = {.name = "health and metrics", API_ROUTES(routes)};
