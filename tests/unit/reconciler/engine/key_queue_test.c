/* Tests the key queue's guarantees: no duplicate work, no lost add, and a backoff that an add
 * cannot shorten. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/rng.h"
#include "reconciler/engine/key_queue.h"
#include "reconciler/engine/queue/budget.h"
#include "store/store.h"
#include "store/usage.h"

static const struct tt_key_queue_limits limits = {
    .key_count_max = 8, .backoff_ms_min = 10, .backoff_ms_max = 50};

static int setup(void **state)
{
    *state = tt_key_queue_new(&limits);
    return 0;
}

static int teardown(void **state)
{
    tt_key_queue_free(*state);
    return 0;
}

static void a_key_added_twice_is_taken_once(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 1));
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 1));
    assert_true(tt_key_queue_take(queue, 1, &key));
    assert_true(tt_str_eq_c(key, "a"));
    assert_false(tt_key_queue_take(queue, 1, &key));
    tt_key_queue_done(queue, TT_STR("a"), TT_KEY_DONE, 1);
    assert_false(tt_key_queue_take(queue, 1, &key));
}

static void a_clock_step_brings_delayed_keys_forward(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    assert_true(tt_key_queue_add_at(queue, TT_STR("soon"), 200));
    assert_true(tt_key_queue_add_at(queue, TT_STR("late"), 9000));
    tt_key_queue_advance(queue, 5000, 100);
    assert_true(tt_key_queue_take(queue, 100, &key));
    assert_true(tt_str_eq_c(key, "soon"));
    assert_int_equal(tt_key_queue_next_due_ms(queue, 100), 4000);
}

static void a_key_added_while_active_runs_again(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 1));
    assert_true(tt_key_queue_take(queue, 1, &key));
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 2));
    assert_false(tt_key_queue_take(queue, 2, &key));
    tt_key_queue_done(queue, TT_STR("a"), TT_KEY_DONE, 3);
    assert_true(tt_key_queue_take(queue, 3, &key));
    tt_key_queue_done(queue, TT_STR("a"), TT_KEY_DONE, 3);
}

static void a_deferred_key_waits_for_an_add_and_keeps_its_failures(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 100));
    assert_true(tt_key_queue_take(queue, 100, &key));
    tt_key_queue_done(queue, key, TT_KEY_RETRY, 100);
    assert_true(tt_key_queue_take(queue, 110, &key));
    tt_key_queue_done(queue, key, TT_KEY_DEFERRED, 110);
    assert_int_equal(tt_key_queue_next_due_ms(queue, 110), 110 + limits.backoff_ms_max);
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 111));
    assert_true(tt_key_queue_take(queue, 111, &key));
    tt_key_queue_done(queue, key, TT_KEY_RETRY, 111);
    assert_int_equal(tt_key_queue_next_due_ms(queue, 111), 111 + 2 * limits.backoff_ms_min);
}

static void a_resumed_key_is_first_in_its_namespace_and_waits_for_the_others(void **state)
{
    struct tt_key_queue *queue = *state;
    static const char *const order[] = {"b/1", "a/1", "a/2"};
    struct tt_str key;
    assert_true(tt_key_queue_add(queue, TT_STR("a/1"), 1));
    assert_true(tt_key_queue_add(queue, TT_STR("a/2"), 1));
    assert_true(tt_key_queue_add(queue, TT_STR("b/1"), 1));
    assert_true(tt_key_queue_take(queue, 1, &key));
    tt_key_queue_done(queue, key, TT_KEY_RESUME, 1);
    for (size_t i = 0; i < 3; i++) {
        assert_true(tt_key_queue_take(queue, 1, &key));
        assert_true(tt_str_eq_c(key, order[i]));
        tt_key_queue_done(queue, key, TT_KEY_DONE, 1);
    }
    assert_false(tt_key_queue_take(queue, 1, &key));
}

static void failures_back_off_and_an_add_does_not_shorten_it(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    uint64_t now = 100;
    const uint64_t waits[] = {10, 20, 40, 50, 50};
    assert_true(tt_key_queue_add(queue, TT_STR("a"), now));
    for (size_t i = 0; i < 5; i++) {
        assert_true(tt_key_queue_take(queue, now, &key));
        tt_key_queue_done(queue, TT_STR("a"), TT_KEY_RETRY, now);
        assert_true(tt_key_queue_add(queue, TT_STR("a"), now));
        assert_int_equal(tt_key_queue_next_due_ms(queue, now), now + waits[i]);
        assert_false(tt_key_queue_take(queue, now + waits[i] - 1, &key));
        now += waits[i];
    }
}

static void success_forgets_the_failures(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 0));
    assert_true(tt_key_queue_take(queue, 0, &key));
    tt_key_queue_done(queue, TT_STR("a"), TT_KEY_RETRY, 0);
    assert_true(tt_key_queue_take(queue, 10, &key));
    tt_key_queue_done(queue, TT_STR("a"), TT_KEY_DONE, 10);
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 10));
    assert_true(tt_key_queue_take(queue, 10, &key));
    tt_key_queue_done(queue, TT_STR("a"), TT_KEY_RETRY, 10);
    assert_int_equal(tt_key_queue_next_due_ms(queue, 10), 20);
}

static void full_queue_rejects_only_new_keys(void **state)
{
    struct tt_key_queue *queue = *state;
    char name[2] = "a";
    for (size_t i = 0; i < limits.key_count_max; i++, name[0]++) {
        assert_true(tt_key_queue_add(queue, tt_str_c(name), 0));
    }
    assert_false(tt_key_queue_add(queue, TT_STR("z"), 0));
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 0));
}

/* Compares the queue with a naive model: a key is returned exactly when it was added since it was
 * last taken. */
