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

enum { SAME_PROVIDER = 1, WAS_MISSING = 2 };

static const struct {
    const char *what;
    const char *states; /* prior, refreshed and other, with ' for " and without the equal IDs */
    int flags;
    bool expected;
} claims[] = {
    {"a twin", "[{'v':1},{'v':1},{'v':1}]", SAME_PROVIDER, true},
    {"a twin in another account", "[{'v':1},{'v':1},{'v':1}]", WAS_MISSING, false},
    {"empty values", "[{},{'v':[{'a':null,'b':0}]},{'v':[{'a':[],'b':null}]}]", SAME_PROVIDER,
     true},
    {"other nested values", "[{},{'v':[{'a':1}]},{'v':[{'a':2}]}]", SAME_PROVIDER, false},
    {"other keys", "[{},{'v':{'a':''}},{'v':{'b':''}}]", SAME_PROVIDER, false},
    {"unreadable arguments", "[{},{'force':true,'password':'a'},{'password':'b'}]", SAME_PROVIDER,
     true},
    {"another generated secret", "[{},{'result':'a'},{'result':'b'}]", SAME_PROVIDER, false},
    {"another parent", "[{},{'parent':'a'},{'parent':'b'}]", SAME_PROVIDER | WAS_MISSING, false},
    {"another region", "[{},{'region':'a'},{'region':'b'}]", SAME_PROVIDER | WAS_MISSING, false},
    {"another option", "[{'v':1},{'v':1},{}]", SAME_PROVIDER, false},
    {"another option, once missing", "[{'v':1},{'v':1},{}]", SAME_PROVIDER | WAS_MISSING, true},
    {"another option and an adopted value", "[{'v':1,'w':1},{'v':1,'w':2},{'w':2}]", SAME_PROVIDER,
     true},
    {"another option and a new value", "[{'v':1,'w':null},{'v':1,'w':2},{'w':2}]", SAME_PROVIDER,
     false},
    {"the ARN of a shared target", "[{},{'arn':'a','region':'a'},{'arn':'a','region':'b'}]",
     SAME_PROVIDER, false},
    {"the ARN of a parent", "[{},{'arn':'a','v':1},{'arn':'a','v':2}]", SAME_PROVIDER, false},
    {"the same ARN, once missing", "[{},{'arn':'a','parent':1},{'arn':'a','parent':2}]",
     SAME_PROVIDER | WAS_MISSING, true},
    {"another ARN", "[{},{'arn':'a'},{'arn':'b'}]", SAME_PROVIDER | WAS_MISSING, false},
    {"a forged ARN", "[{'arn':'a'},{'arn':'a'},{'arn':'a'}]", 0, false},
    {"an ARN, once missing", "[{'arn':'a'},{'arn':'a'},{'arn':'a'}]", WAS_MISSING, true},
    {"an ARN and an adopted value", "[{'arn':'a','v':1},{'arn':'a','v':2},{'arn':'a','v':2}]", 0,
     true},
    {"no other state", "[{},{}]", SAME_PROVIDER | WAS_MISSING, false},
};

static yyjson_mut_val *parse_states(struct tt_arena *arena, const char *quoted)
{
    char *text = tt_arena_printf(arena, "%s", quoted);
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_doc *parsed = NULL;
    for (char *at = text; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    assert_int_equal(tt_json_read(arena, tt_str_c(text), &parsed, NULL), TT_OK);
    yyjson_mut_val *all = yyjson_val_mut_copy(doc, yyjson_doc_get_root(parsed)), *each;
    size_t i, count;
    yyjson_mut_arr_foreach(all, i, count, each)
    {
        assert_true(tt_json_set_str(doc, each, "id", TT_STR("x")));
    }
    return all;
}

static void each_claim_has_its_result(void **state)
{
    (void)state; /* no fixture */
    const struct tf_type any = {.kind = TF_ANY}, flag = {.kind = TF_BOOL};
    const struct tf_field fields[] = {
        {.name = TT_STR("v"), .type = &any, .is_optional = true},
        {.name = TT_STR("w"), .type = &any, .is_optional = true},
        {.name = TT_STR("region"), .type = &any, .is_optional = true},
        {.name = TT_STR("parent"), .type = &any, .is_required = true},
        {.name = TT_STR("force"), .type = &flag, .is_optional = true},
        {.name = TT_STR("password"), .type = &any, .is_optional = true, .is_sensitive = true},
        {.name = TT_STR("result"), .type = &any, .is_computed = true, .is_sensitive = true},
    };
    const struct tf_type type = {.fields = fields, .field_count = sizeof fields / sizeof fields[0]};
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    for (size_t i = 0; i < sizeof claims / sizeof claims[0]; i++) {
        yyjson_mut_val *all = parse_states(arena, claims[i].states);
        const struct tf_read read = {&type, yyjson_mut_arr_get(all, 0), yyjson_mut_arr_get(all, 1),
                                     (claims[i].flags & WAS_MISSING) != 0};
        if (tf_identity_matches(&read, yyjson_mut_arr_get(all, 2),
                                (claims[i].flags & SAME_PROVIDER) != 0) != claims[i].expected) {
            fail_msg("%s", claims[i].what);
        }
    }
    yyjson_mut_val *some = yyjson_mut_arr_get_first(parse_states(arena, "[{}]"));
    assert_int_equal(tf_identity_id(TT_STR("random_integer"), some).len, 0);
    assert_int_equal(tf_identity_id(TT_STR("local_file"), some).len, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_refresh_has_its_result),
                                       cmocka_unit_test(each_claim_has_its_result)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
