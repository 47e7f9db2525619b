/* Checks that the tables of model/kinds/AREA/hooks.c agree with the schemas. */
#include "model/kinds/area.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "model/schema/registry.h"

static int setup(void **state)
{
    TT_AUTO(tt_registry) registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    *state = tt_registry_get(registry);
    return 0;
}

static int teardown(void **state)
{
    tt_kinds_unref(*state);
    return 0;
}

static bool is_used(const struct tt_kinds *kinds, const struct tt_kind_hooks *hooks)
{
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        if (tt_kind_hooks(tt_kinds_at(kinds, i)) == hooks) {
            return true;
        }
    }
    return false;
}

/* A misspelled or duplicate row would be ignored silently, and with it encryption at rest. */
static void every_row_belongs_to_a_kind(void **state)
{
    for (const struct tt_area *const *area = kinds_areas; *area != NULL; area++) {
        for (size_t i = 0; i < (*area)->kind_count; i++) {
            if (!is_used(*state, &(*area)->kinds[i])) {
                fail_msg("no schema uses the row of %.*s", TT_STR_ARG((*area)->kinds[i].kind));
            }
        }
    }
}

static void lookups_by_kind_and_by_resource_agree(void **state)
{
    for (size_t i = 0; i < tt_kinds_count(*state); i++) {
        const struct tt_kind *kind = tt_kinds_at(*state, i);
        if (tt_kind_hooks(kind) != tt_hooks_by_resource(kind->group, kind->plural)) {
            fail_msg("the row of %.*s has the wrong resource name", TT_STR_ARG(kind->kind));
        }
    }
}

static void rule_names_are_unique(void **state)
{
    (void)state;
    for (const struct tt_area *const *area = kinds_areas; *area != NULL; area++) {
        for (const struct tt_rule *const *table = (*area)->validators; *table != NULL; table++) {
            for (const struct tt_rule *rule = *table; rule->name != NULL; rule++) {
                assert_ptr_equal(kinds_rule(tt_str_c(rule->name)), rule);
            }
        }
    }
}

static void every_computed_column_has_a_cell(void **state)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 1 << 16);
    struct cell cell = {.buf = &buf};
    for (size_t i = 0; i < tt_kinds_count(*state); i++) {
        const struct tt_kind *kind = tt_kinds_at(*state, i);
        for (size_t k = 0; k < kind->column_count; k++) {
            struct tt_str name = kind->columns[k].value;
            if (tt_str_starts(name, TT_STR("#")) && !table_cell_render(&cell, name)) {
                fail_msg("%.*s: unknown cell %.*s", TT_STR_ARG(kind->kind), TT_STR_ARG(name));
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_row_belongs_to_a_kind),
        cmocka_unit_test(lookups_by_kind_and_by_resource_agree),
        cmocka_unit_test(rule_names_are_unique),
        cmocka_unit_test(every_computed_column_has_a_cell),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
