/* Tests the function library against Terraform's results, and its errors and costs. */
#include "lib/cel/library.h"
#include "tests/support/golden.h"

enum { BUDGET = 100000, MEMORY = 64 << 20 };

/* Appends the JSON result of `text`, or its error. The variable `pending` is a map whose only value
 * is unavailable. */
static int eval(struct tt_str text, struct tt_buf *buf)
{
    static const struct tt_str name = {"pending", 7};
    const struct tt_cel_value entry[] = {tt_cel_text(TT_STR("a")),
                                         {.type = TT_CEL_FAILED, .text = TT_STR("not known yet")}};
    const struct tt_cel_value pending = {.type = TT_CEL_MAP, .items = entry, .count = 2};
    struct tt_arena *arena = tt_arena_new(64 << 10, MEMORY);
    uint64_t budget = BUDGET;
    const struct tt_cel_run run = {arena, &pending, &budget};
    struct tt_cel *cel = NULL;
    struct tt_cel_value value;
    yyjson_mut_val *json = NULL;
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_cel_compile_with_library(arena, text, &(struct tt_cel_names){&name, 1}, &cel, &err);
    r = r ? r : tt_cel_eval(cel, &run, &value, &err);
    r = r ? r : tt_cel_to_json(&run, &value, tt_json_new(arena), &json, &err);
    tt_buf_reset(buf);
    if (r) {
        tt_buf_c(buf, tt_err_cause(&err));
    } else if (yyjson_mut_is_str(json)) {
        tt_buf_str(buf, tt_json_mut_str_of(json));
    } else {
        tt_json_mut_write(buf, json);
    }
    tt_arena_free(arena);
    return r;
}

/* tests/golden/cel/generate.py records the expected results. */
static void results_match_terraform(void **state)
{
    TT_AUTO_BUF struct tt_buf file = {0}, text = {0}, result = {0};
    struct tt_str line, call;
    size_t count = 0, wrong_count = 0;
    (void)state;
    golden_read("cel", "terraform", ".txt", &file);
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    tt_buf_init(&result, GOLDEN_SIZE_MAX);
    struct tt_str rest = tt_str_trim(tt_buf_view(&file));
    for (; tt_str_cut(&rest, '\n', &line) && tt_str_cut(&line, '\t', &call); count++) {
        tt_buf_reset(&text);
        tt_buf_printf(&text, "try(jsonencode(%.*s), 'error')", TT_STR_ARG(call));
        if (eval(tt_buf_view(&text), &result) != TT_OK || !tt_str_eq(tt_buf_view(&result), line)) {
            print_error("%.*s is %s, not %.*s\n", TT_STR_ARG(call), result.ptr, TT_STR_ARG(line));
            wrong_count++;
        }
    }
    assert_true(count > 500);
    assert_int_equal(wrong_count, 0);
}

static void results_and_errors_are_as_documented(void **state)
{
    static const char *const cases[][2] = {
        {"merge([{'a': 1}, {'b': [1.5, 'x', null]}])", "{\"a\":1,\"b\":[1.5,\"x\",null]}"},
        {"[max([1, 3]), {1: b'a'}, optional.none(), 2.0]", "[3,{\"1\":\"YQ==\"},null,2]"},
        {"jsondecode('[12345678901234567890123]')", "[12345678901234567890123]"},
        {"[try({}.a, [][0], 3), can({}.a), can(1)]", "[3,false,true]"},
        {"cidr('::/128') == cidr('::/64')", "false"},
        {"try({}.a, {}.b)", "no such key: b"},
        {"keys(pending)", "[\"a\"]"},
        {"try(pending.a, 1)", "not known yet"},
        {"can(join('', values(pending)))", "not known yet"},
        {"lookup(pending, 'a', 1)", "not known yet"},
        {"contains(values(pending), 1)", "not known yet"},
        {"merge(pending, {})", "not known yet"},
        {"cidrhost('10.0.0.0/8', 'secret')", "cidrhost: argument 2: expected a number, got string"},
        {"cidrsubnet('10.0.0.0/8', 2, 4)", "cidrsubnet: the subnet number does not fit in 2 bits"},
        {"cidrsubnet('::/0', 0, 0) + cidrhost('::/0', -1)",
         "::/0ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"},
        {"slice([])", "ERROR: <input>:1:1: wrong number of arguments: use slice(list, start, end)"},
        {"{'a': 1, 'a': 2}", "the map has a duplicate key"},
        {"[0.0 / 0.0]", "the number is not finite"},
        {"base64decode('AA==')", "a string contains a NUL character or invalid UTF-8"},
    };
    TT_AUTO_BUF struct tt_buf result;
    (void)state;
    tt_buf_init(&result, GOLDEN_SIZE_MAX);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        (void)eval(tt_str_c(cases[i][0]), &result);
        assert_string_equal(result.ptr, cases[i][1]);
    }
}

