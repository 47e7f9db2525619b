/* Tests CEL validation rules of custom resources: evaluation on create and update, and rejection of
 * invalid rules. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "model/crd/cel_rules.h"
#include "model/crd/structural.h"
#include "model/crd/validate.h"

enum { WORK = 100000, MEMORY = 16 << 20 };

static int setup(void **state)
{
    *state = tt_arena_new(64 << 10, MEMORY);
    return 0;
}

static int teardown(void **state)
{
    tt_arena_free(*state);
    return 0;
}

static yyjson_mut_val *parse(struct tt_arena *arena, const char *text)
{
    yyjson_mut_doc *doc = NULL;
    if (text != NULL && tt_json_parse(arena, tt_str_c(text), TT_JSON_DUPLICATES_REJECT, NULL, &doc,
                                      NULL) != TT_OK) {
        fail_msg("%s", text);
    }
    return text != NULL ? yyjson_mut_doc_get_root(doc) : NULL;
}

static void assert_cause(const struct tt_issues *causes, const char *expected, const char *about)
{
    char found[1024] = "";
    if (causes->count > 0) {
        (void)snprintf(found, sizeof found, "%.*s: %.*s", TT_STR_ARG(causes->items[0].field),
                       TT_STR_ARG(causes->items[0].message));
    }
    if (expected[0] == '\0' ? found[0] != '\0' : strstr(found, expected) == NULL) {
        fail_msg("%s: \"%s\" instead of \"%s\"", about, found, expected);
    }
}

/* A schema with `rules` on .spec, whose fields are two numbers, a keyed list and a map. */
#define SPEC(rules)                                                                                \
    "{\"type\":\"object\",\"properties\":{\"spec\":{\"type\":\"object\","                          \
    "\"x-kubernetes-validations\":[" rules "],\"properties\":{\"n\":{\"type\":\"integer\","        \
    "\"x-kubernetes-validations\":[{\"rule\":\"self >= oldSelf\"}]},\"max-n\":{\"type\":"          \
    "\"integer\"},\"hosts\":{\"type\":\"array\",\"x-kubernetes-list-type\":\"map\","               \
    "\"x-kubernetes-list-map-keys\":[\"name\"],\"items\":{\"type\":\"object\",\"properties\":{"    \
    "\"name\":{\"type\":\"string\"},\"port\":{\"type\":\"integer\","                               \
    "\"x-kubernetes-validations\":[{\"rule\":\"self == oldSelf\",\"message\":\"it stays\"}]}}}},"  \
    "\"tags\":{\"type\":\"object\",\"additionalProperties\":{\"type\":\"string\","                 \
    "\"x-kubernetes-validations\":[{\"rule\":\"size(self) < 3\"}]}}}}}}"

