/* The worker's wait queues and the events that wake them.
 * Reads: requests that need a linearizable version collect in `barrier`. Once per loop iteration,
 * before the loop blocks, they share one read index, and one version serves them all.
 * Watches: while it has some, the worker also requests read indexes to detect a lag (ADR 0917).
 * Revisions: requests for a revision above the local one stay in `waiting` until the store
 * publishes it, or for 3 s.
 * Writes: proposals are pooled, because they must outlive a client that disconnects. Those of one
 * iteration are submitted together before the loop blocks.
 * RBAC: a request that waits for the index keeps its version, so it is authorized by the roles of
 * the version that it reads and not by later ones.
 * Time slices: a request whose account has used its slice of this loop iteration is postponed. It
 * joins `waiting`, whose requests get a new slice whenever the worker is poked (ADR 0555).
 * The core thread enforces the deadlines of reads and writes, and a hung disk can block it. The
 * worker then fails them itself, so that clients use another server.
 * If a submission is rejected, every affected request fails with that code. */
#include <inttypes.h>

#include "api/admission/definitions.h"
#include "api/serve/dialect.h"
#include "api/serve/throttle.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "base/metrics.h"

enum {
    RESUME_MS = 1000, /* for the core thread of a server that was suspended as a whole */
    PROBE_MS = 3000,
};

static void park(struct api_request *rq, struct tt_list *list, uint32_t state,
                 api_resume_fn *resume)
{
    if (!api_dialect_may_continue(rq)) {
        return;
    }
    rq->resume = resume;
    tt_list_push_back(list, &rq->link);
    tt_sm_move(&rq->sm, state);
}

/* Returns false if the request's account has used its time slice. */
static bool has_slice(const struct api_request *rq)
{
    return tt_cpu_share_has_slice(rq->worker->cpu, rq->account) || rq->worker->stopping;
}

/* Makes the running request wait for a new time slice and a version at or above `revision`. */
static void postpone(struct api_request *rq, uint64_t revision)
{
    rq->min_revision = revision;
    rq->deadline_ms = api_now_ms(rq->worker) + API_READ_WAIT_MS;
    rq->resumes_on_timeout = false;
    tt_list_push_back(&rq->worker->waiting, &rq->link);
    tt_sm_move(&rq->sm, API_WAITING);
    tt_poke_fire(&rq->worker->published);
}

bool api_postpone(struct api_request *rq, void (*proceed)(struct api_request *rq))
{
    if (has_slice(rq)) {
        return false;
    }
    rq->proceed = proceed;
    postpone(rq, 0);
    return true;
}

/* Builds the error for a read that could not be confirmed. */
static int fail_read(const struct api_request *rq, int code, struct tt_err *err)
{
    const struct tt_api_worker *worker = rq->worker;
    struct tt_cluster_status status;
    worker->api->config.cluster->status(worker->api->config.cluster, &status);
    if (status.removed_index != 0) {
        return TT_FAIL(err, code, API_REMOVED, status.removed_index);
    }
    if (worker->is_core_stalled) {
        return TT_FAIL(err, code,
                       "the server is stalled: use another server, and run \"tuttictl doctor\"");
    }
    if (code == TT_EUNAVAILABLE && rq->deadline_ms != UINT64_MAX) { /* see api_wait_if_stale */
        return TT_FAIL(err, code, "no leader could be reached in time: nothing was written");
    }
    return TT_FAIL(
        err, code, "%s",
        worker->caught_up
            ? "the server cannot confirm that it is up to date: no leader, or it is behind"
            : "the server has just started and cannot reach a quorum or catch up: it "
              "does not yet know what is committed or revoked (see /readyz)");
}

/* Calls rq->resume if the request's credential and permission are still valid in the version, once
 * the RBAC index covers it. */
