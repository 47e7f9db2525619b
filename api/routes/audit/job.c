/* Declares the audit routes. Each waits for a read barrier, so that it sees every committed record
 * and the current roles. A search can read the whole log, so jobs have their own threads, at a low
 * priority. A worker accepts few jobs at a time, and only half of them from one tenant. */
#include "api/routes/audit/job.h"

#include "api/routes/features.h"
#include "api/serve/audit/audit.h"
#include "api/serve/audit/event.h"

enum { JOBS_MAX = 4, THREADS = 2, NICE = 5 };

struct jobs {
    struct tt_list running;
    struct tt_pool *pool; /* owned; NULL until the first job */
};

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
    struct jobs *jobs = api_state(rq->worker, &api_audit_feature);
    job->item = (struct tt_work){
        .work = on_work, .done = on_done, .reply = tt_loop_mailbox(rq->worker->loop)};
    job->worker = rq->worker;
    job->rq = rq;
    const struct tt_audit_event caller = api_audit_event(rq, NULL);
    char tenant[TT_AUDIT_TENANT_SIZE];
    job->account = tt_str_hash(tt_audit_tenant(&caller, tenant));
    tt_err_init(&job->err);
    int r = check_capacity(&jobs->running, job->account, err);
    if (r == TT_OK &&
        (rq->worker->api->config.audit_log == NULL || !api_audit_is_enabled(rq->worker))) {
        r = TT_FAIL(err, TT_ENOTFOUND,
                    "this cluster has no audit log yet: upgrade all servers and run \"tuttictl "
                    "cluster finalize-upgrade\"");
    }
    if (r == TT_OK && jobs->pool == NULL) {
        jobs->pool = tt_pool_new(THREADS, NICE, JOBS_MAX);
    }
    if (r == TT_OK && tt_pool_submit(jobs->pool, &job->item) != TT_OK) {
        r = TT_FAIL(err, TT_EBUSY, "the server is too busy to read the audit log");
    }
    if (r != TT_OK) {
        job_free(job);
        return r;
    }
    tt_list_push_back(&jobs->running, &job->link);
    api_worker_hold(rq->worker);
    rq->op = job;
    rq->cleanup = on_disconnect;
    return TT_OK;
}

static int open_jobs(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)worker, (void)err;
    struct jobs *jobs = TT_NEW(struct jobs);
    tt_list_init(&jobs->running);
    *ret_state = jobs;
    return TT_OK;
}

static void free_jobs(void *state)
{
    struct jobs *jobs = state;
    if (jobs != NULL && jobs->pool != NULL) {
        tt_pool_free(jobs->pool);
    }
    tt_free(jobs);
}

static int handle(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    rq->uses_rbac = true;
    bool is_verify = tt_str_ends(tt_str_c(rq->path.route->path), TT_STR("/verify"));
    api_barrier(rq, is_verify ? audit_verify_from : audit_search_from);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/audit", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/tutti/v1/audit/verify", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/tutti/v1/history", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
};
const struct api_feature api_audit_feature = {
    .name = "audit", API_ROUTES(routes), .open = open_jobs, .free = free_jobs};
