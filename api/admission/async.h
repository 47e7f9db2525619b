/* Sends the pending webhook calls of an admission and waits, without blocking, until all have
 * completed. Used by code that runs admission on an event loop (api/serve/reviews.c,
 * reconciler/engine/).
 *
 * Ownership: the caller owns the struct and its reviews, and keeps them at least until `done` runs.
 * Thread: the thread that drains `reply`.
 * Errors: documented per function. */
#ifndef API_ADMISSION_ASYNC_H
#define API_ADMISSION_ASYNC_H

#include "api/admission/review.h"
#include "base/clock.h"

struct tt_async_review {
    struct tt_reviews reviews; /* pending and completed calls */
    /* Set by the caller before tt_async_review_start. */
    struct tt_webhook_caller *caller;            /* borrowed */
    struct tt_mailbox *reply;                    /* borrowed; the calling thread's mailbox */
    const struct tt_clock *clock;                /* borrowed */
    uint64_t deadline_ms;                        /* monotonic deadline for all calls together */
    void (*done)(struct tt_async_review *async); /* all calls completed; always asynchronous */
    /* Internal state. */
    size_t in_flight; /* calls in flight; do not free until 0 */
    bool is_busy;     /* a call hit a concurrency limit; retry later */
};
/* Sends the webhook calls in async->reviews.pending, which must not be empty; no call may be in
 * flight. Calls async->done once none is in flight any more; the caller then runs admission again.
 * A concurrency limit (async->is_busy) or the deadline can leave calls unanswered. Returns TT_EBUSY
 * or TT_ETIMEOUT, without calling `done`, if no call could be sent. */
int tt_async_review_start(struct tt_async_review *async, struct tt_err *err) TT_MUST_USE;
/* Sets `err` to a message for the client that too many requests are waiting for webhooks, and
 * returns TT_EBUSY. */
int tt_async_review_busy(struct tt_err *err);

#endif