static int authorize_and_resume(struct api_request *rq, struct tt_version *version,
                                struct tt_err *err)
{
    if (api_rbac_wait(rq, version, rq->resume)) {
        return TT_OK;
    }
    int r = api_identity_confirm(rq, version, err);
    r = r ? r : api_rbac_confirm(rq, version, err);
    return r ? r : rq->resume(rq, version, err);
}

/* Calls rq->resume with the version, or responds with the error `code`. */
static void resume_request(struct api_request *rq, struct tt_version *version, int code)
{
    tt_list_remove(&rq->link);
    tt_sm_move(&rq->sm, API_RUNNING);
    if (rq->proceed != NULL) {
        void (*proceed)(struct api_request * rq) = rq->proceed;
        rq->proceed = NULL;
        proceed(rq);
        return;
    }
    if (code == TT_OK && !has_slice(rq)) {
        postpone(rq, tt_version_revision(version));
        return;
    }
    struct tt_err err;
    tt_err_init(&err);
    int r = code;
    if (code == TT_ETIMEOUT) {
        r = TT_FAIL(&err, code, "Timeout: request did not complete within the allotted timeout");
    } else if (code) {
        r = fail_read(rq, code, &err);
    } else {
        r = api_throttle_resume(rq, &err);
    }
    if (r != TT_OK) {
        api_settle(rq, r, &err);
        return;
    }
    struct tt_cpu_share *cpu = rq->worker->cpu; /* the step may free rq */
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, rq->account);
    api_settle(rq, authorize_and_resume(rq, version, &err), &err);
    tt_cpu_share_end(cpu, step);
}

static void move_all(struct tt_list *to, struct tt_list *from)
{
    struct tt_list *node;
    while ((node = tt_list_pop_front(from))) {
        tt_list_push_back(to, node);
    }
}

/* Resumes every request in the list. version is NULL if code is not 0. */
static void resume_all(struct tt_list *requests, struct tt_version *version, int code)
{
    while (!tt_list_empty(requests)) {
        resume_request(TT_CONTAINER_OF(requests->next, struct api_request, link), version, code);
    }
}

/* ---- linearizable reads ---- */

void api_wait(struct api_request *rq, uint64_t revision, uint64_t wait_ms, api_resume_fn *resume)
{
    rq->resumes_on_timeout = true;
    rq->min_revision = revision + 1;
    rq->deadline_ms = api_now_ms(rq->worker) + wait_ms;
    park(rq, &rq->worker->waiting, API_WAITING, resume);
}

void api_barrier(struct api_request *rq, api_resume_fn *resume)
{
    rq->deadline_ms = UINT64_MAX; /* the read index has its own */
    park(rq, &rq->worker->barrier, API_BARRIER, resume);
}

/* Lets all workers catch up to the first read index. An idle worker could otherwise serve no
 * metrics or status after the server has lost its quorum. */
static void share_read_index(struct tt_api *api, uint64_t revision)
{
    uint64_t none = 0;
    if (atomic_compare_exchange_strong(&api->first_read_index, &none, revision + 1)) {
        for (uint32_t i = 0; i < api->worker_count; i++) {
            tt_poke_fire(&api->workers[i]->published);
        }
    }
}

/* Returns a version at or above the read index, or NULL while a snapshot is being installed. */
static struct tt_version *read_index_version(struct tt_api_worker *worker,
                                             const struct tt_read_op *op)
{
    struct tt_version *version = tt_store_version(worker->api->config.store);
    if (tt_version_revision(version) < op->revision) {
        tt_version_unref(version);
        return NULL;
    }
    if (!worker->caught_up) {
        share_read_index(worker->api, op->revision);
        api_revocations_catch_up(worker, version);
    }
    return version;
}

/* Retries requests in the next iteration, until they time out, while a snapshot replaces the
 * store. */
