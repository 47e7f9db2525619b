/* Tests the rolling update arithmetic: the bounds hold at every step, and every rollout
 * finishes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rng.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/workloads/rollout.h"

static int64_t sum_available(const struct rollout_set *sets, size_t count)
{
    int64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += sets[i].available;
    }
    return sum;
}

/* Simulates one step: each set takes its requested size, old pods stay available, and one new pod
 * becomes available. */
static void apply_step(struct rollout_set *sets, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        sets[i].replicas = sets[i].next;
        if (sets[i].available > sets[i].replicas) {
            sets[i].available = sets[i].replicas;
        }
    }
    if (sets[0].available < sets[0].replicas) {
        sets[0].available++;
    }
}

static void every_rollout_ends_within_its_bounds(void **state)
{
    (void)state;
    for (int64_t desired = 0; desired <= 6; desired++) {
        for (int64_t surge = 0; surge <= 3; surge++) {
            for (int64_t unavailable = surge == 0 ? 1 : 0; unavailable <= 3; unavailable++) {
                struct rollout_limits limits = {.desired = desired,
                                                .surge_max = surge,
                                                .unavailable_max =
                                                    unavailable < desired ? unavailable : desired};
                struct rollout_set sets[3] = {{0, 0, 0},
                                              {desired / 2, desired / 2, 0},
                                              {desired - desired / 2, desired - desired / 2, 0}};
                int steps = 0;
                while (sets[0].replicas != desired || sets[0].available != desired ||
                       sets[1].replicas + sets[2].replicas != 0) {
                    rollout_next(&limits, sets, 3);
                    assert_true(sets[0].next + sets[1].next + sets[2].next <= desired + surge);
                    apply_step(sets, 3);
                    assert_true(sum_available(sets, 3) >= desired - limits.unavailable_max);
                    assert_true(++steps < 100);
                }
            }
        }
    }
}

static void unavailable_old_pods_are_removed_first(void **state)
{
    (void)state;
    const struct rollout_limits limits = {.desired = 4, .surge_max = 1, .unavailable_max = 1};
    struct rollout_set sets[2] = {{0, 0, 0}, {4, 2, 0}};
    rollout_next(&limits, sets, 2);
    assert_int_equal(sets[0].next, 1);
    assert_int_equal(sets[1].next, 3); /* one unavailable pod within the budget */
}

static void a_rollout_whose_new_pods_never_come_up_stops_in_time(void **state)
{
    (void)state;
    const struct rollout_limits limits = {.desired = 10, .surge_max = 2, .unavailable_max = 3};
    struct rollout_set sets[2] = {{0, 0, 0}, {10, 10, 0}};
    for (int i = 0; i < 20; i++) {
        rollout_next(&limits, sets, 2);
        sets[0].replicas = sets[0].next;
        sets[1].replicas = sets[1].next;
        sets[1].available = sets[1].next;
        assert_true(sets[1].available >= 7);
    }
    assert_int_equal(sets[0].replicas, 5);
    assert_int_equal(sets[1].replicas, 7);
}

static void recreate_waits_until_old_pods_are_deleted(void **state)
{
    (void)state;
    struct rollout_limits limits = {.desired = 3, .recreate = true, .old_pods = 2};
    struct rollout_set sets[2] = {{0, 0, 0}, {2, 2, 0}};
    rollout_next(&limits, sets, 2);
    assert_int_equal(sets[0].next, 0);
    assert_int_equal(sets[1].next, 0);
    limits.old_pods = 0;
    sets[1].replicas = 0;
    rollout_next(&limits, sets, 2);
    assert_int_equal(sets[0].next, 3);
}

static void a_paused_rollout_scales_in_proportion(void **state)
{
    (void)state;
    struct rollout_limits limits = {.desired = 10, .paused = true, .max_before = 5};
    struct rollout_set sets[2] = {{1, 1, 0}, {4, 4, 0}};
    rollout_next(&limits, sets, 2);
    assert_int_equal(sets[0].next, 2);
    assert_int_equal(sets[1].next, 8);
    limits.max_before = 0; /* not being scaled */
    rollout_next(&limits, sets, 2);
    assert_int_equal(sets[0].next, 1);
    assert_int_equal(sets[1].next, 4);
}

