#include "api/admission/async.h"

/* Of one asker at a time: a plan for a hundred pods leaves room for others at the same webhook. */
enum { OUT_MAX = 16 };

int tt_ask_busy(struct tt_err *err)
{
    return TT_FAIL(err, TT_EBUSY, "too many requests wait for webhooks, please try again later");
}

static void take_back(struct tt_asking *asking, struct tt_webhook_call *call)
{
    asking->is_busy |= call->code == TT_EBUSY;
    if (call->is_hurried && call->code == TT_ETIMEOUT) {
        /* The request has no time left: that is no reason to pass an optional webhook over. It is
         * wanted again, and then there is nobody to wait for. */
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

/* As many as may be out; the others follow when these are back. */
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
        if (left == 0 || asking->caller->call(asking->caller, call) != TT_OK) { /* still ours */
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
                               : TT_FAIL(err, TT_ETIMEOUT, "webhooks took too long to decide");
}