static void retry_reads(struct tt_api_worker *worker, struct tt_list *requests)
{
    const uint64_t wait_ns = (uint64_t)API_WRITE_WAIT_MS * 1000000;
    uint64_t now_ns = tt_clock_ns(worker->api->config.clock);
    struct tt_list *node;
    while ((node = tt_list_pop_front(requests))) {
        struct api_request *rq = TT_CONTAINER_OF(node, struct api_request, link);
        if (now_ns - rq->start_ns < wait_ns) {
            tt_list_push_back(&worker->barrier, node);
        } else {
            resume_request(rq, NULL, TT_EUNAVAILABLE);
        }
    }
}

/* Records that the local version has everything that was committed before `time_ms`. */
static void mark_fresh(struct tt_api_worker *worker, uint64_t time_ms)
{
    worker->fresh_until_ms = tt_u64_max(worker->fresh_until_ms, time_ms + API_STALE_MS_MAX);
    if (atomic_load(&worker->api->probing_ms) != 0) { /* avoids a shared write per request */
        atomic_store(&worker->api->probing_ms, 0);
    }
}

static void batch_done(struct tt_read_op *op)
{
    struct api_batch *batch = op->ctx;
    struct tt_api_worker *worker = batch->worker;
    worker->ops_in_flight--;
    tt_list_remove(&batch->link);
    tt_loop_mark(worker->loop, "api reads");
    struct tt_version *version = op->code == TT_OK ? read_index_version(worker, op) : NULL;
    if (op->code == TT_OK && version == NULL) {
        retry_reads(worker, &batch->requests);
    }
    if (version != NULL) {
        mark_fresh(worker, batch->started_ms);
    }
    resume_all(&batch->requests, version, op->code);
    tt_version_unref(version);
    tt_list_push_back(&worker->free_batches, &batch->link);
}

static struct api_batch *batch_get(struct tt_api_worker *worker)
{
    struct tt_list *node = tt_list_pop_front(&worker->free_batches);
    if (node) {
        return TT_CONTAINER_OF(node, struct api_batch, link);
    }
    struct api_batch *batch = TT_NEW(struct api_batch);
    batch->worker = worker;
    tt_list_init(&batch->requests);
    return batch;
}

void api_reads_submit(struct tt_api_worker *worker)
{
    struct tt_cluster *cluster = worker->api->config.cluster;
    struct api_batch *batch = batch_get(worker);
    move_all(&batch->requests, &worker->barrier);
    memset(&batch->op, 0, sizeof batch->op);
    batch->started_ms = api_now_ms(worker);
    batch->op.deadline_ms =
        batch->started_ms + (worker->caught_up ? API_WRITE_WAIT_MS : API_READ_WAIT_MS);
    batch->op.reply = tt_loop_mailbox(worker->loop);
    batch->op.done = batch_done;
    batch->op.ctx = batch;
    worker->metrics.read_index++;
    int r = worker->is_core_stalled ? TT_EUNAVAILABLE : cluster->read_index(cluster, &batch->op);
    if (r) {
        resume_all(&batch->requests, NULL, r);
        tt_list_push_back(&worker->free_batches, &batch->link);
        return;
    }
    tt_list_push_back(&worker->batches, &batch->link);
    worker->ops_in_flight++;
}

/* Moves the requests of `batch` whose deadline has passed to `late`. */
static void take_late(struct api_batch *batch, uint64_t now_ms, struct tt_list *late)
{
    struct tt_list *next;
    for (struct tt_list *node = batch->requests.next; node != &batch->requests; node = next) {
        next = node->next;
        if (now_ms >= TT_CONTAINER_OF(node, struct api_request, link)->deadline_ms) {
            tt_list_remove(node);
            tt_list_push_back(late, node);
        }
    }
}

/* Fails the writes whose timeout has expired while they wait for a read index, and all waiting
 * requests if the core thread is stalled. */
static void expire_batches(struct tt_api_worker *worker)
{
    uint64_t now_ms = worker->is_core_stalled ? UINT64_MAX : api_now_ms(worker);
    struct tt_list late;
    tt_list_init(&late);
    for (struct tt_list *node = worker->batches.next; node != &worker->batches; node = node->next) {
        take_late(TT_CONTAINER_OF(node, struct api_batch, link), now_ms, &late);
    }
    resume_all(&late, NULL, TT_EUNAVAILABLE);
}

