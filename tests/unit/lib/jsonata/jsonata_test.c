/* Tests each feature of JSONata once, the functions that AWS adds, and the limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/jsonata/jsonata.h"

static const char INPUT[] =
    "{\"id\":12345678901234567890,\"orders\":[{\"n\":\"a\",\"items\":[{\"p\":2,\"q\":3},"
    "{\"p\":1.5,\"q\":2}]},{\"n\":\"b\",\"items\":[{\"p\":10,\"q\":1}]}]}";

struct example {
    const char *text;
    const char *expected; /* JSON, "" for undefined, or the start of an error message */
};

static void check(const struct example *example)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 256 << 20);
    TT_AUTO_BUF struct tt_buf got;
    struct tt_rng rng;
    struct tt_jsonata_env env = {.now_ms = 1700000000123, .rng = &rng, .budget = 1000000};
    yyjson_mut_val *result = NULL;
    struct tt_err err;
    tt_err_init(&err);
    tt_rng_seed(&rng, 1);
    tt_buf_init(&got, 1 << 20);
    assert_int_equal(
        tt_json_parse(arena, TT_STR(INPUT), TT_JSON_DUPLICATES_REJECT, NULL, &env.doc, &err),
        TT_OK);
    env.input = yyjson_mut_doc_get_root(env.doc);
    if (tt_jsonata_evaluate(tt_str_c(example->text), &env, &result, &err) != TT_OK) {
        size_t size = strlen(example->expected);
        tt_buf_str(&got, tt_str_head(tt_str_c(tt_err_cause(&err)), size >= 5 ? size : 200));
    } else if (result != NULL) {
        tt_json_mut_write(&got, result);
    }
    if (!tt_str_eq_c(tt_buf_view(&got), example->expected)) {
        fail_msg("%.200s: got %s, expected %s", example->text, got.ptr, example->expected);
    }
}

#define CHECK_ALL(...)                                                                             \
    static const struct example examples[] = {__VA_ARGS__};                                        \
    (void)state;                                                                                   \
    for (size_t i = 0; i < sizeof examples / sizeof examples[0]; i++) {                            \
        check(&examples[i]);                                                                       \
    }

static void paths_select_and_reshape(void **state)
{
    CHECK_ALL({"orders.items.p", "[2,1.5,10]"}, {"orders[n = 'b'].items.p", "10"},
              {"orders[-1].n[]", "[\"b\"]"}, {"orders.missing", ""},
              {"$sum(orders.items.(p * q))", "19"}, {"orders.items^(>p).q", "[1,3,2]"},
              {"orders{n: $count(items)}", "{\"a\":2,\"b\":1}"},
              {"orders.items[p < 2].%.n", "\"a\""},
              {"orders#$i.items@$x.[$i, $x.q]", "[0,3,0,2,1,1]"}, {"**.q", "[3,2,1]"},
              {"(orders[1] ~> |items|{'t': p * q}, ['p', 'q']|).items", "[{\"t\":10}]"},
              {"missing ?? 0 ?: 'none'", "\"none\""},
              {"$contains($string([$]), '12345678901234567000')", "true"}, {"orders.", "S0207"},
              {"1 + 'a'", "T2002"})
}

static void functions_compute(void **state)
{
    CHECK_ALL(
        {"($f := function($n, $s){$n = 0 ? $s : $f($n - 1, $s + $n)}; $f(5000, 0))", "12502500"},
        {"($trim ~> $substring(?, 0, 2) ~> $uppercase)(' été ')", "\"ÉT\""},
        {"$reduce($sort([3, 1, 2]), function($a, $b){$a & $b})", "\"123\""},
        {"$count($distinct([1..5000].$string($ % 4000)))", "4000"},
        {"$replace('né 12-31', /(\\d+)-(x)?(\\d+)/, '$3/$2$1')", "\"né 31/12\""},
        {"$match('éaB', /(a|ab)(b?)/i)", "{\"match\":\"aB\",\"index\":1,\"groups\":[\"a\",\"B\"]}"},
        {"[0.1 + 0.2, 1e21, $round(2.675, 2), $round(2.5)]", "[0.30000000000000004,1e+21,2.68,2]"},
        {"$formatNumber(-1234.5, '#,##0.00;(#,##0.00)')", "\"(1,234.50)\""},
        {"$formatInteger(121, 'w;o')", "\"one hundred and twenty-first\""},
        {"$now()", "\"2023-11-14T22:13:20.123Z\""},
        {"$fromMillis(0, '[FNn,3-3] [H01]:[m] [Z]', '-0330')", "\"Wed 20:30 -03:30\""},
        {"$toMillis('2 March 1970', '[D] [MNn] [Y]')", "5184000000"},
        {"$toMillis('1971', '[Y' & $pad('', 127, '#') & '1,128]')", "31536000000"},
        {"$base64decode($base64encode('é€'))", "\"é€\""}, {"$length(1)", "T0410"},
        {"[$sum]", "U1002"}, {"'\\u0000'", "U1002"}, {"1 / 0", "D1001"})
}