static void random_operations_lose_no_add(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_rng rng;
    uint64_t seed = 20261122;
    print_message("seed %llu\n", (unsigned long long)seed);
    tt_rng_seed(&rng, seed);
    bool pending[4] = {false};
    bool active[4] = {false};
    for (uint64_t now = 0; now < 20000; now++) {
        size_t i = (size_t)tt_rng_below(&rng, 4);
        char name[2] = {(char)('a' + (int)i), 0};
        struct tt_str key;
        if (tt_rng_chance(&rng, 0.4)) {
            assert_true(tt_key_queue_add(queue, tt_str_c(name), now));
            pending[i] = true;
        } else if (active[i]) {
            tt_key_queue_done(queue, tt_str_c(name), TT_KEY_DONE, now);
            active[i] = false;
        } else if (tt_key_queue_take(queue, now, &key)) {
            size_t taken = (size_t)(key.ptr[0] - 'a');
            assert_true(pending[taken]);
            assert_false(active[taken]);
            pending[taken] = false;
            active[taken] = true;
        } else {
            for (size_t k = 0; k < 4; k++) {
                assert_true(!pending[k] || active[k]);
            }
        }
    }
}

static void stats_age_without_progress_of_the_queue(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    assert_true(tt_key_queue_add(queue, TT_STR("hangs"), 100));
    assert_true(tt_key_queue_add(queue, TT_STR("waits"), 110));
    assert_true(tt_key_queue_add_at(queue, TT_STR("later"), 500));
    assert_true(tt_key_queue_take(queue, 120, &key));
    assert_int_equal(tt_key_queue_stats(queue, 499).depth, 1);
    struct tt_key_queue_stats stats = tt_key_queue_stats(queue, 1000);
    assert_int_equal(stats.depth, 2);
    assert_int_equal(stats.oldest_wait_ms, 890);
    assert_int_equal(stats.longest_running_ms, 880);
    tt_key_queue_done(queue, key, TT_KEY_DONE, 1000);
    tt_key_queue_clear(queue); /* a former leader must not report work */
    stats = tt_key_queue_stats(queue, 2000);
    assert_int_equal(stats.depth + stats.oldest_wait_ms + stats.longest_running_ms, 0);
}

static void a_key_counts_as_failing_until_it_succeeds(void **state)
{
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    assert_true(tt_key_queue_add(queue, TT_STR("a"), 0));
    for (uint64_t i = 1; i <= 7; i++) {
        assert_true(tt_key_queue_take(queue, i * 100, &key));
        tt_key_queue_done(queue, key, i < 7 ? TT_KEY_RETRY : TT_KEY_DONE, i * 100);
        assert_int_equal(tt_key_queue_stats(queue, i * 100).failing_count, i == 5 || i == 6);
    }
}

static void namespaces_take_turns(void **state)
{
    static const char *const added[] = {"a/1", "a/2", "a/3", "a/4", "b/1", "b/2", "n"};
    static const char *const taken[] = {"a/1", "b/1", "n", "a/2", "b/2", "a/3"};
    struct tt_key_queue *queue = *state;
    struct tt_str key;
    for (size_t i = 0; i < 7; i++) {
        assert_true(tt_key_queue_add(queue, tt_str_c(added[i]), i));
    }
    for (size_t i = 0; i < 6; i++) {
        assert_true(tt_key_queue_take(queue, 10, &key));
        assert_true(tt_str_eq_c(key, taken[i]));
        tt_key_queue_done(queue, key, TT_KEY_DONE, 10);
    }
    assert_int_equal(tt_key_queue_stats(queue, 10).oldest_wait_ms, 7);
    tt_key_queue_clear(queue);
    assert_true(tt_key_queue_add(queue, TT_STR("a/5"), 10));
    assert_true(tt_key_queue_take(queue, 10, &key));
    assert_true(tt_str_eq_c(key, "a/5"));
}

