/* A small thread pool for blocking or long-running work, such as snapshot encoding, log reads,
 * compression and freeing.
 *
 * Ownership: the submitter owns the work item. `work` runs on a pool thread; `done` is then posted
 * to the reply mailbox as a response, which a full mailbox never rejects.
 * Thread: submit from any.
 * Errors: TT_EBUSY if the queue is full or the pool cannot create its first thread, TT_ECLOSED
 * after stop. A reply mailbox must stay open until its responses arrive; otherwise they are logged
 * and lost. Pending work does not keep the loop of that mailbox running. */
#ifndef BASE_WORK_H
#define BASE_WORK_H

#include "base/queue.h"

struct tt_pool;
struct tt_work {
    struct tt_msg msg;                  /* used by the pool */
    void (*work)(struct tt_work *work); /* on a pool thread; must not touch live state */
    void (*done)(struct tt_work *work); /* on the thread that drains `reply`; may be NULL */
    struct tt_mailbox *reply;           /* retained; NULL if done is NULL */
};
struct tt_pool *tt_pool_new(size_t thread_max, int nice, size_t queue_max);
/* Blocks until the queued work has run, then joins the threads and frees the pool. Does not wait
 * for the `done` callbacks. Accepts NULL. */
void tt_pool_free(struct tt_pool *pool);
/* Creates the pool's first thread if necessary, and reports whether it has one. Threads run until
 * the pool is freed. */
bool tt_pool_ensure_thread(struct tt_pool *pool);
int tt_pool_submit(struct tt_pool *pool, struct tt_work *work) TT_MUST_USE;

#endif
