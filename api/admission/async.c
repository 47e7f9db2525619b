#include "api/admission/async.h"

/* Limits the calls in flight per admission, so that a plan for a hundred pods does not starve other
 * requests to the same webhook. */
enum { IN_FLIGHT_MAX = 16 };

int tt_async_review_busy(struct tt_err *err)
{
    return TT_FAIL(err, TT_EBUSY,
                   "too many requests are waiting for webhooks, please try again later");
}

static void complete_call(struct tt_async_review *async, struct tt_webhook_call *call)
{
    async->is_busy |= call->code == TT_EBUSY;
    if (call->is_shortened && call->code == TT_ETIMEOUT) {
        /* The request's own deadline expired, which must not cause an optional webhook to be
         * skipped. The call becomes pending again, and the next attempt times out immediately. */
        call->code = TT_EBUSY;
    }
    async->in_flight--;
    tt_reviews_complete(&async->reviews, call);
}

static void on_response(struct tt_webhook_call *call);

static uint64_t remaining_ms(const struct tt_async_review *async)
{
    uint64_t now = tt_clock_ms(async->clock);
    return async->deadline_ms > now ? async->deadline_ms - now : 0;
}

/* Sends pending calls until `in_flight_max` are in flight. Each response sends a further one. */
static void send_more(struct tt_async_review *async, size_t in_flight_max)
{
    struct tt_webhook_call *call;
    uint64_t left = remaining_ms(async);
    while (!async->is_busy && async->in_flight < in_flight_max &&
           (call = tt_reviews_take(&async->reviews)) != NULL) {
        call->is_shortened |= call->timeout_ms > left;
        call->timeout_ms = call->is_shortened ? (uint32_t)left : call->timeout_ms;
        call->reply = async->reply;
        call->done = on_response;
        call->ctx = async;
        async->in_flight++;
        /* Ownership was not transferred. */
        if (left == 0 || async->caller->call(async->caller, call) != TT_OK) {
            call->code = TT_EBUSY;
            complete_call(async, call);
        }
    }
}

static void on_response(struct tt_webhook_call *call)
{
    struct tt_async_review *async = call->ctx;
    if (call->code == TT_EBUSY && call->is_conversion && async->in_flight > 1) {
        /* Continues with fewer concurrent calls, or a list would need more of them than another
         * namespace leaves free. */
        async->in_flight--;
        call->code = TT_OK;
        call->next = async->reviews.pending;
        async->reviews.pending = call;
        return;
    }
    complete_call(async, call);
    send_more(async, async->in_flight + 1);
    if (async->in_flight == 0) {
        async->done(async);
    }
}

int tt_async_review_start(struct tt_async_review *async, struct tt_err *err)
{
    TT_ASSERT(async->reviews.pending != NULL && async->in_flight == 0);
    async->is_busy = false;
    send_more(async, IN_FLIGHT_MAX);
    if (async->in_flight > 0) {
        return TT_OK;
    }
    return remaining_ms(async) > 0
               ? tt_async_review_busy(err)
               : TT_FAIL(err, TT_ETIMEOUT, "timed out waiting for admission webhooks");
}
