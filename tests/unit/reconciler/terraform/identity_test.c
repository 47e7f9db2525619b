/* Tests which refreshes count as those of another resource. */
#include "reconciler/terraform/identity.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "reconciler/terraform/value.h"

static const struct {
    const char *what;
    const char *states; /* prior, refreshed and planned */
    const char *expected;
} cases[] = {
    {"another ARN", "[{\"arn\":\"a\"},{\"arn\":\"b\"}]", "arn"},
    {"a new ARN", "[{\"arn\":\"\"},{\"arn\":\"b\"}]", ""},
    {"the same ARN", "[{\"arn\":\"a\",\"v\":1},{\"arn\":\"a\",\"v\":2},{\"v\":1}]", ""},
    {"a qualified ID", "[{\"id\":\"projects/p/x\",\"v\":1},{\"v\":2},{\"v\":1}]", ""},
    {"an overwritten value", "[{\"v\":1},{\"v\":2},{\"v\":1}]", "v"},
    {"an overwritten value and an edit", "[{\"v\":1},{\"v\":2},{\"v\":3}]", "v"},
    {"an edit", "[{\"v\":1},{\"v\":1},{\"v\":3}]", ""},
    {"a computed value", "[{\"v\":1},{\"v\":2},{\"v\":2}]", ""},
    {"a recomputed value", "[{\"v\":1},{\"v\":2},{\"v\":\"\\u0001tutti:unknown\\u0001\"}]", ""},
    {"a new attribute", "[{\"v\":null},{\"v\":2},{\"v\":1}]", ""},
    {"default tags", "[{\"tags\":{}},{\"tags\":{\"a\":1}},{\"tags\":{}}]", ""},
    {"a missing resource", "[{\"v\":1},null,{\"v\":1}]", ""},
    {"no states", "[]", ""},
};

static void each_refresh_has_its_result(void **state)
{
    (void)state; /* no fixture */
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        yyjson_doc *doc = NULL;
        assert_int_equal(tt_json_read(arena, tt_str_c(cases[i].states), &doc, NULL), TT_OK);
        yyjson_mut_val *all = yyjson_val_mut_copy(tt_json_new(arena), yyjson_doc_get_root(doc));
        tf_mark_unknown(all);
        struct tt_str name = tf_identity_mismatch(
            yyjson_mut_arr_get(all, 0), yyjson_mut_arr_get(all, 1), yyjson_mut_arr_get(all, 2));
        if (!tt_str_eq_c(name, cases[i].expected)) {
            fail_msg("%s: \"%.*s\"", cases[i].what, TT_STR_ARG(name));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_refresh_has_its_result)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
