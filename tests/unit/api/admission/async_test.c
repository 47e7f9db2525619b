/* Tests asynchronous webhook calls: limited concurrency and a single completion for the batch. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/async.h"

enum { QUESTIONS = 100, AT_A_TIME_MAX = 64 /* concurrent calls that one webhook accepts */ };

/* A fake caller that holds calls until the test completes them. */
struct caller {
    struct tt_webhook_caller base;
    struct tt_webhook_call *calls;
    size_t count, most, total;
    int code; /* result of starting subsequent calls */
};
struct bench {
    struct caller caller;
    struct tt_asking asking;
    size_t ends;
};

static int keep_call(struct tt_webhook_caller *base, struct tt_webhook_call *call)
{
    struct caller *caller = TT_CONTAINER_OF(base, struct caller, base);
    if (caller->code != TT_OK) {
        return caller->code;
    }
    call->next = caller->calls;
    caller->calls = call;
    caller->total++;
    caller->count++;
    caller->most = caller->count > caller->most ? caller->count : caller->most;
    return TT_OK;
}

static void answer_one(struct caller *caller, int code)
{
    struct tt_webhook_call *call = caller->calls;
    caller->calls = call->next;
    caller->count--;
    call->code = code;
    call->done(call);
}

static void ended(struct tt_asking *asking)
{
    TT_CONTAINER_OF(asking, struct bench, asking)->ends++;
}

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    b->caller.base.call = keep_call;
    b->asking.caller = &b->caller.base;
    b->asking.clock = tt_clock_real();
    b->asking.until_ms = UINT64_MAX;
    b->asking.done = ended;
    for (int i = 0; i < QUESTIONS; i++) {
        const struct tt_webhook_call like = {.body = TT_STR("{}")};
        const struct tt_webhook_wanted wanted = {.name = TT_STR("w"), .timeout_s = 1};
        assert_int_equal(tt_reviews_want(&b->asking.reviews, &like, &wanted, NULL), TT_EPENDING);
    }
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_reviews_fini(&b->asking.reviews);
    tt_free(b);
    return 0;
}

static void many_questions_leave_room_for_others(void **state)
{
    struct bench *b = *state;
    assert_int_equal(tt_ask(&b->asking, NULL), TT_OK);
    while (b->caller.count > 0) {
        assert_int_equal(b->ends, 0);
        answer_one(&b->caller, TT_OK);
    }
    assert_int_equal(b->ends, 1);
    assert_int_equal(b->caller.total, QUESTIONS);
    assert_true(b->caller.most < AT_A_TIME_MAX);
    assert_false(b->asking.is_busy);
}

static void one_that_is_not_asked_ends_it(void **state)
{
    struct bench *b = *state;
    assert_int_equal(tt_ask(&b->asking, NULL), TT_OK);
    answer_one(&b->caller, TT_EBUSY);
    size_t total = b->caller.total;
    while (b->caller.count > 0) {
        answer_one(&b->caller, TT_OK);
    }
    assert_int_equal(b->ends, 1);
    assert_true(b->asking.is_busy);
    assert_int_equal(b->caller.total, total); /* the rest are sent in the next attempt */
}

static void nobody_to_ask_and_no_time_are_told_at_once(void **state)
{
    struct bench *b = *state;
    b->caller.code = TT_EBUSY;
    assert_int_equal(tt_ask(&b->asking, NULL), TT_EBUSY);
    b->asking.until_ms = 0;
    assert_int_equal(tt_ask(&b->asking, NULL), TT_ETIMEOUT);
    assert_int_equal(b->ends, 0);
}

/* Otherwise a client could bypass optional webhooks by delaying its request. */
static void who_had_too_little_time_was_not_asked(void **state)
{
    struct bench *b = *state;
    b->asking.until_ms = tt_clock_ms(b->asking.clock) + 900; /* the webhooks' timeout is 1 s */
    assert_int_equal(tt_ask(&b->asking, NULL), TT_OK);
    while (b->caller.count > 0) {
        answer_one(&b->caller, TT_ETIMEOUT);
    }
    assert_int_equal(b->ends, 1);
    assert_int_equal(b->asking.reviews.answered->code, TT_EBUSY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(many_questions_leave_room_for_others, setup, teardown),
        cmocka_unit_test_setup_teardown(one_that_is_not_asked_ends_it, setup, teardown),
        cmocka_unit_test_setup_teardown(nobody_to_ask_and_no_time_are_told_at_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(who_had_too_little_time_was_not_asked, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
