/* Declares the audit routes. Each waits for a read barrier, so that it sees every committed record
 * and the current roles. The pool also serves snapshots, so a worker runs few jobs at a time, and
 * one caller only half of them. */
#include "api/routes/audit/job.h"

#include "api/routes/features.h"
#include "api/serve/audit/audit.h"

enum { JOBS_MAX = 4 };

bool audit_allows(struct api_request *rq, const char *verb, const struct tt_object_ref *ref)
{
    const struct tt_auth_basis basis = {NULL, api_rbac_index(rq->worker)};
    const struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                            .group = ref->group,
                                            .resource = ref->resource,
                                            .subresource = TT_STR(""),
                                            .ns = ref->ns,
                                            .name = ref->name};
    struct tt_rbac_grant rows;
    return rq->subject.kind == TT_SUBJECT_USER &&
           tt_auth_allows(&rq->subject, &request, &basis, &rows);
}

int audit_authorize(struct api_request *rq, struct tt_str ns, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR("audit.tutti.dev"), TT_STR("auditrecords"), ns,
                                      TT_STR("")};
    return audit_allows(rq, "list", &ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "you need permission to list auditrecords.audit.tutti.dev in %s%.*s; the "
                         "ClusterRole tutti:auditor grants it",
                         ns.len > 0 ? "the namespace " : "all namespaces", TT_STR_ARG(ns));
}

static void job_free(struct audit_job *job)
{
    tt_buf_fini(&job->data);
    tt_free(job);
}

static void on_work(struct tt_work *item)
{
    struct audit_job *job = TT_CONTAINER_OF(item, struct audit_job, item);
    job->code = job->work(job, job->worker->api->config.audit_log, &job->err);
}

static void on_done(struct tt_work *item)
{
    struct audit_job *job = TT_CONTAINER_OF(item, struct audit_job, item);
    struct tt_api_worker *worker = job->worker;
    struct api_request *rq = job->rq;
    tt_loop_mark(worker->loop, "api audit");
    tt_list_remove(&job->link);
    if (rq != NULL) {
        rq->cleanup = NULL;
        api_settle(rq, job->code != TT_OK ? job->code : job->respond(job, rq, &job->err),
                   &job->err);
    }
    job_free(job);
    api_worker_release(worker);
}

static void on_disconnect(struct api_request *rq)
{
    struct audit_job *job = rq->op;
    job->rq = NULL;
}

static int check_capacity(const struct tt_list *jobs, uint64_t account, struct tt_err *err)
{
    size_t count = 0, own_count = 0;
    for (const struct tt_list *at = jobs->next; at != jobs; at = at->next) {
        count++;
        own_count += TT_CONTAINER_OF(at, const struct audit_job, link)->account == account;
    }
    return count < JOBS_MAX && own_count < JOBS_MAX / 2
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY, "too many searches of the audit log are running");
}

int audit_job_start(struct api_request *rq, struct audit_job *job, struct tt_err *err)
{
    struct tt_list *jobs = api_state(rq->worker, &api_audit_feature);
    job->item = (struct tt_work){
        .work = on_work, .done = on_done, .reply = tt_loop_mailbox(rq->worker->loop)};
    job->worker = rq->worker;
    job->rq = rq;
    job->account = tt_str_hash(rq->subject.impersonator.len > 0 ? rq->subject.impersonator
                                                                : rq->subject.actor);
    tt_err_init(&job->err);
    int r = check_capacity(jobs, job->account, err);
    if (r == TT_OK &&
        (rq->worker->api->config.audit_log == NULL || !api_audit_is_enabled(rq->worker))) {
        r = TT_FAIL(err, TT_ENOTFOUND,
                    "this cluster has no audit log yet: upgrade all servers and run \"tuttictl "
                    "cluster finalize-upgrade\"");
    }
    if (r == TT_OK && tt_pool_submit(rq->worker->api->config.pool, &job->item) != TT_OK) {
        r = TT_FAIL(err, TT_EBUSY, "the server is too busy to read the audit log");
    }
    if (r != TT_OK) {
        job_free(job);
        return r;
    }
    tt_list_push_back(jobs, &job->link);
    api_worker_hold(rq->worker);
    rq->op = job;
    rq->cleanup = on_disconnect;
    return TT_OK;
}

static int open_jobs(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)worker, (void)err;
    struct tt_list *jobs = TT_NEW(struct tt_list);
    tt_list_init(jobs);
    *ret_state = jobs;
    return TT_OK;
}

static int handle(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    rq->uses_rbac = true;
    api_barrier(rq, tt_str_ends(rq->http->path, TT_STR("/verify")) ? audit_verify_from
                                                                   : audit_search_from);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/audit", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/tutti/v1/audit/verify", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/tutti/v1/history", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
};
const struct api_feature api_audit_feature = {
    .name = "audit", API_ROUTES(routes), .open = open_jobs, .free = tt_free};