static void large_results_exhaust_the_budget(void **state)
{
    static const char *const texts[] = {
        "setproduct(range(1000), range(1000), range(1000))",
        "distinct(range(1000))",
        "can(range(1000).map(i, range(1000)))",
        "replace(format('%1000s', ''), ' ', format('%1000s%1000s', '', ''))",
        "join(format('%1000s%1000s', '', ''), range(1000))",
        "formatlist('%1000d%1000[1]d', range(1000))",
        "[range(1000)].map(a, range(1000).map(i, a))",
        "flatten([range(1000)].map(a, range(1000).map(i, a))).size()",
        "jsonencode([range(1000)].map(a, range(1000).map(i, a))).size()",
        "yamlencode([range(1000)].map(a, range(1000).map(i, a))).size()",
        "[jsondecode(jsonencode(range(1000)))].map(a, range(1000).map(i, a))",
        "[format('%1000s%1000s', '', '')].map(s, range(1000).all(i, sha256(s) != ''))",
        "range(1000).transformMapEntry(i, v, {v: i}).size()",
        "cel.bind(a, jsondecode(format('[1.%0400d1e-308]', 0)), "
        "range(1000).all(i, a[0] > 0.0 && a.all(d, d > 0.0)))",
        "cel.bind(m, jsondecode(format('{\"d\": 1.%0400d1e-308}', 0)), "
        "range(1000).all(i, m.d > 0.0 && m.all(k, d, d > 0.0)))",
        "range(1000).all(i, '%f'.format([1e308]) != '')",
        "range(1000).all(i, string(1e308) != '')",
        "range(1000).all(i, tostring(1e-300) != '')",
        "range(1000).all(i, format('%g', 1e308) != '')",
        "cel.bind(l, range(10).map(i, format('1.%050d1', 0)), range(1000).all(i, max(l) > 0))",
        "cel.bind(s, format('1.%050d1', 0), range(1000).all(i, [1, 2, 3, 4, 5, 6].all(k, "
        "double(s) > 0.0)))",
        "cel.bind(l, jsondecode('[' + join(',', range(10).map(i, format('1.%050d', 0))) + ']'), "
        "range(1000).all(i, l.sum() > 0))",
        "cel.bind(l, range(30), range(1000).exists(i, l.exists(x, x))) || true",
        "cel.bind(s, format('%1000s', ''), cel.bind(part, format('%250s', 'x'), "
        "range(1000).all(i, !s.contains(part))))",
    };
    TT_AUTO_BUF struct tt_buf result;
    (void)state;
    tt_buf_init(&result, GOLDEN_SIZE_MAX);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (eval(tt_str_c(texts[i]), &result) != TT_ETOOLARGE ||
            !strstr(result.ptr, "cost limit")) {
            fail_msg("%s: %.80s", texts[i], result.ptr);
        }
    }
}

static void assert_exceeds_budget(const struct tt_buf *text)
{
    TT_AUTO_BUF struct tt_buf result;
    tt_buf_init(&result, GOLDEN_SIZE_MAX);
    assert_int_equal(eval(tt_buf_view(text), &result), TT_ETOOLARGE);
    assert_non_null(strstr(result.ptr, "cost limit"));
}

static void nested_optional_values_are_charged(void **state)
{
    enum { DEPTH = 110 };
    TT_AUTO_BUF struct tt_buf text;
    (void)state;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    tt_buf_c(&text, "cel.bind(v, ");
    for (int i = 0; i < DEPTH; i++) {
        tt_buf_c(&text, "optional.of(");
    }
    for (int i = 0; i < DEPTH; i++) {
        tt_buf_c(&text, i == 0 ? "1)" : ")");
    }
    tt_buf_c(&text, ", range(1000).map(i, v))");
    assert_exceeds_budget(&text);
}

static void long_field_names_are_charged(void **state)
{
    static const char *const uses[][2] = {
        {"has(m.", ")"}, {"size(m.", ") == 1"}, {"m.", ".a == 1"}};
    TT_AUTO_BUF struct tt_buf text;
    (void)state;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    for (size_t i = 0; i < sizeof uses / sizeof uses[0]; i++) {
        tt_buf_reset(&text);
        tt_buf_printf(&text,
                      "cel.bind(m, jsondecode('{\"x\": 1, \"k%015000d\": {\"a\": 1}}'), "
                      "range(1000).all(i, %sk%015000d%s))",
                      0, uses[i][0], 0, uses[i][1]);
        assert_exceeds_budget(&text);
    }
}

/* An operation that fails to allocate its result could otherwise be repeated without a charge. */
static void exhausted_memory_cannot_be_ignored(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 1 << 20);
    const char *text = "cel.bind(l, range(1000), l.exists(x, x || l.filter(y, y)) || true)";
    uint64_t budget = BUDGET;
    const struct tt_cel_run run = {arena, NULL, &budget};
    struct tt_cel *cel = NULL;
    struct tt_cel_value value;
    (void)state;
    assert_int_equal(
        tt_cel_compile_with_library(arena, tt_str_c(text), &(struct tt_cel_names){0}, &cel, NULL),
        TT_OK);
    assert_int_equal(tt_cel_eval(cel, &run, &value, NULL), TT_ETOOLARGE);
    assert_true(budget > BUDGET / 2); /* admission policies share a budget */
}

static void every_function_is_documented(void **state)
{
    const struct cel_library_function *const tables[] = {
        cel_collection_functions, cel_string_functions, cel_encoding_functions,
        cel_network_functions, cel_format_functions};
    TT_AUTO_BUF struct tt_buf page = {0};
    char start[64];
    (void)state;
    assert_int_equal(tt_file_read("docs/reference/functions.md", GOLDEN_SIZE_MAX, &page, NULL),
                     TT_OK);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        for (const struct cel_library_function *row = tables[i]; row->name != NULL; row++) {
            (void)snprintf(start, sizeof start, "`%s(", row->name);
            if (strstr(page.ptr, start) == NULL) {
                fail_msg("docs/reference/functions.md lacks %s", row->name);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(results_match_terraform),
        cmocka_unit_test(results_and_errors_are_as_documented),
        cmocka_unit_test(large_results_exhaust_the_budget),
        cmocka_unit_test(nested_optional_values_are_charged),
        cmocka_unit_test(long_field_names_are_charged),
        cmocka_unit_test(exhausted_memory_cannot_be_ignored),
        cmocka_unit_test(every_function_is_documented),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
