/* Tests asynchronous webhook calls: limited concurrency and a single completion for the batch. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/async.h"

enum { CALLS = 100, CONCURRENT_MAX = 64 /* concurrent calls that one webhook accepts */ };

/* A fake caller that holds calls until the test completes them. */
struct caller {
    struct tt_webhook_caller base;
    struct tt_webhook_call *calls;
    size_t count, peak, total;
    int code; /* result of starting subsequent calls */
};
struct bench {
    struct caller caller;
    struct tt_async_review batch;
    size_t done_count;
};

static int hold_call(struct tt_webhook_caller *base, struct tt_webhook_call *call)
{
    struct caller *caller = TT_CONTAINER_OF(base, struct caller, base);
    if (caller->code != TT_OK) {
        return caller->code;
    }
    call->next = caller->calls;
    caller->calls = call;
    caller->total++;
    caller->count++;
    caller->peak = caller->count > caller->peak ? caller->count : caller->peak;
    return TT_OK;
}

static void complete_one(struct caller *caller, int code)
{
    struct tt_webhook_call *call = caller->calls;
    caller->calls = call->next;
    caller->count--;
    call->code = code;
    call->done(call);
}

static void on_done(struct tt_async_review *batch)
{
    TT_CONTAINER_OF(batch, struct bench, batch)->done_count++;
}

static uint64_t frozen_ns(void *ctx)
{
    (void)ctx;
    return UINT64_C(1000000000);
}

static const struct tt_clock frozen_clock = {.monotonic_ns = frozen_ns};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    b->caller.base.call = hold_call;
    b->batch.caller = &b->caller.base;
    b->batch.clock = &frozen_clock;
    b->batch.deadline_ms = UINT64_MAX;
    b->batch.done = on_done;
    for (int i = 0; i < CALLS; i++) {
        const struct tt_webhook_call prototype = {.body = TT_STR("{}")};
        const struct tt_webhook_options webhook = {.name = TT_STR("w"), .timeout_s = 1};
        assert_int_equal(tt_reviews_enqueue(&b->batch.reviews, &prototype, &webhook, NULL),
                         TT_EPENDING);
    }
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_reviews_fini(&b->batch.reviews);
    tt_free(b);
    return 0;
}

static void batch_stays_below_concurrency_limit(void **state)
{
    struct bench *b = *state;
    assert_int_equal(tt_async_review_start(&b->batch, NULL), TT_OK);
    while (b->caller.count > 0) {
        assert_int_equal(b->done_count, 0);
        complete_one(&b->caller, TT_OK);
    }
    assert_int_equal(b->done_count, 1);
    assert_int_equal(b->caller.total, CALLS);
    assert_true(b->caller.peak < CONCURRENT_MAX);
    assert_false(b->batch.is_busy);
}

static void busy_call_ends_batch(void **state)
{
    struct bench *b = *state;
    assert_int_equal(tt_async_review_start(&b->batch, NULL), TT_OK);
    complete_one(&b->caller, TT_EBUSY);
    size_t total = b->caller.total;
    while (b->caller.count > 0) {
        complete_one(&b->caller, TT_OK);
    }
    assert_int_equal(b->done_count, 1);
    assert_true(b->batch.is_busy);
    assert_int_equal(b->caller.total, total); /* the rest are sent in the next attempt */
}

static void busy_caller_and_expired_deadline_fail_immediately(void **state)
{
    struct bench *b = *state;
    b->caller.code = TT_EBUSY;
    assert_int_equal(tt_async_review_start(&b->batch, NULL), TT_EBUSY);
    b->batch.deadline_ms = 0;
    assert_int_equal(tt_async_review_start(&b->batch, NULL), TT_ETIMEOUT);
    assert_int_equal(b->done_count, 0);
}

/* Otherwise a client could bypass optional webhooks by delaying its request. */
static void shortened_timeout_counts_as_not_called(void **state)
{
    struct bench *b = *state;
    b->batch.deadline_ms = tt_clock_ms(b->batch.clock) + 900; /* the webhooks' timeout is 1 s */
    assert_int_equal(tt_async_review_start(&b->batch, NULL), TT_OK);
    while (b->caller.count > 0) {
        complete_one(&b->caller, TT_ETIMEOUT);
    }
    assert_int_equal(b->done_count, 1);
    assert_int_equal(b->batch.reviews.completed->code, TT_EBUSY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(batch_stays_below_concurrency_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(busy_call_ends_batch, setup, teardown),
        cmocka_unit_test_setup_teardown(busy_caller_and_expired_deadline_fail_immediately, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(shortened_timeout_counts_as_not_called, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
