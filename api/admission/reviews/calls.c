/* Keeps the webhook calls and the expression budget of one request across its attempts. */
#include "api/admission/review.h"

#include "api/admission/policy/audit.h"
#include "api/admission/reviews/budget.h"
#include "base/crash.h"
#include "base/intmath.h"

enum {
    ARENA_CHUNK = 8 << 10,
    /* Fits two copies of the object, its patch and a response, all parsed. */
    ARENA_MAX = 4 * TT_OBJECT_GROWN_MAX + 4 * TT_WEBHOOK_RESPONSE_SIZE_MAX,
    EXPRESSION_BUDGET = 500000, /* steps; about 20 ms */
    /* The most that one object is charged to a pass. A pass that stops when it is depleted can thus
     * still admit one write of its own, such as a StackRevision. */
    OBJECT_CHARGE_MAX = EXPRESSION_BUDGET / 4,
};

struct tt_webhook_call *tt_webhook_call_new(void)
{
    struct tt_arena *arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct tt_webhook_call *call = tt_arena_alloc(arena, sizeof *call);
    TT_ASSERT(call != NULL); /* first allocation in a large arena */
    memset(call, 0, sizeof *call);
    call->arena = arena;
    return call;
}

void tt_webhook_call_free(struct tt_webhook_call *call)
{
    if (call != NULL) {
        tt_crash_context_unref(call->crash_context);
        tt_arena_free(call->arena);
    }
}

static void free_all(struct tt_webhook_call *calls)
{
    while (calls != NULL) {
        struct tt_webhook_call *next = calls->next;
        tt_webhook_call_free(calls);
        calls = next;
    }
}

void tt_reviews_begin(struct tt_reviews *reviews, const struct tt_webhooks *webhooks)
{
    for (const struct tt_webhook_call *call = reviews->pending; call != NULL; call = call->next) {
        reviews->count--;
        reviews->size -= call->body.len;
    }
    free_all(TT_TAKE(reviews->pending));
    tt_policy_audit_reset(reviews);
    reviews->webhooks = webhooks;
    reviews->budget = EXPRESSION_BUDGET;
    reviews->rejection = TT_STR("");
}

bool tt_reviews_is_depleted(const struct tt_reviews *reviews)
{
    return reviews != NULL && reviews->budget < EXPRESSION_BUDGET / 2;
}

int tt_reviews_begin_object(struct tt_reviews *reviews, bool has_writes, uint64_t *ret_left,
                            struct tt_err *err)
{
    *ret_left = 0;
    if (reviews == NULL) {
        return TT_OK;
    }
    if (reviews->budget == 0 || (has_writes && tt_reviews_is_depleted(reviews))) {
        return TT_FAIL(err, TT_EBUSY, "the pass has spent its budget for admission policies");
    }
    *ret_left = reviews->budget;
    reviews->budget = EXPRESSION_BUDGET;
    return TT_OK;
}

void tt_reviews_end_object(struct tt_reviews *reviews, uint64_t left)
{
    if (reviews != NULL) {
        uint64_t charge = tt_u64_min(EXPRESSION_BUDGET - reviews->budget, OBJECT_CHARGE_MAX);
        reviews->budget = left - tt_u64_min(left, charge);
    }
}

struct tt_webhook_call *tt_reviews_take(struct tt_reviews *reviews)
{
    struct tt_webhook_call *call = reviews->pending;
    if (call != NULL) {
        reviews->pending = TT_TAKE(call->next);
    }
    return call;
}

void tt_reviews_complete(struct tt_reviews *reviews, struct tt_webhook_call *call)
{
    call->next = reviews->completed;
    reviews->completed = call;
}

void tt_reviews_clear(struct tt_reviews *reviews)
{
    free_all(TT_TAKE(reviews->pending));
    free_all(TT_TAKE(reviews->completed));
    reviews->count = 0;
    reviews->size = 0;
    reviews->author_revision = 0;
}

void tt_reviews_fini(struct tt_reviews *reviews)
{
    tt_reviews_clear(reviews);
}
