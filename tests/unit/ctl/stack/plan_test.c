/* Tests plan rendering: each tests/golden/ctl/plan_*.json is a server response and must render as
 * plan_*.txt. */
#include "ctl/stack/plan.h"

#include "tests/support/golden.h"

static void assert_golden(const char *name, int exit_code)
{
    struct tt_buf text;
    yyjson_doc *doc = golden_json("ctl", name);
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    ctl_plan_show(yyjson_doc_get_root(doc), &text);
    assert_int_equal(ctl_plan_exit_code(yyjson_doc_get_root(doc)), exit_code);
    yyjson_doc_free(doc);
    golden_assert("ctl", name, &text);
    tt_buf_fini(&text);
}

static void summary_comes_first_and_data_loss_last(void **state)
{
    (void)state;
    assert_golden("plan_changes", CTL_IMPOSSIBLE); /* one of the changes is impossible */
}

static void empty_plan_is_one_line(void **state)
{
    (void)state;
    assert_golden("plan_nothing", 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(summary_comes_first_and_data_loss_last),
        cmocka_unit_test(empty_plan_is_one_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