static uint64_t slow_waits(void *ctx, struct tt_str key, uint64_t now_ms)
{
    (void)ctx;
    return tt_str_eq_c(tt_key_queue_namespace(key), "slow") && now_ms < 100 ? 100 - now_ms : 0;
}

static void a_waiting_namespace_keeps_its_order_and_blocks_no_other(void **state)
{
    static const char *const keys[] = {"slow/1", "o/core/pods/slow/2", "o/core/pods/b/1"};
    struct tt_key_queue_limits gated = limits;
    struct tt_str key;
    (void)state;
    gated.wait_ms = slow_waits;
    struct tt_key_queue *queue = tt_key_queue_new(&gated);
    for (size_t i = 0; i < 3; i++) {
        assert_true(tt_key_queue_add(queue, tt_str_c(keys[i]), i));
    }
    assert_true(tt_key_queue_take(queue, 10, &key));
    assert_true(tt_str_eq_c(key, keys[2]));
    assert_false(tt_key_queue_take(queue, 10, &key));
    assert_int_equal(tt_key_queue_next_due_ms(queue, 10), 100);
    assert_int_equal(tt_key_queue_stats(queue, 90).oldest_wait_ms, 0);
    assert_int_equal(tt_key_queue_stats(queue, 90).throttled_ms, 90);
    assert_int_equal(tt_key_queue_stats(queue, 130).oldest_wait_ms, 30); /* the thread hangs */
    assert_true(tt_key_queue_add_at(queue, TT_STR("b/2"), 50));
    assert_int_equal(tt_key_queue_next_due_ms(queue, 10), 50);
    assert_true(tt_key_queue_take(queue, 100, &key));
    assert_true(tt_str_eq_c(key, keys[0]));
    tt_key_queue_free(queue);
}

/* Adds keys of the given namespace and name size until one is rejected. Returns their number. */
static int fill_share(struct tt_key_queue *queue, const char *ns, int name_size)
{
    char key[1024];
    for (int count = 0;; count++) {
        (void)snprintf(key, sizeof key, "%s/%0*d", ns, name_size, count);
        if (!tt_key_queue_add(queue, tt_str_c(key), 1)) {
            return count;
        }
    }
}

static void long_keys_fill_a_share_sooner(void **state)
{
    struct tt_key_queue *queue = tt_key_queue_new(&(struct tt_key_queue_limits){
        .key_count_max = 400, .backoff_ms_min = 1, .backoff_ms_max = 1, .has_shares = true});
    (void)state;
    assert_int_equal(fill_share(queue, "a", 366), 150);
    assert_int_equal(fill_share(queue, "b", 4), 75);
    tt_key_queue_clear(queue);
    assert_int_equal(fill_share(queue, "a", 126), 300);
    tt_key_queue_free(queue);
}

enum {
    MIB = 1 << 20,
    NAME_SIZE = 910, /* an entry takes 1 KiB */
    KEYS_PER_MIB = 1024,
    FREE_KEYS = TT_QUEUE_BUDGET_STEP_SIZE / 1024 - 1,
    QUEUE_COUNT = 3
};
struct budgeted {
    struct tt_store *store;
    struct tt_queue_budget *budget;
    struct tt_key_queue *queues[QUEUE_COUNT];
};

static void set_share(struct budgeted *all, uint64_t size)
{
    tt_store_set_limits(all->store, (struct tt_store_limits){.per_namespace = size});
}

static int setup_budget(void **state)
{
    struct budgeted *all = *state = TT_NEW(struct budgeted);
    all->store = tt_store_new();
    all->budget = tt_queue_budget_new(all->store);
    const struct tt_key_queue_limits large = {.key_count_max = 300000,
                                              .backoff_ms_min = 1,
                                              .backoff_ms_max = 1,
                                              .has_shares = true,
                                              .budget = all->budget};
    for (size_t i = 0; i < QUEUE_COUNT; i++) {
        all->queues[i] = tt_key_queue_new(&large);
    }
    return 0;
}

