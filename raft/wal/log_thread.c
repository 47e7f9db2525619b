/* Group commit on a dedicated thread.
 *   inbox ─▶ pending ─▶ staged ─▶ (write, sync) ─▶ finished ─▶ reply mailbox
 *               └ READ ─▶ plan here, read on the pool ─▶ inbox ─▶ reply mailbox
 * Happy path of a turn: drain the inbox into the pending list, stage requests until the batch is
 * full or the list is empty, write and sync once, post the completions as one chain, write the
 * watermark if 50 ms have passed, and sleep until the next post. Requests that queue during the
 * sync form the next batch, so the batch size adapts to the disk without a timer. Segments are
 * preallocated and removed on the pool, because both block for longer than a write may wait.
 * Failure modes: the first failed write or sync makes the log unusable. Staged and later requests
 * complete with the error, and `fatal` is called once. A failed preallocation is not fatal by
 * itself, because the current segment may last until space is freed; a failed rollover is.
 * Synced writes per second, measured on ext4 with a zero-filled 64 MiB segment, in three rounds:
 *             pwrite+fdatasync   O_DSYNC    RWF_DSYNC   O_DIRECT|O_DSYNC
 *   1.5 KiB   6.3-8.7k           7.0-9.0k   6.1-8.6k
 *   64 KiB    7.1-8.2k           6.1-8.0k   5.8-7.4k    7.7-8.5k
 * The differences are within the noise, so the log uses pwrite and fdatasync, whose crash model is
 * well understood. */
#include "raft/wal/log_thread.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <time.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/pace.h"

enum {
    THREAD_INBOX_MAX = 65536,       /* never reached: requests bypass the limit */
    THREAD_WATERMARK_MS = 50,       /* minimum interval; with a sync, the lag is at most 100 ms */
    THREAD_PREPARE_RETRY_MS = 1000, /* delay after a failed preallocation */
    /* Minimum interval between removals. Freeing a segment occupies the device for about 8 ms, and
     * a disk that syncs every batch cannot fill five segments per second. */
    THREAD_REMOVE_MS = 200,
};

struct tt_wal_thread {
    struct tt_wal_thread_config config; /* copied; the log is owned, the rest is borrowed */
    struct tt_mailbox *inbox;           /* owned */
    sem_t wake;                         /* posted by the inbox */
    pthread_t thread;                   /* joined by free */

    struct tt_msg *pending_first; /* requests not staged yet, oldest first */
    struct tt_msg *pending_last;  /* undefined if pending_first is NULL */
    struct tt_msg *staged_first;  /* requests in the batch; completed after the sync */
    struct tt_msg *staged_last;   /* undefined if staged_first is NULL */
    struct tt_msg end;            /* message that stops the thread */
    bool ending;                  /* `end` has arrived: start no new jobs */

    struct tt_work prepare_work;       /* preallocation job for the pool */
    struct tt_wal_prepare prepare_job; /* valid while prepare_pending */
    struct tt_err prepare_err;         /* details of a failed preallocation */
    int prepare_result;                /* result of the last preallocation */
    bool prepare_pending;              /* prepare_work is in flight */
    struct tt_pace *prepare_pace;      /* owned; throttles preallocation */
    unsigned prepare_share;            /* percentage last set on prepare_pace */
    uint64_t prepare_after_ms;         /* earliest retry after a failure */

    struct tt_work remove_work;       /* removal of an obsolete segment, on the pool */
    struct tt_wal_removal remove_job; /* valid while remove_pending */
    struct tt_err remove_err;         /* details of a failed removal */
    int remove_result;                /* result of the last removal */
    bool remove_pending;              /* remove_work is in flight */
    uint64_t remove_after_ms;         /* earliest time of the next removal */

    size_t reads_pending; /* READ requests on the pool */
    uint64_t marked_ms;   /* monotonic time of the last watermark */
    uint64_t sync_count;  /* batches synced */
    uint64_t sync_ns;     /* duration of the last write and sync */
    int failed;           /* 0, or the error for all requests; `fatal` was called */
};

/* A READ request that runs on the pool. */
struct read_job {
    struct tt_work work;          /* reads the planned entries */
    struct tt_wal_thread *thread; /* borrowed; counts this job in reads_pending */
    struct tt_wal_req *req;       /* borrowed; completed after the read */
    struct tt_wal_plan plan;      /* owned */
};

static uint64_t now_ms(void)
{
    return tt_clock_ms(tt_clock_real());
}

static struct tt_wal_req *req_of(struct tt_msg *msg)
{
    return TT_CONTAINER_OF(msg, struct tt_wal_req, msg);
}

static void chain_push(struct tt_msg **first, struct tt_msg **last, struct tt_msg *msg)
{
    msg->next = NULL;
    if (*first) {
        (*last)->next = msg;
    } else {
        *first = msg;
    }
    *last = msg;
}