/* Requests a read index if the worker has watches and no request has obtained one recently. All
 * workers then repeat that until one succeeds. */
static void probe(struct tt_api_worker *worker, uint64_t now_ms)
{
    _Atomic uint64_t *probing_ms = &worker->api->probing_ms;
    uint64_t none = 0;
    if (worker->metrics.watches > 0 && now_ms >= worker->fresh_until_ms + PROBE_MS) {
        (void)atomic_compare_exchange_strong(probing_ms, &none, now_ms); /* the earliest counts */
    }
    if (atomic_load(probing_ms) != 0 && tt_list_empty(&worker->batches) && !worker->stopping) {
        api_reads_submit(worker);
    }
}

bool api_is_lagging(const struct tt_api_worker *worker)
{
    uint64_t probing_ms = atomic_load(&worker->api->probing_ms);
    return tt_metric_age_ms(probing_ms, api_now_ms(worker)) >= TT_STALL_MS;
}

bool api_wait_if_stale(struct api_request *rq, api_resume_fn *resume)
{
    /* Leadership proves nothing: a leader that was suspended may have a successor. */
    if (api_now_ms(rq->worker) < rq->worker->fresh_until_ms) {
        return false;
    }
    api_barrier(rq, resume);
    rq->deadline_ms = api_commit_deadline_ms(rq);
    return true;
}

/* ---- waiting for a revision ---- */

void api_read_version(struct api_request *rq, api_resume_fn *resume)
{
    if (!api_dialect_may_continue(rq)) {
        return;
    }
    if (rq->query.resource_version.len == 0 && !rq->is_up_to_date) {
        api_barrier(rq, resume);
        return;
    }
    struct tt_version *version = tt_store_version(rq->worker->api->config.store);
    if (rq->query.revision == 0 && tt_version_revision(version) == 0) {
        /* The store is empty rather than stale (the server just joined, or a snapshot is being
         * installed). A client would conclude that all objects were deleted. */
        tt_version_unref(version);
        api_barrier(rq, resume);
        return;
    }
    if (tt_version_revision(version) >= rq->query.revision) {
        struct tt_err err;
        tt_err_init(&err);
        rq->resume = resume;
        int r = authorize_and_resume(rq, version, &err);
        tt_version_unref(version);
        api_settle(rq, r, &err);
        return;
    }
    tt_version_unref(version);
    rq->min_revision = rq->query.revision;
    rq->deadline_ms = api_now_ms(rq->worker) + API_READ_WAIT_MS;
    rq->resumes_on_timeout = false;
    park(rq, &rq->worker->waiting, API_WAITING, resume);
}

static void fail_too_new(struct api_request *rq, uint64_t current)
{
    tt_list_remove(&rq->link);
    tt_sm_move(&rq->sm, API_RUNNING);
    struct tt_err err;
    tt_err_init(&err);
    struct tt_issues *causes = api_request_causes(rq);
    if (causes) { /* informers relist on this cause */
        tt_issues_add(causes, TT_ISSUE_TOO_NEW, TT_STR(""), "Too large resource version");
    }
    (void)TT_FAIL(&err, TT_ETIMEOUT, "Timeout: Too large resource version: %llu, current: %llu",
                  (unsigned long long)rq->min_revision, (unsigned long long)current);
    api_fail(rq, &err);
}

