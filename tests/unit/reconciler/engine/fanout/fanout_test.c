/* Tests that many changes with a large fan-out cost one visit of its keys. */
#include "reconciler/engine/fanout/fanout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/crash.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"

enum { KEYS = 1000, DELAY_MS = 50 };

static void enqueue(void *observer, struct tt_str key)
{
    assert_non_null(tt_crash_current_site.controller); /* or a crash would repeat on each leader */
    tt_observe_add(observer, key, 0);
}

static void large_fanouts_are_queued_once_for_their_namespace(void **state)
{
    (void)state;
    const struct tt_key_queue_limits limits = {
        .key_count_max = KEYS + 1, .backoff_ms_min = 1, .backoff_ms_max = 1};
    struct tt_observer observer = {.queue = tt_key_queue_new(&limits),
                                   .fanouts = tt_key_queue_new(&limits),
                                   .ns = TT_STR("a")};
    struct tt_index *index = tt_index_new("test", KEYS);
    struct tt_str key;
    tt_index_add(index, TT_STR("small"), TT_STR("b/0"));
    for (int i = 0; i < KEYS; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "a/%d", i);
        tt_index_add(index, TT_STR("a/large"), tt_str_c(name));
    }
    tt_crash_enter((struct tt_crash_site){.controller = "test"});
    for (int i = 0; i < 100; i++) {
        tt_observe_each(&observer, index, TT_STR("small"), enqueue, 0);
        tt_observe_each(&observer, index, TT_STR("a/large"), enqueue, DELAY_MS);
    }
    tt_crash_leave();
    assert_int_equal(tt_key_queue_stats(observer.queue, 1000).depth, 1);
    assert_int_equal(tt_key_queue_stats(observer.fanouts, 1000).depth, 1);
    assert_true(tt_key_queue_take(observer.fanouts, 1000, &key));
    assert_true(tt_str_eq_c(tt_key_queue_namespace(key), "a"));
    assert_true(tt_fanout_run(key, 1, 1000, 0));
    assert_int_equal(tt_key_queue_stats(observer.queue, 1000).depth, 1);
    assert_int_equal(tt_key_queue_stats(observer.queue, 1000 + DELAY_MS).depth, KEYS + 1);
    assert_false(observer.overflow);
    tt_index_free(index);
    tt_key_queue_free(observer.queue);
    tt_key_queue_free(observer.fanouts);
}

static void namespace_keys_have_an_account(void **state)
{
    (void)state;
    const struct tt_key_queue_limits limits = {
        .key_count_max = 1, .backoff_ms_min = 1, .backoff_ms_max = 1};
    struct tt_observer observer = {.queue = tt_key_queue_new(&limits), .wall_ms = 1000};
    struct tt_str key;
    tt_observe_namespace(&observer, TT_STR("a"), DELAY_MS);
    assert_false(tt_key_queue_take(observer.queue, 0, &key));
    assert_true(tt_key_queue_take(observer.queue, DELAY_MS, &key));
    assert_true(tt_str_eq_c(tt_key_queue_namespace(key), "a"));
    tt_key_queue_free(observer.queue);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_fanouts_are_queued_once_for_their_namespace),
        cmocka_unit_test(namespace_keys_have_an_account),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