static struct tt_msg *chain_pop(struct tt_msg **first)
{
    struct tt_msg *msg = *first;
    if (msg) {
        *first = msg->next;
        msg->next = NULL;
    }
    return msg;
}

/* ---- completions, on the core thread ---- */

static void run_done(struct tt_msg *msg)
{
    struct tt_wal_req *req = req_of(msg);
    req->done(req);
}

static void fill_results(struct tt_wal_thread *self, struct tt_wal_req *req)
{
    req->bytes_since_snapshot = tt_wal_bytes_since_snapshot(self->config.log);
    req->sync_count = self->sync_count;
    req->sync_ns = self->sync_ns;
    req->msg.run = run_done;
}

static void complete(struct tt_wal_thread *self, struct tt_wal_req *req)
{
    fill_results(self, req);
    int r = tt_mailbox_post_response(self->config.reply, &req->msg);
    (void)r; /* closed: the core thread and its requests no longer exist */
}

static void complete_staged(struct tt_wal_thread *self)
{
    struct tt_msg *first = self->staged_first;
    if (!first) {
        return;
    }
    for (struct tt_msg *msg = first; msg; msg = msg->next) {
        struct tt_wal_req *req = req_of(msg);
        if (self->failed != 0 && req->result == 0) {
            req->result = self->failed;
        }
        fill_results(self, req);
    }
    self->staged_first = NULL;
    int r = tt_mailbox_post_responses(self->config.reply, first, self->staged_last);
    (void)r; /* closed: the core thread and its requests no longer exist */
}

static void fail(struct tt_wal_thread *self, int code, const struct tt_err *err)
{
    TT_ASSERT(self->failed == 0 && code != 0);
    self->failed = code;
    self->config.fatal(self->config.ctx, err);
}

/* ---- preallocation ---- */

static void prepare_run(struct tt_work *work)
{
    struct tt_wal_thread *self = TT_CONTAINER_OF(work, struct tt_wal_thread, prepare_work);
    tt_err_init(&self->prepare_err);
    self->prepare_result = tt_wal_prepare_run(&self->prepare_job, &self->prepare_err);
}

static void prepare_finish(struct tt_wal_thread *self)
{
    self->prepare_pending = false;
    if (self->prepare_result != 0) {
        TT_LOG(TT_LOG_WARN, "raft", "cannot preallocate a log segment",
               TT_F_ERR(&self->prepare_err));
        self->prepare_after_ms = now_ms() + THREAD_PREPARE_RETRY_MS;
    }
    tt_wal_prepare_done(self->config.log, &self->prepare_job, self->prepare_result);
}

static void prepare_done(struct tt_work *work)
{
    prepare_finish(TT_CONTAINER_OF(work, struct tt_wal_thread, prepare_work));
}

/* Throttles preallocation. Servers that share a disk preallocate at the same time, which delays
 * their syncs. */
static void prepare_throttle(struct tt_wal_thread *self)
{
    unsigned share = tt_wal_prepare_share(self->config.log);
    if (self->prepare_pending && share != self->prepare_share) {
        self->prepare_share = share;
        tt_pace_set_share(self->prepare_pace, share);
    }
}

static void prepare_submit(struct tt_wal_thread *self)
{
    if (self->prepare_pending || self->failed != 0 || self->ending ||
        now_ms() < self->prepare_after_ms ||
        !tt_wal_prepare_want(self->config.log, &self->prepare_job)) {
        return;
    }
    self->prepare_pending = true;
    self->prepare_job.pace = self->prepare_pace;
    prepare_throttle(self);
    self->prepare_work =
        (struct tt_work){.work = prepare_run, .done = prepare_done, .reply = self->inbox};
    int r = tt_pool_submit(self->config.pool, &self->prepare_work);
    if (r != 0) {
        self->prepare_result = TT_FAIL(&self->prepare_err, r, "the pool is busy");
        prepare_finish(self);
    }
}

/* ---- segment removal ---- */

static void remove_run(struct tt_work *work)
{
    struct tt_wal_thread *self = TT_CONTAINER_OF(work, struct tt_wal_thread, remove_work);
    tt_err_init(&self->remove_err);
    self->remove_result = tt_wal_removal_run(&self->remove_job, &self->remove_err);
}

static void remove_done(struct tt_work *work)
{
    struct tt_wal_thread *self = TT_CONTAINER_OF(work, struct tt_wal_thread, remove_work);
    self->remove_pending = false;
    if (self->remove_result != 0 && self->failed == 0) {
        fail(self, self->remove_result, &self->remove_err);
    }
}

