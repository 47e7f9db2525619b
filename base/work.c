#include "base/work.h"

#include <errno.h>
#include <pthread.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/os.h"

/* Happy path: submitted items are queued in FIFO order, a pool thread runs `work`, and `done` is
 * posted to the reply mailbox as a response.
 * Threads start lazily, because each costs memory and an idle server needs only two. The pool
 * begins with one, and the last idle thread starts another before it runs its item.
 * Failure modes: if the queue is full, the pool is stopping, or it cannot create its first thread,
 * the submitter keeps the item. A reply mailbox that closes before its response arrives is a bug in
 * the submitter's shutdown order and is logged. */

struct tt_pool {
    pthread_mutex_t lock;  /* guards all non-constant members */
    pthread_cond_t filled; /* signalled on submit and on stop */
    struct tt_msg *first;  /* oldest item's msg, NULL when empty */
    struct tt_msg *last;   /* newest; undefined when empty */
    size_t count;          /* items queued */
    bool stopping;         /* no more submissions */
    size_t queue_max;      /* constant */
    int nice;              /* constant */
    size_t waiting;        /* idle threads */
    size_t thread_max;     /* constant */
    size_t thread_count;   /* threads started; constant once stopping */
    pthread_t threads[];
};

static void run_done(struct tt_msg *msg)
{
    struct tt_work *work = TT_CONTAINER_OF(msg, struct tt_work, msg);
    work->done(work);
}

static void run_item(struct tt_msg *msg)
{
    struct tt_work *work = TT_CONTAINER_OF(msg, struct tt_work, msg);
    void (*done)(struct tt_work *) = work->done;
    struct tt_mailbox *reply = work->reply;
    msg->run = run_done;
    work->work(work);
    /* Without `done`, the item may already be freed. */
    if (done && tt_mailbox_post_response(reply, msg) != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "work", "reply mailbox closed before the response arrived");
    }
}

static void *thread_main(void *arg);

/* Tries to start a thread. Requires the lock. Threads inherit their priority, so call this only
 * from a pool thread or the pool's creator, unless the pool has no thread. */
static void start_thread(struct tt_pool *pool)
{
    int r = pthread_create(&pool->threads[pool->thread_count], NULL, thread_main, pool);
    if (r != 0 && pool->thread_count == 0) { /* only the first thread is essential */
        TT_LOG(TT_LOG_WARN, "work", "cannot create a thread", TT_F_I64("errno", r));
    }
    pool->thread_count += r == 0;
    pool->waiting += r == 0;
}

/* Waits for the next item. Returns NULL once the pool is stopping and empty. */
static struct tt_msg *take_item(struct tt_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    while (!pool->first && !pool->stopping) {
        pthread_cond_wait(&pool->filled, &pool->lock);
    }
    struct tt_msg *msg = pool->first;
    if (msg) {
        pool->first = msg->next;
        pool->count--;
        pool->waiting--;
        if (pool->waiting == 0 && !pool->stopping && pool->thread_count < pool->thread_max) {
            start_thread(pool);
        }
    }
    pthread_mutex_unlock(&pool->lock);
    return msg;
}

static void mark_idle(struct tt_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    pool->waiting++;
    pthread_mutex_unlock(&pool->lock);
}

static void *thread_main(void *arg)
{
    struct tt_pool *pool = arg;
    tt_thread_set_name(pthread_self(), "pool");
    if (pool->nice != 0 && !tt_thread_set_nice(pool->nice)) {
        TT_LOG(TT_LOG_WARN, "work", "cannot lower the pool's priority", TT_F_I64("errno", errno));
    }
    struct tt_msg *msg;
    while ((msg = take_item(pool)) != NULL) {
        run_item(msg);
        mark_idle(pool);
    }
    return NULL;
}

bool tt_pool_ensure_thread(struct tt_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    if (pool->thread_count == 0) {
        start_thread(pool);
    }
    bool has_thread = pool->thread_count > 0;
    pthread_mutex_unlock(&pool->lock);
    return has_thread;
}

struct tt_pool *tt_pool_new(size_t thread_max, int nice, size_t queue_max)
{
    TT_ASSERT(thread_max > 0 && thread_max <= 1024);
    TT_ASSERT(queue_max > 0);
    struct tt_pool *pool = tt_xcalloc(1, sizeof *pool + thread_max * sizeof pool->threads[0]);
    int r = pthread_mutex_init(&pool->lock, NULL);
    TT_ASSERT(r == 0);
    r = pthread_cond_init(&pool->filled, NULL);
    TT_ASSERT(r == 0);
    pool->nice = nice;
    pool->queue_max = queue_max;
    pool->thread_max = thread_max;
    (void)tt_pool_ensure_thread(pool); /* tt_pool_submit tries again */
    return pool;
}

void tt_pool_free(struct tt_pool *pool)
{
    if (!pool) {
        return;
    }
    pthread_mutex_lock(&pool->lock);
    pool->stopping = true;
    pthread_cond_broadcast(&pool->filled);
    pthread_mutex_unlock(&pool->lock);
    for (size_t i = 0; i < pool->thread_count; i++) {
        int r = pthread_join(pool->threads[i], NULL);
        TT_ASSERT(r == 0);
    }
    TT_ASSERT(!pool->first && pool->count == 0);
    pthread_cond_destroy(&pool->filled);
    pthread_mutex_destroy(&pool->lock);
    tt_free(pool);
}

int tt_pool_submit(struct tt_pool *pool, struct tt_work *work)
{
    TT_ASSERT(work->work != NULL);
    TT_ASSERT(!work->done || work->reply);
    int r = TT_OK;
    work->msg.next = NULL;
    pthread_mutex_lock(&pool->lock);
    if (pool->thread_count == 0 && !pool->stopping) {
        start_thread(pool);
    }
    if (pool->stopping) {
        r = TT_ECLOSED;
    } else if (pool->count >= pool->queue_max || pool->thread_count == 0) {
        r = TT_EBUSY;
    } else {
        if (pool->first) {
            pool->last->next = &work->msg;
        } else {
            pool->first = &work->msg;
        }
        pool->last = &work->msg;
        pool->count++;
        pthread_cond_signal(&pool->filled);
    }
    pthread_mutex_unlock(&pool->lock);
    return r;
}
