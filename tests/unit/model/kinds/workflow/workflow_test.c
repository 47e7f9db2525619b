/* Tests the names by which clients refer to state machines, versions and aliases. */
#include "model/kinds/workflow/workflow.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void version_or_alias_suffix_is_parsed(void **state)
{
    static const struct {
        const char *text, *title;
        int64_t version;
        const char *alias;
    } rows[] = {
        {"Orders", "Orders", 0, ""},
        {"Orders:3", "Orders", 3, ""},
        {"Orders:prod", "Orders", 0, "prod"},
        {"Orders:3a", "Orders", 0, "3a"},
        {"Orders:0", "Orders", 0, "0"},
        {"Orders:99999999999999999999", "Orders", 0, "99999999999999999999"},
        {"Orders:", "Orders:", 0, ""},
        {"a:b:1", "a", 0, "b:1"},
    };
    (void)state; /* no fixture */
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct tt_workflow_target choice = tt_workflow_target(tt_str_c(rows[i].text));
        assert_true(tt_str_eq_c(choice.title, rows[i].title));
        assert_true(tt_str_eq_c(choice.alias, rows[i].alias));
        assert_int_equal(choice.version, rows[i].version);
    }
}

static void alias_cannot_be_a_number(void **state)
{
    static const char *const good[] = {"a", "1a", "A_b-c.d", "-", "."};
    static const char *const bad[] = {"", "123", "a b", "a:b", "ä", "a&b", "a/b"};
    (void)state; /* no fixture */
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        assert_true(tt_workflow_is_alias(tt_str_c(good[i])));
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(tt_workflow_is_alias(tt_str_c(bad[i])));
    }
}

/* The aliases of the state machines "a.b" and "a" share a namespace. */
static void alias_object_names_are_unique(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 12, 1 << 16);
    struct tt_str one = tt_workflow_alias_name(arena, TT_STR("a.b"), TT_STR("c"));
    struct tt_str other = tt_workflow_alias_name(arena, TT_STR("a"), TT_STR("b.c"));
    (void)state; /* no fixture */
    assert_true(tt_str_eq_c(one, "a.b.c"));
    assert_true(tt_str_starts(other, TT_STR("a.b-c-")));
    assert_true(tt_str_eq_c(tt_workflow_version_name(arena, TT_STR("a"), 12), "a.12"));
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test(version_or_alias_suffix_is_parsed),
        cmocka_unit_test(alias_cannot_be_a_number),
        cmocka_unit_test(alias_object_names_are_unique),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
