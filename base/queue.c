#include "base/queue.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#include "base/mem.h"

/* A mutex and an intrusive list. Producers hold the lock for a few instructions; the consumer
 * detaches the whole list under the lock and runs it unlocked.
 * Wakeups: only the first post after a drain wakes the consumer. A consumer that rechecks before
 * sleeping is woken only while it is asleep, because a wakeup costs a system call on both sides and
 * a loaded consumer rarely sleeps. `wake` is called outside the lock, because the consumer often
 * preempts the producer and would block on the lock at once. tt_mailbox_close waits for the wakeups
 * in progress, so that the consumer may then tear down its waker.
 * Failure modes: the mailbox is full (for requests only; responses are bounded by the requests in
 * flight) or closed. In both cases the producer keeps the message. */

struct tt_mailbox {
    atomic_uint waking;      /* calls of wake in progress; incremented under the lock */
    pthread_mutex_t lock;    /* guards all members below */
    struct tt_msg *first;    /* oldest, NULL when empty */
    struct tt_msg *last;     /* newest; undefined when empty */
    size_t counted;          /* queued messages that count against count_max */
    bool woken;              /* wake was called since the last drain began */
    bool closed;             /* posts are rejected */
    size_t count_max;        /* constant */
    void (*wake)(void *ctx); /* constant; may be NULL */
    void *ctx;               /* constant */
};

struct tt_mailbox *tt_mailbox_new(size_t count_max, void (*wake)(void *ctx), void *ctx)
{
    TT_ASSERT(count_max > 0);
    struct tt_mailbox *box = TT_NEW(struct tt_mailbox);
    int r = pthread_mutex_init(&box->lock, NULL);
    TT_ASSERT(r == 0);
    box->count_max = count_max;
    box->wake = wake;
    box->ctx = ctx;
    return box;
}

void tt_mailbox_free(struct tt_mailbox *box)
{
    if (!box) {
        return;
    }
    TT_ASSERT(box->closed && !box->first);
    int r = pthread_mutex_destroy(&box->lock);
    TT_ASSERT(r == 0);
    tt_free(box);
}

static int post_chain(struct tt_mailbox *box, struct tt_msg *first, struct tt_msg *last,
                      size_t counted)
{
    int r = TT_OK;
    bool wakes = false;
    last->next = NULL;
    pthread_mutex_lock(&box->lock);
    if (box->closed) {
        r = TT_ECLOSED;
    } else if (counted > 0 && box->counted >= box->count_max) {
        r = TT_EBUSY;
    } else {
        if (box->first) {
            box->last->next = first;
        } else {
            box->first = first;
        }
        box->last = last;
        box->counted += counted;
        wakes = !box->woken && box->wake != NULL;
        box->woken = true;
    }
    if (wakes) {
        atomic_fetch_add(&box->waking, 1);
    }
    pthread_mutex_unlock(&box->lock);
    if (wakes) {
        box->wake(box->ctx);
        atomic_fetch_sub(&box->waking, 1); /* the mailbox may be freed from here on */
    }
    return r;
}

int tt_mailbox_post(struct tt_mailbox *box, struct tt_msg *msg)
{
    return post_chain(box, msg, msg, 1);
}

int tt_mailbox_post_response(struct tt_mailbox *box, struct tt_msg *msg)
{
    return post_chain(box, msg, msg, 0);
}

int tt_mailbox_post_responses(struct tt_mailbox *box, struct tt_msg *first, struct tt_msg *last)
{
    return post_chain(box, first, last, 0);
}

static size_t drain(struct tt_mailbox *box, bool stays_awake)
{
    pthread_mutex_lock(&box->lock);
    struct tt_msg *msg = box->first;
    box->first = NULL;
    box->last = NULL;
    box->counted = 0;
    box->woken = stays_awake;
    pthread_mutex_unlock(&box->lock);

    size_t count = 0;
    while (msg) {
        struct tt_msg *next = msg->next; /* run may free the message */
        msg->next = NULL;
        msg->run(msg);
        msg = next;
        count++;
    }
    return count;
}

size_t tt_mailbox_drain(struct tt_mailbox *box)
{
    return drain(box, false);
}

size_t tt_mailbox_drain_awake(struct tt_mailbox *box)
{
    return drain(box, true);
}

bool tt_mailbox_sleep(struct tt_mailbox *box)
{
    pthread_mutex_lock(&box->lock);
    box->woken = box->first != NULL;
    bool sleeps = !box->woken;
    pthread_mutex_unlock(&box->lock);
    return sleeps;
}

void tt_mailbox_close(struct tt_mailbox *box)
{
    pthread_mutex_lock(&box->lock);
    box->closed = true;
    pthread_mutex_unlock(&box->lock);
    while (atomic_load(&box->waking) > 0) {
        (void)sched_yield(); /* a wakeup is one system call that does not block */
    }
}

size_t tt_mailbox_count(struct tt_mailbox *box)
{
    pthread_mutex_lock(&box->lock);
    size_t count = box->counted;
    pthread_mutex_unlock(&box->lock);
    return count;
}