/* Gives every account a new time slice, and resumes its requests in order until that is used. */
static void resume_in_slices(struct tt_api_worker *worker, struct tt_list *ready,
                             struct tt_version *version)
{
    struct tt_list postponed;
    uint64_t delay_ms = UINT64_MAX;
    tt_list_init(&postponed);
    tt_cpu_share_turn(worker->cpu);
    while (!tt_list_empty(ready)) {
        struct api_request *rq = TT_CONTAINER_OF(ready->next, struct api_request, link);
        if (has_slice(rq)) {
            resume_request(rq, version, TT_OK);
            continue;
        }
        delay_ms = tt_u64_min(delay_ms, tt_cpu_share_cooldown_ms(worker->cpu, rq->account));
        rq->min_revision = tt_u64_min(rq->min_revision, tt_version_revision(version));
        tt_list_remove(&rq->link);
        tt_list_push_back(&postponed, &rq->link);
    }
    if (!tt_list_empty(&postponed)) {
        /* They go first, or requests that wait again could starve them. */
        move_all(&postponed, &worker->waiting);
        move_all(&worker->waiting, &postponed);
        worker->cooldown_ms = delay_ms;
        if (delay_ms == 0) {
            tt_poke_fire(&worker->published);
        }
    }
}

static void abandon_proposals(struct tt_api_worker *worker);

void api_progress_check(struct tt_api_worker *worker)
{
    struct tt_cluster_status status;
    uint64_t now_ms = api_now_ms(worker);
    worker->api->config.cluster->status(worker->api->config.cluster, &status);
    if (tt_metric_age_ms(status.updated_ms, now_ms) < TT_STALL_MS) {
        worker->core_late_ms = 0;
    } else if (worker->core_late_ms == 0) {
        worker->core_late_ms = now_ms;
    }
    worker->is_core_stalled = tt_metric_age_ms(worker->core_late_ms, now_ms) >= RESUME_MS;
    if (worker->is_core_stalled) {
        abandon_proposals(worker);
    }
    expire_batches(worker);
    probe(worker, now_ms);
}

void api_waiting_resume(struct tt_api_worker *worker, struct tt_version *version, bool tick)
{
    uint64_t current = tt_version_revision(version);
    uint64_t now_ms = api_now_ms(worker);
    struct tt_list ready;
    struct tt_list late;
    tt_list_init(&ready);
    tt_list_init(&late);
    struct tt_list *next;
    for (struct tt_list *node = worker->waiting.next; node != &worker->waiting; node = next) {
        next = node->next;
        struct api_request *rq = TT_CONTAINER_OF(node, struct api_request, link);
        bool is_late = tick && now_ms >= rq->deadline_ms;
        if (rq->min_revision <= current || is_late) {
            tt_list_remove(node);
            bool is_ready = rq->min_revision <= current || rq->resumes_on_timeout;
            tt_list_push_back(is_ready ? &ready : &late, node);
        }
    }
    if (!tt_list_empty(&ready)) {
        resume_in_slices(worker, &ready, version);
    }
    while (!tt_list_empty(&late)) {
        fail_too_new(TT_CONTAINER_OF(late.next, struct api_request, link), current);
    }
}

/* ---- waiting for the RBAC index and for custom kinds ---- */

/* Reports whether the RBAC index or the kinds that the request waits for are up to date. */
static bool is_ready(const struct api_request *rq, const struct tt_version *version)
{
    return rq->waits_for_kinds
               ? tt_definitions_are_loaded(rq->worker->api->config.registry, version)
               : api_rbac_covers(version, tt_rbac_revision(api_rbac_index(rq->worker)));
}

static void wait_for_index(struct api_request *rq, struct tt_version *version,
                           api_resume_fn *resume)
{
    TT_ASSERT(rq->pending_version == NULL);
    rq->pending_version = tt_version_ref(version);
    rq->resume = resume;
    rq->deadline_ms = api_now_ms(rq->worker) + API_WRITE_WAIT_MS;
    tt_list_push_back(&rq->worker->awaiting_rbac, &rq->link);
    tt_sm_move(&rq->sm, API_WAITING);
    api_rbac_refresh(rq->worker->api);
}

bool api_rbac_wait(struct api_request *rq, struct tt_version *version, api_resume_fn *resume)
{
    rq->waits_for_kinds = false;
    if (!rq->uses_rbac || is_ready(rq, version)) {
        return false;
    }
    wait_for_index(rq, version, resume);
    return true;
}