static void rules_hold_for_values_and_changes(void **state)
{
    static const struct {
        const char *rules, *old, *now, *cause; /* for .spec; cause is "" if valid */
    } cases[] = {
        {"{\"rule\":\"self.n <= self.max__dash__n\"}", NULL, "{\"n\":1,\"max-n\":2}", ""},
        {"{\"rule\":\"self.n <= self.max__dash__n\"}", NULL, "{\"n\":3,\"max-n\":2}",
         "spec: Invalid value: \"object\": failed rule: self.n <= self.max__dash__n"},
        {"{\"rule\":\"self.n < 3\",\"message\":\"too many\",\"fieldPath\":\".n\",\"reason\":"
         "\"FieldValueForbidden\"}",
         NULL, "{\"n\":3}", "spec.n: Forbidden: too many"},
        {"{\"rule\":\"self.n < 3\",\"message\":\"no\\n\",\"fieldPath\":\".tags['a.b']\"}", NULL,
         "{\"n\":3}", "spec.tags[a.b]: Invalid value: \"object\": no"},
        {"{\"rule\":\"self.n < 3\",\"message\":\"no\",\"messageExpression\":\"'not ' + "
         "string(self.n)\"}",
         NULL, "{\"n\":3}", "spec: Invalid value: \"object\": not 3"},
        {"{\"rule\":\"self.n < 3\"}", NULL, "{}", "no such key: n evaluating rule: self.n < 3"},
        {"", "{\"n\":3}", "{\"n\":2}", "spec.n: Invalid value: \"integer\": failed rule: self >= "},
        {"", "{\"n\":3}", "{\"n\":4}", ""},
        {"", NULL, "{\"n\":2}", ""},
        /* Unchanged value: ratcheted. */
        {"{\"rule\":\"self.n < 3\"}", "{\"n\":5}", "{\"n\":5}", ""},
        {"{\"rule\":\"self.n < 3\"}", "{\"n\":5}", "{\"n\":6}", "failed rule"},
        {"{\"rule\":\"oldSelf.hasValue() || self.n == 1\",\"optionalOldSelf\":true}", NULL,
         "{\"n\":2}", "failed rule"},
        {"{\"rule\":\"oldSelf.optMap(o, o.n < 9).orValue(false)\",\"optionalOldSelf\":true}",
         "{\"n\":1}", "{\"n\":2}", ""},
        {"", "{\"hosts\":[{\"name\":\"a\",\"port\":1},{\"name\":\"b\",\"port\":2}]}",
         "{\"hosts\":[{\"name\":\"b\",\"port\":2},{\"name\":\"c\",\"port\":3},{\"name\":\"a\","
         "\"port\":4}]}",
         "spec.hosts[2].port: Invalid value: \"integer\": it stays"},
        {"", NULL, "{\"tags\":{\"a\":\"12\",\"b\":\"123\"}}", "spec.tags[b]: Invalid value: "},
        {"{\"rule\":\"quantity(string(self.n)).sign() < 0\"}", NULL, "{\"n\":3}", "failed rule"},
    };
    struct tt_arena *arena = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char json[4096], old[512], now[512];
        struct schema_rules rules;
        struct tt_issues causes;
        uint64_t work = WORK;
        (void)snprintf(json, sizeof json, SPEC("%s"), cases[i].rules);
        (void)snprintf(now, sizeof now, "{\"spec\":%s}", cases[i].now);
        (void)snprintf(old, sizeof old, "{\"spec\":%s}", cases[i].old ? cases[i].old : "null");
        yyjson_mut_val *schema = parse(arena, json);
        tt_issues_init(&causes, arena);
        assert_true(schema_rules_compile(arena, schema, &rules));
        schema_rules_evaluate(&causes, &rules, schema, parse(arena, now),
                              cases[i].old != NULL ? parse(arena, old) : NULL, &work);
        assert_cause(&causes, cases[i].cause, now);
    }
}

/* Each item is within the budget on its own. */
static void all_rules_share_one_budget(void **state)
{
    struct tt_arena *arena = *state;
    struct schema_rules rules;
    struct tt_issues causes;
    uint64_t work = 3000;
    yyjson_mut_val *schema =
        parse(arena,
              "{\"type\":\"array\",\"items\":{\"type\":\"string\",\"x-kubernetes-validations\":[{"
              "\"rule\":\"[1,2,3,4,5,6,7,8,9].all(a, [1,2,3,4,5,6,7,8,9].all(b, a + b > 0))\"}]}}");
    assert_true(schema_rules_compile(arena, schema, &rules));
    tt_issues_init(&causes, arena);
    schema_rules_evaluate(&causes, &rules, schema, parse(arena, "[\"a\"]"), NULL, &work);
    assert_int_equal(causes.count, 0);
    schema_rules_evaluate(&causes, &rules, schema,
                          parse(arena, "[\"a\",\"b\",\"c\",\"d\",\"e\",\"f\",\"g\",\"h\"]"), NULL,
                          &work);
    assert_int_equal(causes.count, 1); /* stops at the first rule over budget */
    assert_cause(&causes, "running out of cost budget", "budget");
}

