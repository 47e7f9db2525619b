/* Tests the division of a node's memory among namespaces. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/memory/budget.h"

#define GI (UINT64_C(1) << 30)

static void full_node_keeps_requests_and_a_minimum(void **state)
{
    const struct memory_supply supply = {.used = 7 * GI, .requests = 8 * GI, .namespace_count = 3};
    (void)state;
    assert_int_equal(memory_budget_of(supply, GI, 6 * GI).limit, 6 * GI);
    assert_int_equal(memory_budget_of(supply, GI, 6 * GI).soft_limit, 6 * GI);
    assert_int_equal(memory_budget_of(supply, 0, 0).limit, 64 << 20);
}

static void borrower_cannot_reduce_the_share_of_another_namespace(void **state)
{
    const struct memory_supply supply = {.used = 8 * GI, .requests = 2 * GI, .namespace_count = 2};
    (void)state;
    assert_int_equal(memory_budget_of(supply, GI, 0).limit, 3 * GI);
    assert_int_equal(memory_budget_of(supply, 7 * GI, 2 * GI).limit, 7 * GI);
}

static void unused_requests_can_be_borrowed(void **state)
{
    const struct memory_supply supply = {
        .available = 8 * GI, .used = 2 * GI, .requests = 10 * GI, .namespace_count = 2};
    (void)state;
    assert_int_equal(memory_budget_of(supply, GI, 0).limit, 8 * GI);
    assert_true(memory_budget_of(supply, GI, 0).persistent_limit > GI);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(full_node_keeps_requests_and_a_minimum),
        cmocka_unit_test(borrower_cannot_reduce_the_share_of_another_namespace),
        cmocka_unit_test(unused_requests_can_be_borrowed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
