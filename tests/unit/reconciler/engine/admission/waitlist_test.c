/* Tests that the slots for webhook calls are divided by namespace, and that keys resume in turn. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "reconciler/engine/admission/waitlist.h"

#define KEY(ns, name) TT_STR("o/core/pods/" ns "/" name)

/* Resumes one key, and checks that it is `expected`, or that there is none if that is "". */
static void assert_resumes(struct tt_waitlist *list, struct tt_str expected)
{
    const struct tt_key_queue_limits limits = {
        .key_count_max = 8, .backoff_ms_min = 1, .backoff_ms_max = 1};
    struct tt_key_queue *queue = tt_key_queue_new(&limits);
    struct tt_str key = TT_STR("");
    tt_waitlist_resume(list, queue, 10);
    assert_int_equal(tt_key_queue_take(queue, 10, &key), expected.len > 0);
    assert_true(tt_str_eq(key, expected));
    tt_key_queue_free(queue);
}

static void a_key_resumes_when_its_namespace_has_a_slot(void **state)
{
    (void)state;
    struct tt_waitlist *list = tt_waitlist_new(8);
    struct tt_share *first = NULL;
    for (unsigned i = 0; i < 6; i++) {
        first = tt_waitlist_acquire(list, KEY("first", "a"), 1);
        assert_non_null(first);
    }
    assert_null(tt_waitlist_acquire(list, KEY("first", "b"), 1));
    assert_resumes(list, TT_STR(""));
    struct tt_share *second = tt_waitlist_acquire(list, KEY("second", "a"), 2);
    assert_non_null(second);
    assert_null(tt_waitlist_acquire(list, KEY("third", "a"), 3));
    assert_resumes(list, TT_STR(""));
    tt_share_release(first);
    assert_resumes(list, KEY("third", "a"));
    assert_resumes(list, TT_STR(""));
    tt_share_release(second);
    assert_resumes(list, KEY("first", "b"));
    assert_resumes(list, TT_STR(""));
    for (unsigned i = 1; i < 6; i++) {
        tt_share_release(first);
    }
    tt_waitlist_free(list);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_resumes_when_its_namespace_has_a_slot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