bool api_kinds_wait(struct api_request *rq, struct tt_version *version, api_resume_fn *resume)
{
    rq->waits_for_kinds = true;
    if (is_ready(rq, version)) {
        return false;
    }
    wait_for_index(rq, version, resume);
    return true;
}

void api_rbac_resume(struct tt_api_worker *worker)
{
    uint64_t now_ms = api_now_ms(worker);
    struct tt_list ready;
    struct tt_list *next;
    tt_list_init(&ready);
    for (struct tt_list *node = worker->awaiting_rbac.next; node != &worker->awaiting_rbac;
         node = next) {
        next = node->next;
        const struct api_request *rq = TT_CONTAINER_OF(node, struct api_request, link);
        if (is_ready(rq, rq->pending_version) || now_ms >= rq->deadline_ms) {
            tt_list_remove(node);
            tt_list_push_back(&ready, node);
        }
    }
    while (!tt_list_empty(&ready)) {
        struct api_request *rq = TT_CONTAINER_OF(ready.next, struct api_request, link);
        struct tt_version *version = TT_TAKE(rq->pending_version);
        resume_request(rq, version, is_ready(rq, version) ? TT_OK : TT_ETIMEOUT);
        tt_version_unref(version);
    }
}

/* ---- waiting for webhooks ---- */

static void resume_reviewed(struct api_request *rq)
{
    struct api_reviews *reviews = rq->reviews;
    struct tt_err err;
    tt_err_init(&err);
    int r = reviews->async.is_busy ? tt_async_review_busy(&err) : api_throttle_resume(rq, &err);
    if (r != TT_OK) {
        api_settle(rq, r, &err);
        return;
    }
    struct tt_version *version = tt_store_version(reviews->worker->api->config.store);
    struct tt_cpu_share *cpu = rq->worker->cpu; /* the step may free rq */
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, rq->account);
    api_settle(rq, reviews->resume(rq, version, &err), &err);
    tt_cpu_share_end(cpu, step);
    tt_version_unref(version);
}

static void on_reviews_done(struct tt_async_review *review)
{
    struct api_reviews *reviews = TT_CONTAINER_OF(review, struct api_reviews, async);
    struct api_request *rq = reviews->rq;
    if (rq == NULL) {
        api_reviews_free(reviews);
        return;
    }
    tt_loop_mark(reviews->worker->loop, "api reviews");
    reviews->done_ms = api_now_ms(reviews->worker);
    if (tt_sm_state(&rq->sm) == API_STREAMING || !api_postpone(rq, resume_reviewed)) {
        resume_reviewed(rq);
    }
}

int api_reviews_send(struct api_request *rq, api_resume_fn *resume, struct tt_err *err)
{
    rq->reviews->resume = resume;
    rq->reviews->async.done = on_reviews_done;
    return tt_async_review_start(&rq->reviews->async, err);
}

/* ---- writes ---- */

static void deliver_outcome(struct api_request *rq)
{
    const struct api_outcome outcome = rq->outcome;
    struct tt_err err;
    tt_err_init(&err);
    struct tt_cpu_share *cpu = rq->worker->cpu; /* the step may free rq */
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, rq->account);
    api_settle(rq, rq->result(rq, &outcome, &err), &err);
    tt_cpu_share_end(cpu, step);
}

/* Returns a proposal to the pool, and schedules those that it has held back. */
static void end_proposal(struct api_proposal *proposal)
{
    struct tt_api_worker *worker = proposal->worker;
    worker->ops_in_flight--;
    proposal->rq = NULL;
    tt_list_remove(&proposal->link);
    api_window_leave(worker->windows, proposal, &worker->corked);
    api_writes_schedule(worker);
    tt_list_push_back(&worker->free_proposals, &proposal->link);
}

