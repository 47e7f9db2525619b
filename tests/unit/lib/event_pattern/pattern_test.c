/* Tests event patterns. TT_PATTERN_CASES may name a file with further cases, such as recorded ones:
 * one JSON object a line with "pattern", "event" and "result" ("match", "no" or "invalid"). */
#include "lib/event_pattern/pattern.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

/* Parses JSON in which ' stands for ". */
static yyjson_mut_val *parse(struct tt_arena *arena, const char *text)
{
    char *copy = tt_arena_printf(arena, "%s", text);
    yyjson_mut_doc *doc = NULL;
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    assert_int_equal(
        tt_json_parse(arena, tt_str_c(copy), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), TT_OK);
    return yyjson_mut_doc_get_root(doc);
}

static const char *verdict(yyjson_mut_val *pattern, yyjson_mut_val *event,
                           struct tt_pattern_result *result)
{
    return tt_pattern_check(pattern, NULL) != TT_OK                  ? "invalid"
           : tt_pattern_match(pattern, event, result, NULL) != TT_OK ? "costly"
           : result->is_match                                        ? "match"
                                                                     : "no";
}

static void operators_match_as_documented(void **state)
{
    static const char *const cases[][3] = {
        {"{'a':['x',5,null]}", "{'a':5.0}", "match"},
        {"{'a':['5']}", "{'a':5}", "no"},
        {"{'a':[9007199254740993]}", "{'a':9007199254740992}", "no"},
        {"{'a':[null]}", "{}", "no"},
        {"{'a':['x']}", "{'a':['y',['x']]}", "match"},
        {"{'a':[{'prefix':{'equals-ignore-case':'AB'}}]}", "{'a':'abc'}", "match"},
        {"{'a':[{'suffix':'abc'}]}", "{'a':'bc'}", "no"},
        {"{'a':[{'wildcard':'*/x/*.png'}]}", "{'a':'/x/x/.png.png'}", "match"},
        {"{'a':[{'wildcard':'a\\\\*'}]}", "{'a':'ab'}", "no"},
        {"{'a':[{'wildcard':'a\\\\*'}]}", "{'a':'a*'}", "match"},
        {"{'a':[{'anything-but':{'prefix':['x','y']}}]}", "{'a':'yes'}", "no"},
        {"{'a':[{'anything-but':[1,2]}]}", "{'a':[1,3]}", "match"},
        {"{'a':[{'anything-but':'x'}]}", "{}", "no"},
        {"{'a':[{'numeric':['>',0,'<=',5]}]}", "{'a':5}", "match"},
        {"{'a':[{'numeric':['>',0,'<',5]}]}", "{'a':5}", "no"},
        {"{'a':[{'cidr':'10.0.0.0/9'}]}", "{'a':'10.128.0.1'}", "no"},
        {"{'a':[{'cidr':'2001:db8::/32'}]}", "{'a':'2001:db8::1'}", "match"},
        {"{'a':{'b':[{'exists':false}]}}", "{'a':1}", "match"},
        {"{'a':[{'exists':true}]}", "{'a':{'b':1}}", "no"},
        {"{'a.b':{'c':[1]}}", "{'a':{'b.c':1}}", "match"},
        {"{'a':{'b':[1],'c':[2]}}", "{'a':[{'b':1},{'c':2}]}", "no"},
        {"{'$or':[{'a':[1]},{'b':[2]}],'c':[3]}", "{'b':2,'c':3}", "match"},
        {"{}", "{}", "invalid"},
        {"{'a':1}", "{}", "invalid"},
        {"{'a':[]}", "{}", "invalid"},
        {"{'a':[{}]}", "{}", "invalid"},
        {"{'a':[{'anything-but':{}}]}", "{}", "invalid"},
        {"{'a':[{'numeric':['>',5,'<',1]}]}", "{}", "invalid"},
        {"{'a':[{'cidr':'10.0.0.0/33'}]}", "{}", "invalid"},
        {"{'$or':[{'a':[1]},2]}", "{}", "invalid"},
    };
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 8 << 20);
    struct tt_pattern_result result;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *got = verdict(parse(arena, cases[i][0]), parse(arena, cases[i][1]), &result);
        if (strcmp(got, cases[i][2]) != 0) {
            fail_msg("%s on %s: %s", cases[i][0], cases[i][1], got);
        }
    }
    assert_string_equal(verdict(parse(arena, "{'type':['t'],'data':{'total':[1]}}"),
                                parse(arena, "{'type':'t','data':{'total':2}}"), &result),
                        "no");
    assert_string_equal(result.field, "data.total");
}

static void the_work_is_bounded(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 32 << 20);
    struct tt_pattern_result result;
    (void)state;
    const char *pattern = tt_arena_printf(arena, "{'a':[{'wildcard':'*%03000d1'}]}", 0);
    const char *event = tt_arena_printf(arena, "{'a':'%0200000d'}", 0);
    assert_string_equal(verdict(parse(arena, pattern), parse(arena, event), &result), "costly");
    const char *literals = "1", *numbers = "0";
    for (size_t i = 0; i < 200; i++) {
        literals = tt_arena_printf(arena, "%s,1", literals);
        numbers = tt_arena_printf(arena, "%s,2.%0200d", numbers, 1);
    }
    pattern = tt_arena_printf(arena, "{'a':[%s]}", literals);
    event = tt_arena_printf(arena, "{'a':[%s]}", numbers);
    assert_string_equal(verdict(parse(arena, pattern), parse(arena, event), &result), "costly");
    numbers = "0";
    for (size_t i = 0; i < 400; i++) { /* these equal an integer, but only after a conversion */
        numbers = tt_arena_printf(arena, "%s,2.%060d", numbers, 1);
    }
    event = tt_arena_printf(arena, "{'a':[%s]}", numbers);
    assert_string_equal(verdict(parse(arena, pattern), parse(arena, event), &result), "costly");
}

static void further_cases_pass(void **state)
{
    const char *path = getenv("TT_PATTERN_CASES");
    (void)state;
    if (path == NULL) {
        return;
    }
    FILE *file = fopen(path, "r");
    static char line[1 << 16];
    size_t count = 0, failed = 0;
    assert_non_null(file);
    for (; fgets(line, sizeof line, file) != NULL; count++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 8 << 20);
        yyjson_mut_doc *doc = NULL;
        struct tt_pattern_result result;
        assert_int_equal(
            tt_json_parse(arena, tt_str_c(line), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
        yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
        const char *got =
            verdict(tt_json_mut_get(root, "pattern"), tt_json_mut_get(root, "event"), &result);
        if (!tt_str_eq_c(tt_json_mut_get_str(root, "result"), got)) {
            print_message("%s: %s", got, line);
            failed++;
        }
    }
    (void)fclose(file);
    print_message("%zu of %zu cases pass\n", count - failed, count);
    assert_int_equal(failed, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(operators_match_as_documented),
        cmocka_unit_test(the_work_is_bounded),
        cmocka_unit_test(further_cases_pass),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
