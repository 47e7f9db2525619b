/* Tests the replica counts that an autoscaler proposes and decides over time. */
#include "reconciler/autoscaling/hpa_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/support/heap.h"

enum { UNREADY = -1, MISSING = -2, SECOND = 1000 };

static void per_replica_proposals_are_conservative(void **state)
{
    static const struct {
        const char *what;
        int64_t current, usage[4], expected; /* each replica requests 100; the target is 50% */
    } cases[] = {
        {"double", 4, {100, 100, 100, 100}, 8},
        {"within the tolerance", 4, {55, 55, 55, 55}, 4},
        {"beyond the tolerance", 4, {56, 56, 56, 56}, 5},
        {"missing replicas count as idle when scaling up", 4, {90, 90, MISSING, MISSING}, 4},
        {"missing replicas count as busy when scaling down", 4, {0, 0, 0, MISSING}, 2},
        {"starting replicas damp scaling up", 4, {150, 150, UNREADY, UNREADY}, 6},
        {"replicas that do not exist yet cause no scale-in", 10, {60, 60, 60, 60}, 10},
        {"no sample", 4, {MISSING, MISSING, UNREADY, UNREADY}, -1},
        {"huge", 4, {HPA_VALUE_MAX, HPA_VALUE_MAX, HPA_VALUE_MAX, HPA_VALUE_MAX}, 171798692},
    };
    const struct hpa_target target = {HPA_UTILIZATION, 50, 0.1, 0.1};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct hpa_sample samples[4];
        for (size_t k = 0; k < 4; k++) {
            int64_t usage = cases[i].usage[k];
            samples[k] = (struct hpa_sample){usage == UNREADY   ? HPA_SAMPLE_UNREADY
                                             : usage == MISSING ? HPA_SAMPLE_MISSING
                                                                : HPA_SAMPLE_KNOWN,
                                             usage, 100};
        }
        struct hpa_proposal proposal =
            hpa_propose_per_replica(&target, cases[i].current, samples, 4);
        if ((proposal.problem != NULL ? -1 : proposal.replicas) != cases[i].expected) {
            fail_msg("%s: %lld", cases[i].what, (long long)proposal.replicas);
        }
    }
}

static void totals_never_scale_in_without_information(void **state)
{
    const struct hpa_target target = {HPA_VALUE, 10, 0.1, 0.1};
    const struct hpa_counts starting = {3, 3, 0}, stopped = {0, 0, 0};
    (void)state;
    assert_int_equal(hpa_propose_total(&target, &starting, 5).replicas, 3);
    assert_int_equal(hpa_propose_total(&target, &stopped, 25).replicas, 3);
    assert_non_null(hpa_propose_total(&target, &starting, -1).problem);
    assert_non_null(hpa_propose_total(&target, &starting, INT64_MAX).problem);
}

/* Evaluates five times a second from `*now_ms` on, and returns the final count. */
static int64_t run(const char *spec, struct hpa_history *history, uint64_t *now_ms, int64_t current,
                   int64_t proposed, uint64_t seconds)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_str_c(spec), &doc, NULL), TT_OK);
    for (uint64_t end_ms = *now_ms + seconds * SECOND; *now_ms < end_ms; *now_ms += 200) {
        int64_t next =
            hpa_decide(yyjson_doc_get_root(doc), history, current, proposed, *now_ms).replicas;
        if (next != current) {
            hpa_history_change(history, next - current, *now_ms);
        }
        current = next;
    }
    return current;
}

static const char plain[] = "{\"minReplicas\":0,\"maxReplicas\":1000}";

static void new_leader_waits_a_full_window_but_scales_out_at_once(void **state)
{
    struct hpa_history history = {0}, other = {0};
    uint64_t now_ms = 0;
    (void)state;
    assert_int_equal(run(plain, &history, &now_ms, 8, 0, 300), 8);
    assert_int_equal(run(plain, &history, &now_ms, 8, 0, 1), 0);
    assert_int_equal(run(plain, &other, &now_ms, 8, 9, 1), 9);
    hpa_history_fini(&history);
    hpa_history_fini(&other);
}

static void frequent_evaluation_keeps_the_default_rate(void **state)
{
    struct hpa_history history = {0};
    uint64_t now_ms = 0;
    (void)state;
    assert_int_equal(run(plain, &history, &now_ms, 1, 100, 15), 4);
    assert_int_equal(run(plain, &history, &now_ms, 4, 100, 15), 8);
    hpa_history_fini(&history);
}

static void percent_policy_leaves_zero(void **state)
{
    struct hpa_history history = {0};
    uint64_t now_ms = 0;
    (void)state;
    assert_int_equal(run("{\"maxReplicas\":9,\"behavior\":{\"scaleUp\":{\"policies\":"
                         "[{\"type\":\"Percent\",\"value\":100,\"periodSeconds\":60}]}}}",
                         &history, &now_ms, 0, 5, 10),
                     1);
    hpa_history_fini(&history);
}

static void full_history_never_scales_in_early(void **state)
{
    struct hpa_history history = {0};
    uint64_t now_ms = 0;
    int64_t current = 900;
    (void)state;
    for (int64_t second = 0; second < 600; second++) {
        current = run(plain, &history, &now_ms, current, 900 - second, 1);
        assert_true(current >= (second < 300 ? 900 : 1199 - second));
    }
    assert_in_range(current, 600, 620);
    hpa_history_fini(&history);
}

static void steady_history_is_small(void **state)
{
    (void)state; /* no fixture */
    struct hpa_history history = {0};
    size_t before = heap_size();
    for (uint64_t second = 0; second < 100; second++) {
        hpa_history_recommend(&history, 3, second * SECOND);
    }
    assert_true(heap_size() + sizeof history < before + 1024);
    hpa_history_fini(&history);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(per_replica_proposals_are_conservative),
        cmocka_unit_test(totals_never_scale_in_without_information),
        cmocka_unit_test(new_leader_waits_a_full_window_but_scales_out_at_once),
        cmocka_unit_test(frequent_evaluation_keeps_the_default_rate),
        cmocka_unit_test(percent_policy_leaves_zero),
        cmocka_unit_test(steady_history_is_small),
        cmocka_unit_test(full_history_never_scales_in_early),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
