/* Serves GET /tutti/v1/cluster/audit-segments/CHAIN/POSITION, from which a server fetches audit
 * records that it lacks. The response is the segment that holds the record, read on a separate
 * thread, because a hung audit directory would otherwise block the pool that Raft and RBAC use.
 *
 * Failure: 403 for anyone but a server, 404 if this server lacks the record too. */
#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "audit/log.h"

enum { EXPORTS_MAX = TT_MEMBERS_MAX }; /* that wait, per worker */

struct export
{
    struct tt_work work;
    struct tt_api_worker *worker;
    struct api_request *rq; /* NULL after the client has disconnected */
    enum tt_audit_chain chain;
    uint64_t position;
    struct tt_buf segment;
    int code;
    struct tt_err err;
};

static void read_segment(struct tt_work *work)
{
    struct export *job = TT_CONTAINER_OF(work, struct export, work);
    job->code = tt_audit_log_export(job->worker->api->config.audit_log, job->chain, job->position,
                                    &job->segment, &job->err);
}

static void respond(struct tt_work *work)
{
    struct export *job = TT_CONTAINER_OF(work, struct export, work);
    if (job->rq != NULL) {
        job->rq->cleanup = NULL;
        if (job->code == TT_OK) {
            api_respond_typed(job->rq, 200, "application/octet-stream", tt_buf_view(&job->segment));
        } else {
            api_fail(job->rq, &job->err);
        }
    }
    api_worker_release(job->worker);
    tt_buf_fini(&job->segment);
    tt_free(job);
}

static void on_disconnect(struct api_request *rq)
{
    ((struct export *)rq->op)->rq = NULL;
}

static int start(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    (void)version;
    struct tt_str rest = rq->path.rest, name = TT_STR_NONE;
    (void)tt_str_cut(&rest, '/', &name);
    enum tt_audit_chain chain = 0;
    while (chain < TT_AUDIT_CHAIN_COUNT && !tt_str_eq_c(name, tt_audit_chain_name(chain))) {
        chain++;
    }
    uint64_t position;
    if (chain == TT_AUDIT_CHAIN_COUNT || !tt_str_to_u64(rest, &position) ||
        rq->worker->api->config.audit_log == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "the path names no audit record");
    }
    struct export *job = TT_NEW(struct export);
    *job = (struct export){
        .work = {.work = read_segment, .done = respond, .reply = tt_loop_mailbox(rq->worker->loop)},
        .worker = rq->worker,
        .rq = rq,
        .chain = chain,
        .position = position};
    tt_err_init(&job->err);
    if (tt_pool_submit(api_state(rq->worker, &api_audit_segments_feature), &job->work) != TT_OK) {
        tt_free(job);
        return TT_FAIL(err, TT_EBUSY, "the server is too busy to read the audit log");
    }
    api_worker_hold(rq->worker);
    rq->op = job;
    rq->cleanup = on_disconnect;
    return TT_OK;
}

static int handle(struct api_request *rq, struct tt_err *err)
{
    if (rq->subject.kind != TT_SUBJECT_SERVER) {
        return TT_FAIL(err, TT_EFORBIDDEN, "only servers may fetch audit segments");
    }
    api_barrier(rq, start); /* so that this server has derived the record */
    return TT_OK;
}

static int open_pool(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)worker, (void)err; /* cannot fail */
    *ret_state = tt_pool_new(1, 0, EXPORTS_MAX);
    return TT_OK;
}

static void free_pool(void *state)
{
    tt_pool_free(state);
}

static const struct api_route routes[] = {
    {"/tutti/v1/cluster/audit-segments/*", TT_HTTP_GET, TT_ACCESS_OPERATIONS, handle},
};
const struct api_feature api_audit_segments_feature = {
    .name = "audit segments", API_ROUTES(routes), .open = open_pool, .free = free_pool};
