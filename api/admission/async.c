#include "api/admission/async.h"

/* Limits the calls in flight per admission, so that a plan for a hundred pods does not starve other
 * requests to the same webhook. */
enum { OUT_MAX = 16 };

int tt_ask_busy(struct tt_err *err)
{
    return TT_FAIL(err, TT_EBUSY, "too many requests are waiting for webhooks, please try again later");
}

static void take_back(struct tt_asking *asking, struct tt_webhook_call *call)
{
    asking->is_busy |= call->code == TT_EBUSY;
    if (call->is_hurried && call->code == TT_ETIMEOUT) {
        /* The request's own deadline expired, which must not cause an optional webhook to be
         * skipped. The call becomes pending again, and the next attempt times out immediately. */
        call->code = TT_EBUSY;
    }
    asking->out--;
    tt_reviews_answer(&asking->reviews, call);
}

static void answered(struct tt_webhook_call *call);

static uint64_t left_ms(const struct tt_asking *asking)
{
    uint64_t now = tt_clock_ms(asking->clock);
    return asking->until_ms > now ? asking->until_ms - now : 0;
}

/* Sends pending calls up to IN_FLIGHT_MAX. The rest are sent as responses arrive. */
static void send_more(struct tt_asking *asking)
{
    struct tt_webhook_call *call;
    uint64_t left = left_ms(asking);
    while (!asking->is_busy && asking->out < OUT_MAX &&
           (call = tt_reviews_take(&asking->reviews)) != NULL) {
        call->is_hurried = call->timeout_ms > left;
        call->timeout_ms = call->is_hurried ? (uint32_t)left : call->timeout_ms;
        call->reply = asking->reply;
        call->done = answered;
        call->ctx = asking;
        asking->out++;
        if (left == 0 || asking->caller->call(asking->caller, call) != TT_OK) { /* ownership was not transferred */
            call->code = TT_EBUSY;
            take_back(asking, call);
        }
    }
}

static void answered(struct tt_webhook_call *call)
{
    struct tt_asking *asking = call->ctx;
    take_back(asking, call);
    send_more(asking);
    if (asking->out == 0) {
        asking->done(asking);
    }
}

int tt_ask(struct tt_asking *asking, struct tt_err *err)
{
    TT_ASSERT(asking->reviews.wanted != NULL && asking->out == 0);
    asking->is_busy = false;
    send_more(asking);
    if (asking->out > 0) {
        return TT_OK;
    }
    return left_ms(asking) > 0 ? tt_ask_busy(err)
                               : TT_FAIL(err, TT_ETIMEOUT, "timed out waiting for admission webhooks");
}
