/* Tests the choice of a location against a golden file. */
#include "reconciler/infrastructure/pool/pool_decide.h"

#include "tests/support/golden.h"

static void locations_are_chosen_by_policy(void **state)
{
    static const struct {
        const char *name;
        struct pool_policy policy; /* prefers_price, needs_on_demand */
        struct pool_place places[2];
    } cases[] = {
        {"spread", {false, false}, {{.rate = 1, .load = 1}, {.rate = 9}}},
        {"spread with equal load", {false, false}, {{.rate = 9}, {.rate = 1}}},
        {"lowest price", {true, false}, {{.rate = 1, .load = 5}, {.rate = 9}}},
        {"unpriced is not free", {true, false}, {{.rate = POOL_UNPRICED}, {.rate = 9}}},
        {"requested", {true, false}, {{.rate = 1}, {.rate = 9, .is_requested = true}}},
        {"requested despite spread", {false, false}, {{0}, {.load = 1, .is_requested = true}}},
        {"spot", {true, false}, {{.rate = 9}, {.rate = 9, .is_spot = true, .load = 5}}},
        {"first member", {true, true}, {{.rate = 9}, {.is_spot = true, .is_requested = true}}},
        {"no spot capacity", {true, false}, {{.rate = 9}, {.is_spot = true, .is_stuck = true}}},
        {"interrupted", {true, false}, {{.rate = 9}, {.is_spot = true, .is_interrupted = true}}},
        {"no on-demand capacity", {true, true}, {{.is_stuck = true}, {.is_spot = true}}},
    };
    TT_AUTO_BUF struct tt_buf text;
    (void)state;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        tt_buf_printf(&text, "%s: %lld\n", cases[i].name,
                      (long long)pool_choose_location(&cases[i].policy, cases[i].places, 2));
    }
    golden_assert("node_autoscaler", "location", &text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(locations_are_chosen_by_policy)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
