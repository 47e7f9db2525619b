#include "agent/site/node_sizes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { NODES = 5000 };

static void request_must_fit_a_single_node(void **state)
{
    struct node_sizes sizes = {.count = 0};
    (void)state;
    assert_false(node_sizes_fit(&sizes, (struct node_size){0, 0}));
    for (int i = 1; i <= NODES; i++) {
        node_sizes_add(&sizes, (struct node_size){2, i});
        node_sizes_add(&sizes, (struct node_size){8, 4});
    }
    assert_int_equal(sizes.count, 2);
    assert_true(node_sizes_fit(&sizes, (struct node_size){2, NODES}));
    assert_true(node_sizes_fit(&sizes, (struct node_size){8, 4}));
    assert_false(node_sizes_fit(&sizes, (struct node_size){3, 5}));
}

static void merged_sizes_cover_every_node(void **state)
{
    struct node_sizes sizes = {.count = 0};
    (void)state;
    for (int i = 0; i < NODES; i++) {
        node_sizes_add(&sizes, (struct node_size){i, NODES - i});
    }
    for (int i = 0; i < NODES; i++) {
        assert_true(node_sizes_fit(&sizes, (struct node_size){i, NODES - i}));
    }
    assert_false(node_sizes_fit(&sizes, (struct node_size){NODES, 0}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(request_must_fit_a_single_node),
                                       cmocka_unit_test(merged_sizes_cover_every_node)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