/* tt_queue_budget_free asserts that the queues have returned everything. */
static int teardown_budget(void **state)
{
    struct budgeted *all = *state;
    for (size_t i = 0; i < QUEUE_COUNT; i++) {
        tt_key_queue_free(all->queues[i]);
    }
    tt_queue_budget_free(all->budget);
    tt_store_free(all->store);
    tt_free(all);
    return 0;
}

static void store_share_limits_the_keys_of_a_namespace(void **state)
{
    struct budgeted *all = *state;
    struct tt_key_queue *queue = all->queues[0];
    set_share(all, MIB);
    assert_int_equal(fill_share(queue, "a", NAME_SIZE), 32 * KEYS_PER_MIB + FREE_KEYS);
    assert_true(tt_key_queue_add(queue, TT_STR("b/x"), 1));
    set_share(all, 40 * MIB);
    assert_int_equal(fill_share(queue, "a", NAME_SIZE), 40 * KEYS_PER_MIB + FREE_KEYS);
    set_share(all, 0);
    assert_true(fill_share(queue, "a", NAME_SIZE) > 45 * KEYS_PER_MIB);
}

static void a_namespace_has_one_budget_for_all_queues(void **state)
{
    struct budgeted *all = *state;
    struct tt_str key;
    set_share(all, 32 * MIB);
    int count = fill_share(all->queues[0], "a", NAME_SIZE);
    assert_int_equal(fill_share(all->queues[1], "a", NAME_SIZE), FREE_KEYS);
    assert_int_equal(fill_share(all->queues[2], "b", NAME_SIZE), count);
    while (tt_key_queue_take(all->queues[0], 1, &key)) {
        tt_key_queue_done(all->queues[0], key, TT_KEY_DONE, 1);
    }
    assert_int_equal(fill_share(all->queues[1], "a", NAME_SIZE), count);
    assert_true(tt_key_queue_take(all->queues[1], 1, &key)); /* is active when the queue is freed */
}

/* A new leader queues all objects at once. */
static void a_share_of_the_smallest_objects_fits_in_three_queues(void **state)
{
    static const char smallest[] =
        "{'metadata':{'name':'s000000','namespace':'a','creationTimestamp':'2026-01-01T00:00:00Z',"
        "'uid':'00000000-0000-0000-0000-000000000000'}}";
    struct budgeted *all = *state;
    uint64_t size = tt_usage_of_row(TT_STR("o/core/secrets/a/s000000"), sizeof smallest - 1);
    char key[64];
    set_share(all, 32 * MIB);
    for (unsigned i = 0; i < 32 * MIB / size; i++) {
        for (size_t queue = 0; queue < QUEUE_COUNT; queue++) {
            (void)snprintf(key, sizeof key, "%sa/s%06u", queue == 0 ? "o/core/secrets/" : "", i);
            assert_true(tt_key_queue_add(all->queues[queue], tt_str_c(key), 1));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            a_resumed_key_is_first_in_its_namespace_and_waits_for_the_others, setup, teardown),
        cmocka_unit_test_setup_teardown(store_share_limits_the_keys_of_a_namespace, setup_budget,
                                        teardown_budget),
        cmocka_unit_test_setup_teardown(a_namespace_has_one_budget_for_all_queues, setup_budget,
                                        teardown_budget),
        cmocka_unit_test_setup_teardown(a_share_of_the_smallest_objects_fits_in_three_queues,
                                        setup_budget, teardown_budget),
        cmocka_unit_test(long_keys_fill_a_share_sooner),
        cmocka_unit_test(a_waiting_namespace_keeps_its_order_and_blocks_no_other),
        cmocka_unit_test_setup_teardown(a_clock_step_brings_delayed_keys_forward, setup, teardown),
        cmocka_unit_test_setup_teardown(namespaces_take_turns, setup, teardown),
        cmocka_unit_test_setup_teardown(stats_age_without_progress_of_the_queue, setup, teardown),
        cmocka_unit_test_setup_teardown(a_key_counts_as_failing_until_it_succeeds, setup, teardown),
        cmocka_unit_test_setup_teardown(a_key_added_twice_is_taken_once, setup, teardown),
        cmocka_unit_test_setup_teardown(a_key_added_while_active_runs_again, setup, teardown),
        cmocka_unit_test_setup_teardown(failures_back_off_and_an_add_does_not_shorten_it, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_deferred_key_waits_for_an_add_and_keeps_its_failures,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(success_forgets_the_failures, setup, teardown),
        cmocka_unit_test_setup_teardown(full_queue_rejects_only_new_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(random_operations_lose_no_add, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