static void aws_functions_exist(void **state)
{
    CHECK_ALL({"$partition([1..5], 2.9)", "[[1,2],[3,4],[5]]"}, {"$range(9, 0, -4)", "[9,5,1]"},
              {"$range(1, 1, 5)", "1"},
              {"$hash('abc', 'MD5')", "\"900150983cd24fb0d6963f7d28e17f72\""},
              {"$hash('abc', 'CRC')", "D3137"},
              {"[$random(7) = $random(7), $random() = $random()]", "[true,false]"},
              {"$contains($uuid(), /^[0-9a-f]{8}-[0-9a-f]{4}-4/)", "true"},
              {"$parse('{\"a\": [1, {}]}')", "{\"a\":[1,{}]}"}, {"$parse('{')", "D3137"},
              {"$eval('1')", "T1006"})
}

#define STEPS   "U1001: The expression exceeds the limit on evaluation steps"
#define MEMORY  "U1001: The expression exceeds the memory limit"
#define DEPTH   "U1001: The expression exceeds the depth limit"
#define NESTING "U1001: The expression exceeds the nesting limit"
#define SHARED  "$reduce([1..60], function($a, $i){{'l': $a, 'r': $a}}, 1)"

static void limits_stop_every_kind_of_growth(void **state)
{
    CHECK_ALL(
        {"($f := function(){$f()}; $f())", STEPS}, {"($f := function(){1 + $f()}; $f())", DEPTH},
        {"[1..10000000]", MEMORY}, {"$range(0, 1e18, 1)", MEMORY},
        {"($f := function($s){$f($s & $s)}; $f('x'))", MEMORY}, {"$pad('', 1e12)", STEPS},
        {"($s := $pad('', 4e6, $pad('', 4000)); $f := function(){$replace('aaaaa', /a/, "
         "function($m){$m.start < 4 ? $s : $f()})}; $f())",
         MEMORY},
        {"$count([1..10000].(7 % 3))", "10000"}, {"$count([1..10000].(1e308 % 3e-308))", STEPS},
        {"$count([1..100].$formatBase(1e308, 3))", STEPS},
        {"$count([1..500].$formatInteger(1e308, 'a'))", STEPS},
        {"$formatInteger(1e300, 'I')", STEPS}, {SHARED, STEPS}, {"$string(" SHARED ")", STEPS},
        {SHARED " = " SHARED, STEPS}, {"{} ~> |$|{'self': $}|", NESTING},
        {"($f := function($g, $n){$n = 0 ? $g : $f($g ~> $abs, $n - 1)}; $f($abs, 999)(1))",
         NESTING},
        {"$contains($pad('', 5000, 'a'), /(a*)*b/)", "false"})
}

static void deep_syntax_is_rejected(void **state)
{
    char text[2001] = "";
    (void)state;
    memset(text, '[', 1000);
    memset(text + 1000, ']', 1000);
    check(&(struct example){text, NESTING});
}

static void note(void *buf, const struct tt_jsonata_reference *r)
{
    tt_buf_printf(buf, "%.*s.%.*s%s ", (int)r->variable.len, r->variable.len ? r->variable.ptr : "",
                  (int)r->member.len, r->member.len ? r->member.ptr : "", r->is_call ? "()" : "");
}

static void check_lists_references(void **state)
{
    TT_AUTO_BUF struct tt_buf buf;
    struct tt_jsonata_visitor visitor = {note, &buf};
    (void)state;
    tt_buf_init(&buf, 1000);
    assert_int_equal(tt_jsonata_check(TT_STR("($x := $a.b[c = $]; $f($x, d, $$))"), &visitor, NULL),
                     TT_OK);
    assert_string_equal(buf.ptr, ".d a.b f.() $. ");
    assert_int_equal(tt_jsonata_check(TT_STR("1 +"), &visitor, NULL), TT_EINVALID);
    /* Compiling this pattern would exceed the budget of the check. */
    assert_int_equal(tt_jsonata_check(TT_STR("/(?:(?:){1000}){250}/"), &visitor, NULL), TT_OK);
    assert_int_equal(tt_jsonata_check(TT_STR("/a**/"), &visitor, NULL), TT_EINVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paths_select_and_reshape),
        cmocka_unit_test(functions_compute),
        cmocka_unit_test(aws_functions_exist),
        cmocka_unit_test(limits_stop_every_kind_of_growth),
        cmocka_unit_test(deep_syntax_is_rejected),
        cmocka_unit_test(check_lists_references),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