static void invalid_rules_are_rejected(void **state)
{
    static const struct {
        const char *rules, *cause; /* for .spec; cause is "" if accepted */
    } cases[] = {
        {"{\"rule\":\"self.n == 1 && has(self.hosts)\"}", ""},
        {"{\"rule\":\"self.n = 1\"}", "spec].x-kubernetes-validations[0].rule: Invalid value: "
                                      "\"self.n = 1\": compilation failed: ERROR: <input>:1:"},
        {"{\"rule\":\"self.m == 1\"}", "compilation failed: ERROR: undefined field 'm'"},
        {"{\"rule\":\"self.n.x == 1\"}", "undefined field 'x'"},
        {"{\"rule\":\"size(self.n)\"}", "must evaluate to a bool"},
        {"{\"rule\":\"self.n == 1\",\"messageExpression\":\"size(self.n)\"}",
         "messageExpression: Invalid value: \"size(self.n)\": must evaluate to a string"},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\".m\"}", "fieldPath must be a valid path"},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\".n\"}", ""},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\".tags['a.b']\"}", ""},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\"['max-n']\"}", ""},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\"['m']\"}", "must be a valid path"},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\".tags['a.b'\"}", "must be a valid path"},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\".tags['a.b']x\"}", "must be a valid path"},
        {"{\"rule\":\"self.n == 1\",\"fieldPath\":\".n.\"}", "must be a valid path"},
        /* Trailing newline, as from a YAML block. */
        {"{\"rule\":\"self.n ==\\n1\",\"message\":\"it is 1\\n\"}", ""},
        {"{\"rule\":\"self.n == 1\",\"message\":\"it\\nis 1\"}", "must not contain line breaks"},
        {"{\"rule\":\"self.n == 1\",\"optionalOldSelf\":true}", "oldSelf is not used"},
        {"{\"rule\":\"self.n ==\\n1\"}", "message must be specified"},
    };
    struct tt_arena *arena = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char json[4096];
        struct tt_issues causes;
        (void)snprintf(json, sizeof json, SPEC("%s"), cases[i].rules);
        tt_issues_init(&causes, arena);
        schema_check(&causes, parse(arena, json), NULL);
        assert_cause(&causes, cases[i].cause, cases[i].rules);
    }
}

static void old_self_is_rejected_in_unkeyed_list(void **state)
{
    struct tt_arena *arena = *state;
    struct tt_issues causes;
    tt_issues_init(&causes, arena);
    schema_check(&causes,
                 parse(arena, "{\"type\":\"object\",\"properties\":{\"a\":{\"type\":\"array\","
                              "\"items\":{\"type\":\"string\",\"x-kubernetes-validations\":[{"
                              "\"rule\":\"self == oldSelf\"}]}}}}"),
                 NULL);
    assert_cause(&causes, "oldSelf cannot be used on the uncorrelatable portion", "list");
}

static void unchanged_values_need_not_match_the_schema(void **state)
{
    static const char schema[] =
        "{\"type\":\"object\",\"properties\":{\"map\":{\"type\":\"object\","
        "\"additionalProperties\":{\"maximum\":1}},\"plain\":{\"items\":{\"maximum\":1}},"
        "\"keyed\":{\"x-kubernetes-list-type\":\"map\",\"x-kubernetes-list-map-keys\":[\"k\"],"
        "\"items\":{\"properties\":{\"v\":{\"maximum\":1}}}}}}";
    static const char old[] = "{\"map\":{\"a\":2},\"plain\":[2],\"keyed\":[{\"k\":1,\"v\":2}]}";
    static const char *const cases[][2] = {
        {"{\"keyed\":[{\"k\":0},{\"k\":1,\"v\":2,\"w\":0}],\"map\":{\"b\":1,\"a\":2}}", ""},
        {"{\"plain\":[2]}", ""},
        {"{\"plain\":[2,1]}", "plain[0]: Invalid value"},
        {"{\"map\":{\"a\":3}}", "map.a: Invalid value"},
        {"{\"map\":{\"b\":2}}", "map.b: Invalid value"},
        {"{\"keyed\":[{\"k\":2,\"v\":2}]}", "keyed[0].v: Invalid value"},
    };
    struct tt_arena *arena = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_issues causes;
        uint64_t work = WORK;
        tt_issues_init(&causes, arena);
        bool is_valid = schema_value_check(&causes, parse(arena, schema), parse(arena, cases[i][0]),
                                           parse(arena, old), NULL, &work);
        assert_cause(&causes, cases[i][1], cases[i][0]);
        assert_int_equal(is_valid, cases[i][1][0] == '\0');
    }
}