/* Continues the request that made `proposal`. */
static void complete_write(struct api_request *rq, const struct api_proposal *proposal,
                           struct api_outcome outcome)
{
    rq->proposal = NULL;
    rq->outcome = outcome;
    rq->has_written |=
        !proposal->is_bookkeeping && outcome.code != TT_ECONFLICT && outcome.code != TT_EBUSY;
    rq->is_recorded |= rq->carries_record && outcome.code == TT_OK;
    rq->carries_record = false;
    tt_sm_move(&rq->sm, API_RUNNING);
    if (!api_postpone(rq, deliver_outcome)) {
        deliver_outcome(rq);
    }
}

static void proposal_done(struct tt_propose_op *op)
{
    struct api_proposal *proposal = op->ctx;
    struct tt_api_worker *worker = proposal->worker;
    struct api_request *rq = proposal->rq;
    tt_loop_mark(worker->loop, "api writes");
    end_proposal(proposal);
    if (!rq) {
        return; /* the client disconnected; the write stands */
    }
    if (op->code == TT_OK) { /* saves a busy server the read indexes */
        mark_fresh(worker, rq->start_ns / 1000000);
    }
    complete_write(rq, proposal, (struct api_outcome){op->code, op->revision_first});
}

/* Reports an unknown outcome to the requests whose proposals the core thread holds. */
static void abandon_proposals(struct tt_api_worker *worker)
{
    for (struct tt_list *at = worker->proposed.next; at != &worker->proposed; at = at->next) {
        struct api_proposal *proposal = TT_CONTAINER_OF(at, struct api_proposal, link);
        if (proposal->rq != NULL) {
            complete_write(TT_TAKE(proposal->rq), proposal, (struct api_outcome){TT_ETIMEOUT, 0});
        }
    }
}

/* Fails a proposal that the proposer rejected. The proposer has consumed the command. */
static void reject_proposal(struct api_proposal *proposal, int code)
{
    struct api_request *rq = proposal->rq;
    end_proposal(proposal);
    if (!rq) {
        return;
    }
    rq->proposal = NULL;
    tt_sm_move(&rq->sm, API_RUNNING);
    struct tt_err err;
    tt_err_init(&err);
    int r = TT_FAIL(&err, code,
                    code == TT_EBUSY ? "Too many requests, please try again later."
                                     : "the server is shutting down");
    api_settle(rq, r, &err);
}

/* Submits all writes of one loop iteration together. The consumer then wakes once for a batch,
 * instead of running for each write when there are fewer cores than threads. */
void api_writes_submit(struct tt_api_worker *worker)
{
    struct tt_proposer *proposer = worker->api->config.proposer;
    uint64_t now_ms = api_now_ms(worker);
    struct tt_list *node;
    while ((node = tt_list_pop_front(&worker->corked))) {
        struct api_proposal *proposal = TT_CONTAINER_OF(node, struct api_proposal, link);
        proposal->op.done = proposal_done;
        int r = api_window_enter(worker->windows, proposal, now_ms);
        worker->metrics.throttled += r == TT_EBUSY; /* the outcome that a full log has too */
        r = r == TT_OK && worker->is_core_stalled ? TT_EUNAVAILABLE : r;
        if (r == TT_EBUSY || r == TT_EUNAVAILABLE) {
            tt_bytes_unref(proposal->op.command);
            proposal->op.code = r;
            proposal_done(&proposal->op);
        } else if (r == TT_OK) {
            tt_list_push_back(&worker->proposed, &proposal->link);
            if ((r = proposer->propose(proposer, &proposal->op)) != TT_OK) {
                reject_proposal(proposal, r);
            }
        }
    }
    (void)uv_idle_stop(&worker->uncork); /* always succeeds */
}

void api_pools_free(struct tt_api_worker *worker)
{
    struct tt_list *node;
    while ((node = tt_list_pop_front(&worker->free_batches))) {
        tt_free(TT_CONTAINER_OF(node, struct api_batch, link));
    }
    while ((node = tt_list_pop_front(&worker->free_proposals))) {
        tt_free(TT_CONTAINER_OF(node, struct api_proposal, link));
    }
}
