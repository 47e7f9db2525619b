/* Tests that the slots for webhook calls are divided by namespace, and that keys resume in turn. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "reconciler/engine/admission/waitlist.h"
#include "reconciler/engine/queue/budget.h"
#include "store/store.h"
#include "store/usage.h"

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
    struct tt_waitlist *list = tt_waitlist_new(8, NULL);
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

/* Queues more keys of the namespace "first" than the list can hold. It must have no slot. */
static void flood(struct tt_waitlist *list)
{
    for (unsigned i = 0; i < 140000; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf("o/core/pods/first/%u", i);
        assert_null(tt_waitlist_acquire(list, tt_str_c(key), 1));
    }
}

static void a_namespace_cannot_fill_the_list(void **state)
{
    (void)state;
    struct tt_waitlist *list = tt_waitlist_new(2, NULL);
    struct tt_share *slot = tt_waitlist_acquire(list, KEY("first", "a"), 1);
    flood(list);
    assert_null(tt_waitlist_acquire(list, KEY("second", "a"), 2));
    tt_share_release(slot);
    assert_resumes(list, KEY("first", "0"));
    assert_resumes(list, KEY("second", "a"));
    tt_waitlist_free(list);
}

static void queued_keys_use_the_budget_until_they_are_dropped(void **state)
{
    enum { SHARE_SIZE = 32 << 20 };
    (void)state;
    struct tt_store *store = tt_store_new();
    tt_store_set_limits(store, (struct tt_store_limits){.per_namespace = SHARE_SIZE});
    struct tt_queue_budget *budget = tt_queue_budget_new(store);
    struct tt_waitlist *list = tt_waitlist_new(2, budget);
    struct tt_share *slot = tt_waitlist_acquire(list, KEY("first", "a"), 1);
    flood(list);
    assert_false(tt_queue_budget_resize(budget, TT_STR("first"), 0, SHARE_SIZE));
    tt_waitlist_clear(list);
    assert_true(tt_queue_budget_resize(budget, TT_STR("first"), 0, SHARE_SIZE));
    assert_true(tt_queue_budget_resize(budget, TT_STR("first"), SHARE_SIZE, 0));
    tt_share_release(slot);
    tt_waitlist_free(list);
    tt_queue_budget_free(budget);
    tt_store_free(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_resumes_when_its_namespace_has_a_slot),
        cmocka_unit_test(a_namespace_cannot_fill_the_list),
        cmocka_unit_test(queued_keys_use_the_budget_until_they_are_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
