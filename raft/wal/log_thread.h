/* The log thread implements group commit: it writes all queued requests, in order, as one batch,
 * syncs once and posts the completions as one chain. It uses no timers; requests that arrive during
 * a sync form the next batch.
 *
 * Ownership: owns the log, its thread and its mailbox; the submitter owns the requests.
 * Thread: start and free from the composition root; submit from the core thread; `done` runs on the
 * thread that drains `reply`.
 * Errors: the first failed write or sync calls `fatal` once, on the log thread. All later requests
 * fail, and nothing more is written. */
#ifndef RAFT_WAL_LOG_THREAD_H
#define RAFT_WAL_LOG_THREAD_H

#include "base/work.h"
#include "raft/wal/log_queue.h"

struct tt_histogram;

struct tt_wal_thread_config {
    struct tt_wal *log;       /* takes ownership, even on failure */
    struct tt_mailbox *reply; /* borrowed; receives completions; drained by the core thread */
    struct tt_pool *pool;     /* borrowed; preallocates and removes segments, and runs reads */
    struct tt_histogram *sync_duration; /* borrowed; observes each write and sync; may be NULL */
    /* Called on the log thread; must stop the member. */
    void (*fatal)(void *ctx, const struct tt_err *err);
    void *ctx; /* passed to `fatal` */
};

struct tt_wal_thread;
int tt_wal_thread_start(const struct tt_wal_thread_config *config, struct tt_wal_thread **ret,
                        struct tt_err *err) TT_MUST_USE;
struct tt_wal_queue tt_wal_thread_queue(struct tt_wal_thread *thread);
/* Blocks until the submitted requests and pool jobs finish, then frees the thread and its log.
 * Accepts NULL. For a clean stop, submit TT_WAL_OP_STOP first; otherwise the log is left as after a
 * crash. Call it while `reply` is still drained or after it is closed. The pool must outlive it. */
void tt_wal_thread_free(struct tt_wal_thread *thread);

#endif