static void remove_submit(struct tt_wal_thread *self)
{
    uint64_t now = tt_clock_ms(tt_clock_real());
    if (self->remove_pending || self->ending || now < self->remove_after_ms ||
        !tt_wal_removal_want(self->config.log, &self->remove_job)) {
        return;
    }
    self->remove_pending = true;
    self->remove_after_ms = now + THREAD_REMOVE_MS;
    self->remove_work =
        (struct tt_work){.work = remove_run, .done = remove_done, .reply = self->inbox};
    if (tt_pool_submit(self->config.pool, &self->remove_work) != 0) {
        remove_run(&self->remove_work); /* the pool is full, so run it inline */
        remove_done(&self->remove_work);
    }
}

/* ---- reads ---- */

static void read_run(struct tt_work *work)
{
    struct read_job *job = TT_CONTAINER_OF(work, struct read_job, work);
    job->req->result = tt_wal_read(&job->plan, job->req->read_entries, job->req->err);
    job->req->read_count = job->req->result == 0 ? job->plan.count : 0;
}

static void read_done(struct tt_work *work)
{
    struct read_job *job = TT_CONTAINER_OF(work, struct read_job, work);
    job->thread->reads_pending--;
    complete(job->thread, job->req);
    tt_wal_plan_fini(&job->plan);
    tt_free(job);
}

static void read_submit(struct tt_wal_thread *self, struct tt_wal_req *req)
{
    struct read_job *job = TT_NEW(struct read_job);
    req->read_count = 0;
    req->result =
        tt_wal_plan(self->config.log, req->first_index, req->size_max, &job->plan, req->err);
    if (req->result == 0) {
        job->thread = self;
        job->req = req;
        job->work = (struct tt_work){.work = read_run, .done = read_done, .reply = self->inbox};
        int r = tt_pool_submit(self->config.pool, &job->work);
        if (r == 0) {
            self->reads_pending++; /* the pool now owns the request */
            return;
        }
        req->result = r;
        tt_wal_plan_fini(&job->plan);
    }
    tt_free(job);
    complete(self, req);
}

/* ---- the turn ---- */

static void wait_wake(struct tt_wal_thread *self, uint64_t timeout_ms)
{
    uint64_t ns = tt_clock_ns(tt_clock_real()) + timeout_ms * UINT64_C(1000000);
    const struct timespec until = {.tv_sec = (time_t)(ns / 1000000000u),
                                   .tv_nsec = (long)(ns % 1000000000u)};
    int r = timeout_ms == 0 ? sem_wait(&self->wake)
                            : sem_clockwait(&self->wake, CLOCK_MONOTONIC, &until);
    TT_ASSERT(r == 0 || errno == EINTR || errno == ETIMEDOUT);
}

/* Blocks while the next batch needs a segment that the pool is still preallocating. */
static void wait_prepared(struct tt_wal_thread *self)
{
    while (tt_wal_prepare_needed(self->config.log)) {
        prepare_throttle(self);
        TT_ASSERT(self->prepare_pending);
        wait_wake(self, 0);
        (void)tt_mailbox_drain(self->inbox); /* new requests are only queued in pending */
    }
}

static void flush(struct tt_wal_thread *self)
{
    if (self->failed != 0) {
        complete_staged(self);
        return;
    }
    struct tt_err err;
    tt_err_init(&err);
    wait_prepared(self);
    uint64_t begin = tt_clock_ns(tt_clock_real());
    int r = tt_wal_write(self->config.log, &err);
    if (r == 0) {
        r = tt_wal_sync(self->config.log, &err);
    }
    if (r != 0) {
        fail(self, r, &err);
    } else {
        self->sync_count++;
        self->sync_ns = tt_clock_ns(tt_clock_real()) - begin;
        if (self->config.sync_duration != NULL) {
            tt_histogram_observe(self->config.sync_duration, self->sync_ns);
        }
    }
    complete_staged(self);
}

static void mark(struct tt_wal_thread *self)
{
    uint64_t now = now_ms();
    if (self->failed != 0 || now - self->marked_ms < THREAD_WATERMARK_MS ||
        !tt_wal_watermark_due(self->config.log)) {
        return;
    }
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_wal_mark(self->config.log, &err);
    if (r != 0) {
        fail(self, r, &err);
    } else {
        remove_submit(self);
    }
    self->marked_ms = now;
}

static void stop_log(struct tt_wal_thread *self, struct tt_wal_req *req)
{
    struct tt_err err;
    tt_err_init(&err);
    req->result = tt_wal_stop(self->config.log, &err);
    if (req->result != 0) {
        fail(self, req->result, &err);
    }
    complete(self, req);
}

/* Stages one request, flushing whenever the batch fills up. */
static void stage_request(struct tt_wal_thread *self, struct tt_wal_req *req)
{
    req->result = 0;
    req->progress = 0;
    req->truncated = false;
    while (self->failed == 0 && !tt_wal_req_stage(self->config.log, req)) {
        flush(self);
    }
    if (self->failed != 0) {
        req->result = self->failed;
    }
    chain_push(&self->staged_first, &self->staged_last, &req->msg);
}