static void a_paused_rollout_without_pods_gets_some(void **state)
{
    (void)state;
    const struct rollout_limits limits = {.desired = 3, .paused = true};
    struct rollout_set sets[2] = {{0, 0, 0}, {0, 0, 0}};
    rollout_next(&limits, sets, 2);
    assert_int_equal(sets[0].next, 3);
    assert_int_equal(sets[1].next, 0);
}

static void scaling_during_a_rollout_is_proportional(void **state)
{
    (void)state;
    struct rollout_limits limits = {
        .desired = 30, .surge_max = 3, .unavailable_max = 2, .max_before = 13};
    struct rollout_set sets[3] = {{5, 0, 0}, {0, 0, 0}, {8, 8, 0}};
    rollout_next(&limits, sets, 3);
    assert_int_equal(sets[0].next, 13);
    assert_int_equal(sets[1].next, 0);
    assert_int_equal(sets[2].next, 20);
    limits.desired = 0;
    rollout_next(&limits, sets, 3);
    assert_int_equal(sets[0].next + sets[2].next, 0);
    for (int64_t desired = 1; desired < 40; desired++) { /* the total is right for any size */
        limits.desired = desired;
        rollout_next(&limits, sets, 3);
        assert_int_equal(sets[0].next + sets[1].next + sets[2].next, desired + 3);
    }
}

static void percentages_round_towards_safety(void **state)
{
    (void)state;
    struct rollout_limits limits = {.desired = 3};
    assert_true(rollout_resolve("25%", "25%", &limits));
    assert_int_equal(limits.surge_max, 1);
    assert_int_equal(limits.unavailable_max, 0);
    assert_true(rollout_resolve("0", "0%", &limits));
    assert_int_equal(limits.unavailable_max, 1);
    assert_false(rollout_resolve("-1", "1", &limits));
    assert_false(rollout_resolve("x%", "1", &limits));
}

static void a_large_surge_does_not_scale_a_set_beyond_the_deployment(void **state)
{
    (void)state;
    const struct rollout_limits limits = {
        .desired = 9, .surge_max = INT32_MAX, .max_before = INT64_C(2) + INT32_MAX};
    struct rollout_set sets[2] = {{2, 0, 0}, {2, 2, 0}};
    rollout_next(&limits, sets, 2);
    assert_int_equal(sets[0].next, 9);
    assert_int_equal(sets[1].next, 2);
}

static void availability_uses_the_age_of_a_pod_that_is_ready_in_the_future(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 65536);
    yyjson_doc *doc = NULL;
    uint64_t wait_ms = 0;
    (void)state;
    const struct tt_str json =
        TT_STR("{\"metadata\":{\"creationTimestamp\":\"1970-01-01T01:00:00Z\"},"
               "\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\","
               "\"lastTransitionTime\":\"1970-01-01T09:00:00Z\"}]}}");
    assert_int_equal(tt_json_read(arena, json, &doc, NULL), TT_OK);
    const struct tt_view pod = {.root = yyjson_doc_get_root(doc)};
    assert_false(pod_is_available(&pod, 5, 3602000, &wait_ms));
    assert_int_equal(wait_ms, 3000);
    assert_true(pod_is_available(&pod, 5, 3605000, &wait_ms));
    assert_true(pod_is_available(&pod, 5, 10000, &wait_ms)); /* also created in the future */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(availability_uses_the_age_of_a_pod_that_is_ready_in_the_future),
        cmocka_unit_test(a_large_surge_does_not_scale_a_set_beyond_the_deployment),
        cmocka_unit_test(every_rollout_ends_within_its_bounds),
        cmocka_unit_test(unavailable_old_pods_are_removed_first),
        cmocka_unit_test(a_rollout_whose_new_pods_never_come_up_stops_in_time),
        cmocka_unit_test(recreate_waits_until_old_pods_are_deleted),
        cmocka_unit_test(a_paused_rollout_scales_in_proportion),
        cmocka_unit_test(a_paused_rollout_without_pods_gets_some),
        cmocka_unit_test(scaling_during_a_rollout_is_proportional),
        cmocka_unit_test(percentages_round_towards_safety),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
