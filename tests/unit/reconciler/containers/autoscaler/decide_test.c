/* Tests the node autoscaler's decisions against golden files. */
#include "reconciler/containers/autoscaler/decide.h"

#include "tests/support/golden.h"

#define FOLDER "node_autoscaler"

static void growth_prefers_the_cheapest_capacity_per_pod(void **state)
{
    static const struct {
        const char *name;
        struct growth_option a, b; /* rate, cpu_milli, is_spot, nodes, pods */
    } cases[] = {
        {"one small node or one large", {10, 2000, false, 1, 1}, {20, 8000, false, 1, 1}},
        {"four small nodes or one large", {10, 2000, false, 4, 4}, {20, 8000, false, 1, 4}},
        {"cheap but too small", {1, 1000, false, 0, 0}, {20, 8000, false, 1, 1}},
        {"neither fits", {1, 1000, false, 0, 0}, {20, 8000, false, 0, 0}},
        {"unpriced is not free", {-1, 1000, true, 1, 1}, {20, 8000, false, 1, 1}},
        {"unpriced spot or on-demand", {-1, 8000, true, 1, 1}, {-1, 2000, false, 1, 1}},
        {"unpriced small or large", {-1, 2000, false, 1, 1}, {-1, 8000, false, 1, 1}},
        {"equal price per pod", {10, 2000, false, 1, 1}, {10, 2000, false, 2, 2}},
        {"huge prices", {INT64_MAX, 1, false, 100, 1024}, {INT64_MAX, 1, false, 99, 1024}},
    };
    TT_AUTO_BUF struct tt_buf text;
    (void)state;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        bool is_a = growth_is_better(&cases[i].a, &cases[i].b);
        bool is_b = growth_is_better(&cases[i].b, &cases[i].a);
        assert_false(is_a && is_b);
        tt_buf_printf(&text, "%s: %s\n", cases[i].name, is_a ? "first" : is_b ? "second" : "none");
    }
    golden_assert(FOLDER, "growth", &text);
}

static void consolidation_must_be_worth_its_disruption(void **state)
{
    static const struct {
        const char *name;
        struct consolidation node;
    } cases[] = {
        {"empty", {.pool_nodes = 10, .pool_pods = 100}},
        {"10% of nodes, 20% of pods", {.pool_nodes = 10, .pods = 20, .pool_pods = 100}},
        {"10% of nodes, 21% of pods", {.pool_nodes = 10, .pods = 21, .pool_pods = 100}},
        {"2% of cost, 10% of pods", {.rate = 2, .pool_rate = 100, .pods = 10, .pool_pods = 100}},
        {"50% of cost, 90% of pods", {.rate = 5, .pool_rate = 10, .pods = 9, .pool_pods = 10}},
        {"on-demand", {.pool_nodes = 2, .is_last_on_demand = true}},
        {"pinned", {.pool_nodes = 2, .has_pinned_pod = true}},
        {"recent", {.pool_nodes = 2, .has_disrupted_pod = true}},
        {"budget", {.pool_nodes = 2, .is_budget_exhausted = true}},
        {"full", {.pool_nodes = 2, .lacks_room = true}},
    };
    TT_AUTO_BUF struct tt_buf text;
    (void)state;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        tt_buf_printf(&text, "%s: %s\n", cases[i].name,
                      consolidation_reason(consolidation_decide(&cases[i].node)));
    }
    golden_assert(FOLDER, "consolidation", &text);
    assert_true(consolidation_is_better(&cases[0].node, &cases[1].node));
    assert_false(consolidation_is_better(&cases[2].node, &cases[1].node));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(growth_prefers_the_cheapest_capacity_per_pod),
        cmocka_unit_test(consolidation_must_be_worth_its_disruption),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