static void work_pending(struct tt_wal_thread *self)
{
    struct tt_msg *msg = NULL;
    while ((msg = chain_pop(&self->pending_first)) != NULL) {
        struct tt_wal_req *req = req_of(msg);
        if (req->op == TT_WAL_OP_READ || req->op == TT_WAL_OP_STOP) {
            if (req->op == TT_WAL_OP_STOP && self->staged_first) {
                flush(self);
            }
            if (self->failed != 0) {
                req->result = self->failed;
                complete(self, req);
            } else if (req->op == TT_WAL_OP_READ) {
                read_submit(self, req);
            } else {
                stop_log(self, req);
            }
        } else {
            stage_request(self, req);
        }
    }
    if (self->staged_first) {
        flush(self);
    }
}

static void *thread_main(void *arg)
{
    struct tt_wal_thread *self = arg;
    for (;;) {
        (void)tt_mailbox_drain(self->inbox);
        prepare_submit(self);
        work_pending(self);
        prepare_throttle(self);
        mark(self);
        bool has_jobs = self->prepare_pending || self->remove_pending || self->reads_pending > 0;
        if (self->ending && !has_jobs && !self->pending_first) {
            return NULL;
        }
        if (!self->pending_first) {
            bool due = self->failed == 0 && tt_wal_watermark_due(self->config.log);
            wait_wake(self, due ? THREAD_WATERMARK_MS : 0);
        }
    }
}

/* ---- public API ---- */

static void run_end(struct tt_msg *msg)
{
    struct tt_wal_thread *self = TT_CONTAINER_OF(msg, struct tt_wal_thread, end);
    self->ending = true;
    tt_pace_cancel(self->prepare_pace);
}

static void inbox_wake(void *ctx)
{
    struct tt_wal_thread *self = ctx;
    (void)sem_post(&self->wake); /* fails only at SEM_VALUE_MAX, when the thread is awake anyway */
}

/* Runs on the log thread. Only queues the request, so the inbox can be drained at any time. */
static void run_request(struct tt_msg *msg)
{
    struct tt_wal_req *req = req_of(msg);
    struct tt_wal_thread *self = req->queue;
    chain_push(&self->pending_first, &self->pending_last, msg);
}

static void thread_submit(void *ctx, struct tt_wal_req *req)
{
    struct tt_wal_thread *self = ctx;
    req->queue = self;
    req->msg.run = run_request;
    int r = tt_mailbox_post_response(self->inbox, &req->msg);
    TT_ASSERT(r == 0); /* submitting after free has begun is a bug */
}

struct tt_wal_queue tt_wal_thread_queue(struct tt_wal_thread *self)
{
    return (struct tt_wal_queue){.submit = thread_submit, .ctx = self};
}

int tt_wal_thread_start(const struct tt_wal_thread_config *config, struct tt_wal_thread **ret,
                        struct tt_err *err)
{
    TT_ASSERT(config->log && config->reply && config->pool && config->fatal);
    struct tt_wal_thread *self = TT_NEW(struct tt_wal_thread);
    self->config = *config;
    self->end.run = run_end;
    self->prepare_share = 100;
    self->prepare_pace = tt_pace_new(self->prepare_share);
    int r = sem_init(&self->wake, 0, 0);
    TT_ASSERT(r == 0);
    self->inbox = tt_mailbox_new(THREAD_INBOX_MAX, inbox_wake, self);
    r = pthread_create(&self->thread, NULL, thread_main, self);
    if (r != 0) {
        tt_mailbox_close(self->inbox);
        tt_mailbox_free(self->inbox);
        (void)sem_destroy(&self->wake); /* there are no waiters */
        tt_pace_free(self->prepare_pace);
        tt_wal_free(self->config.log);
        tt_free(self);
        return TT_FAIL_ERRNO(err, r, "start the log thread");
    }
    (void)pthread_setname_np(self->thread, "tt-log"); /* only for diagnostics */
    *ret = self;
    return TT_OK;
}

void tt_wal_thread_free(struct tt_wal_thread *self)
{
    if (!self) {
        return;
    }
    int r = tt_mailbox_post_response(self->inbox, &self->end);
    TT_ASSERT(r == 0);
    r = pthread_join(self->thread, NULL);
    TT_ASSERT(r == 0);
    tt_mailbox_close(self->inbox);
    (void)tt_mailbox_drain(self->inbox);
    tt_mailbox_free(self->inbox);
    (void)sem_destroy(&self->wake); /* there are no waiters */
    tt_pace_free(self->prepare_pace);
    tt_wal_free(self->config.log);
    tt_free(self);
}