/* The pattern is short and matches at once, but compiling it unrolls 15,000 repetitions. */
static void compiling_a_pattern_is_charged(void **state)
{
    struct tt_arena *arena = *state;
    struct tt_issues causes;
    uint64_t work = 3000;
    yyjson_mut_val *schema = parse(arena, "{\"type\":\"string\",\"pattern\":\"|(a{1000}){15}\"}");
    tt_issues_init(&causes, arena);
    assert_true(schema_value_check(&causes, schema, parse(arena, "\"\""), NULL, NULL, &work));
    assert_false(schema_value_check(&causes, schema, parse(arena, "\"\""), NULL, NULL, &work));
    assert_cause(&causes, "exceeds the cost budget", "pattern");
}

static void compiling_rules_is_bounded(void **state)
{
    struct tt_arena *arena = *state;
    struct schema_rules rules;
    struct tt_issues causes;
    uint64_t work = 200;
    yyjson_mut_val *schema = parse(arena, "{\"type\":\"string\",\"x-kubernetes-validations\":[{"
                                          "\"rule\":\"self.matches('(a{1000}){15}')\"}]}");
    tt_issues_init(&causes, arena);
    schema_check_field(&causes, schema, &(struct tt_field_path){.name = TT_STR("p")}, &work);
    assert_cause(&causes, "", "rules");
    schema_check_field(&causes, schema, &(struct tt_field_path){.name = TT_STR("p")}, &work);
    assert_cause(&causes, "exceeds the cost budget", "rules");
    /* The pattern is left to the evaluation, which has a budget. */
    assert_true(schema_rules_compile(arena, schema, &rules));
    assert_true(tt_arena_used(arena) < 256 << 10);
}

static void full_arena_drops_no_rule(void **state)
{
    yyjson_mut_val *schema = parse(*state, "{\"type\":\"string\",\"x-kubernetes-validations\":[{"
                                           "\"rule\":\"self == 'a' || self == 'b'\"}]}");
    bool is_compiled = false;
    for (size_t size = 64; !is_compiled; size += 64) {
        TT_AUTO(tt_arena) small = tt_arena_new(64, size);
        struct schema_rules rules;
        is_compiled = schema_rules_compile(small, schema, &rules);
        assert_true(!is_compiled || rules.items[0].items[0].rule != NULL);
    }
}

/* Each duplicate is compared with the same large old item. */
static void comparing_an_old_item_is_charged(void **state)
{
    struct tt_arena *arena = *state;
    struct tt_issues causes;
    yyjson_mut_val *schema =
        parse(arena, "{\"x-kubernetes-list-type\":\"map\",\"x-kubernetes-list-map-keys\":[\"k\"],"
                     "\"items\":{}}");
    yyjson_mut_val *old = parse(arena, tt_arena_printf(arena, "[{\"k\":1,\"%064000d\":1}]", 0));
    uint64_t work = 2500;
    tt_issues_init(&causes, arena);
    assert_true(schema_value_check(&causes, schema, parse(arena, "[{\"k\":1}]"), old, NULL, &work));
    assert_false(schema_value_check(&causes, schema, parse(arena, "[{\"k\":1},{\"k\":1}]"), old,
                                    NULL, &work));
    assert_cause(&causes, "exceeds the cost budget", "duplicates");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(rules_hold_for_values_and_changes, setup, teardown),
        cmocka_unit_test_setup_teardown(all_rules_share_one_budget, setup, teardown),
        cmocka_unit_test_setup_teardown(compiling_a_pattern_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(compiling_rules_is_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(full_arena_drops_no_rule, setup, teardown),
        cmocka_unit_test_setup_teardown(comparing_an_old_item_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_rules_are_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(old_self_is_rejected_in_unkeyed_list, setup, teardown),
        cmocka_unit_test_setup_teardown(unchanged_values_need_not_match_the_schema, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
