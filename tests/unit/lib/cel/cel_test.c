/* Tests compilation and evaluation of CEL expressions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cel/cel.h"

#define OBJECT                                                                                     \
    "{\"metadata\":{\"name\":\"web\",\"labels\":{\"app\":\"web\",\"example.com/team\":\"a\"}},"    \
    "\"spec\":{\"replicas\":3,\"ratio\":0.5,\"containers\":[{\"name\":\"a\",\"image\":\"x/a:1\"}," \
    "{\"name\":\"b\",\"image\":\"x/b:2\",\"ports\":[80,443]}]}}"

enum { WORK = 10000, MEMORY = 1 << 20 };

struct fixture {
    struct tt_arena *arena;
    struct tt_cel_value values[2];
    uint64_t work;
    struct tt_err err;
};

static const struct tt_str names[] = {{"object", 6}, {"variables", 9}};
static const struct tt_cel_names given = {names, 2};

static int setup(void **state)
{
    static struct fixture f;
    yyjson_mut_doc *doc = NULL;
    f.arena = tt_arena_new(64 << 10, MEMORY);
    assert_int_equal(
        tt_json_parse(f.arena, TT_STR(OBJECT), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), TT_OK);
    f.values[0] = tt_cel_json(yyjson_mut_doc_get_root(doc));
    f.values[1] = (struct tt_cel_value){.type = TT_CEL_FAILED, .text = TT_STR("it is broken")};
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_arena_free(f->arena);
    return 0;
}

static int eval(struct fixture *f, const char *text, struct tt_cel_value *ret)
{
    struct tt_cel *cel = NULL;
    const struct tt_cel_run run = {f->arena, f->values, &f->work};
    f->work = WORK;
    tt_err_init(&f->err);
    int r = tt_cel_compile(f->arena, tt_str_c(text), &given, &cel, &f->err);
    return r ? r : tt_cel_eval(cel, &run, ret, &f->err);
}

static void expressions_evaluate_to_true(void **state)
{
    static const char *const texts[] = {
        "object.metadata.name != 'skip-me'",
        "object.spec.replicas > 1 && object.spec.replicas <= 3",
        "object.spec.replicas % 2 == 1",
        "object.spec.replicas == 3.0 && object.spec.replicas == 3u",
        "object.spec.ratio < 1",
        "1 + 2 * 3 - 4 / 2 == 5",
        "-object.spec.replicas == -3",
        "-9223372036854775808 < 0",
        "0x10 == 16 && 1.5e1 == 15.0",
        "has(object.spec) && !has(object.status)",
        "'app' in object.metadata.labels",
        "object.metadata.labels['example.com/team'] == \"a\"",
        "2 in [1, 2, 3] && !(4 in [1, 2, 3])",
        "[1, 2, 1].indexOf(1) == 0 && [1, 2, 1].lastIndexOf(1) == 2 && [1].indexOf(2) == -1",
        "object.spec.containers.all(c, c.image.startsWith('x/'))",
        "object.spec.containers.exists(c, has(c.ports) && 443 in c.ports)",
        "object.spec.containers.exists_one(c, c.name == 'a')",
        "object.spec.containers.map(c, c.name) == ['a', 'b']",
        "object.spec.containers.map(c, c.name == 'b', c.image).size() == 1",
        "object.spec.containers.filter(c, c.name != 'a')[0].name == 'b'",
        "object.metadata.labels.all(k, object.metadata.labels[k] != '')",
        "object.metadata.labels.all(k, v, object.metadata.labels[k] == v)",
        "[5, 6].exists(i, v, i == 1 && v == 6) && [5, 5].existsOne(i, v, i + v == 5)",
        "object.spec.containers.transformList(i, c, string(i) + c.name) == ['0a', '1b']",
        "[5, 6].transformList(i, v, i > 0, [7].transformList(j, w, i + v + j + w)) == [[14]]",
        "{'a': 1, 'b': 2}.transformMap(k, v, v > 1, v * 2) == {'b': 4}",
        "['x'].transformMap(i, v, v) == {0: 'x'}",
        "['x', 'y'].transformMapEntry(i, v, {v: i}) == {'x': 0, 'y': 1}",
        "{'a': 1, 'b': [2]} == {'b': [2], 'a': 1}",
        "(object.spec.replicas > 5 ? 'many' : 'few') == 'few'",
        "object.?spec.?paused.orValue(false) == false",
        "object.?spec.replicas.hasValue()",
        "[1, 2][?5].orValue(7) == 7",
        "object.?spec.replicas.optMap(n, n + 1).value() == 4",
        "!object.?status.optFlatMap(s, s.?phase).hasValue()",
        "optional.of(1).or(optional.none()).value() == 1",
        /* An operand that decides the result absorbs errors in the others. */
        "object.nothing == 1 || true",
        "!(variables.a && false)",
        "[0, 1].exists(i, 1 / i == 1)",
        "type(1) == int && type('') != int",
        "int('12') == 12 && string(12) == '12' && double('1.5') == 1.5 && uint(2) == 2u",
        "'hello'.matches('^h.*o$') && matches('abc', 'b')",
        "'A-b'.lowerAscii() == 'a-b' && 'A-b'.upperAscii() == 'A-B'",
        "'a,b,c'.split(',') == ['a', 'b', 'c'] && 'a,b,c'.split(',', 2) == ['a', 'b,c']",
        "['', 'a', 'b'].join('-') == '-a-b' && ['a', 'b'].join() == 'ab'",
        "'aXbX'.replace('X', '') == 'ab' && 'aXbX'.replace('X', 'yy', 1) == 'ayybX'",
        "'h\\u00e9llo'.size() == 5 && 'h\\u00e9llo'.substring(1, 3) == '\\u00e9l'",
        "'abcb'.indexOf('b') == 1 && 'abcb'.lastIndexOf('b') == 3 && 'a'.indexOf('z') == -1",
        "'abc'.charAt(1) == 'b' && ' a '.trim() == 'a' && 'abc'.contains('bc')",
        "[3, 1, 2].max() == 3 && [3, 1, 2].min() == 1 && [1, 2].sum() == 3 && ![2, 1].isSorted()",
        "r'\\d' == '\\\\d' && '''it's''' == \"it's\" // a remark",
        "Object{spec: Object.spec{a__dash__b: 1,}} == {'spec': {'a-b': 1}}",
        "JSONPatch{op: 'add', path: '/' + jsonpatch.escapeKey('a/~b')}.path == '/a~1~0b'",
        "b'abc'.size() == 3 && null == null && [] != {}",
        "string(0.1) == '0.1' && string(2.0) == '2' && string(0.00005) == '5e-05'",
        "string(1000000.0) == '1e+06' && string(-123.25) == '-123.25' && string(0.0) == '0'",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct tt_cel_value value = {.type = TT_CEL_NULL};
        int r = eval(*state, texts[i], &value);
        if (r != TT_OK || value.type != TT_CEL_BOOL || !value.truth) {
            fail_msg("%s: %s", texts[i],
                     r ? tt_err_cause(&((struct fixture *)*state)->err) : "false");
        }
    }
}

static void assert_all_fail(struct fixture *f, const char *const (*cases)[2], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct tt_cel_value value = {.type = TT_CEL_NULL};
        int r = eval(f, cases[i][0], &value);
        if (r == TT_OK || strstr(tt_err_cause(&f->err), cases[i][1]) == NULL) {
            fail_msg("%s: %s", cases[i][0], r ? tt_err_cause(&f->err) : "no error");
        }
    }
}

static void invalid_expressions_are_rejected(void **state)
{
    static const char *const cases[][2] = {
        {"... [] bad expression", "<input>:1:1: Syntax error: unexpected input"},
        {"", "unexpected end"},
        {"1 +", "<input>:1:4: Syntax error: unexpected end"},
        {"1\n2", "<input>:2:1: Syntax error: unexpected input '2'"},
        {"subject == 1", "undeclared reference to 'subject'"},
        {"timestamp('x') == 1", "cannot convert the string to a timestamp"},
        {"[1, 1].transformMapEntry(i, v, {v: i})", "insert failed: key already exists"},
        {"[1].all(i, j == 1)", "undeclared reference to 'j'"},
        {"size(1, 2)", "found no matching overload for 'size'"},
        {"has(object)", "invalid argument to has()"},
        {"'abc", "unterminated string"},
        {"'\\q'", "invalid escape sequence"},
        {"9223372036854775808", "invalid int literal"},
        {"12ab", "invalid number"},
        {"object # b", "token recognition error"},
    };
    assert_all_fail(*state, cases, sizeof cases / sizeof cases[0]);
}

static void evaluation_errors_are_reported(void **state)
{
    static const char *const cases[][2] = {
        {"object.spec.nothing > 1", "no such key: nothing"},
        {"object.spec.replicas > '1'", "no such overload"},
        {"'replicas: ' + object.spec.replicas", "no such overload"},
        {"object.spec.containers[2]", "index out of bounds: 2"},
        {"object.nothing == 1 || false", "no such key: nothing"},
        {"variables.a", "it is broken"},
        {"9223372036854775807 + 1", "integer overflow"},
        {"1 / 0", "division by zero"},
        {"'a' && true", "no such overload"},
        {"optional.none().value()", "dereference"},
        {"(-object.spec.replicas).startsWith('a')", "no such overload"},
    };
    assert_all_fail(*state, cases, sizeof cases / sizeof cases[0]);
}

#define NINE "[1,2,3,4,5,6,7,8,9]"

static void cost_and_recursion_are_limited(void **state)
{
    static const char *const cases[][2] = {
        {NINE ".all(a, " NINE ".all(b, " NINE ".all(c, " NINE ".all(d, a + b + c + d > 0))))",
         "cost limit exceeded"},
        {"[1].map(a, 'xxxxxxxxxxxxxxxx'.replace('x', 'xxxxxxxxxxxxxxxx').replace('x', "
         "'xxxxxxxxxxxxxxxx').replace('x', 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx'))",
         "cost limit exceeded"},
    };
    struct fixture *f = *state;
    char deep[1024];
    struct tt_cel_value value;
    assert_all_fail(f, cases, sizeof cases / sizeof cases[0]);
    memset(deep, '(', sizeof deep - 1);
    deep[sizeof deep - 1] = '\0';
    assert_int_equal(eval(f, deep, &value), TT_EINVALID);
    assert_non_null(strstr(tt_err_cause(&f->err), "recursion limit"));
}

/* Each expression reads the long string 50 times, and so must exhaust the budget. */
static void long_arguments_are_charged(void **state)
{
    static const char *const calls[] = {"int(object) != 0", "uint(object) != 0u",
                                        "timestamp(0).getHours(object + ':0') != 0",
                                        "[object, object, 1].sort() == []"};
    static char zeros[8000];
    struct fixture own = *(struct fixture *)*state, *f = &own;
    struct tt_cel_value value;
    assert_int_equal(eval(f, "object.spec.containers[?1000000].hasValue()", &value), TT_OK);
    memset(zeros, '0', sizeof zeros);
    TT_AUTO(tt_arena) arena = f->arena = tt_arena_new(64 << 10, MEMORY);
    f->values[0] = tt_cel_text(tt_str(zeros, sizeof zeros));
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        const char *text = tt_arena_printf(f->arena, "lists.range(50).exists(i, %s)", calls[i]);
        assert_int_equal(eval(f, text, &value), TT_ETOOLARGE);
        assert_int_equal(f->work, 0);
    }
}

static void result_type_is_inferred(void **state)
{
    static const struct {
        const char *text;
        enum tt_cel_type type;
        bool may_be;
    } cases[] = {{"1", TT_CEL_BOOL, false},
                 {"object.a == 1", TT_CEL_BOOL, true},
                 {"object.a", TT_CEL_BOOL, true},
                 {"size('')", TT_CEL_BOOL, false},
                 {"'a' in object", TT_CEL_STRING, false},
                 {"'a' + 'b'", TT_CEL_STRING, true}};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_cel *cel = NULL;
        assert_int_equal(tt_cel_compile(f->arena, tt_str_c(cases[i].text), &given, &cel, NULL),
                         TT_OK);
        assert_int_equal(tt_cel_may_be(cel, cases[i].type), cases[i].may_be);
    }
}

static void unknown_functions_are_rejected(void **state)
{
    static const char *const cases[][2] = {
        {"{'a': 1}.all(k, k, true)", "duplicate variable name"},
        {"{'a': 1}.transformList(k, 1) == [1]", "simple name"},
        {"merge({}, {}) == {}", "undeclared reference to 'merge'"},
        {"optional.ofNothing('')", "undeclared reference to 'optional.ofNothing'"},
        {"'abca'.indexOf('a', 1, 2) == 3", "no matching overload for 'indexOf'"},
        {"Pod{a: 1}", "undeclared reference to 'Pod'"},
    };
    assert_all_fail(*state, cases, sizeof cases / sizeof cases[0]);
}

static bool write_path(void *ctx, const struct tt_str *names_of_path, size_t count)
{
    struct tt_buf *buf = ctx;
    for (size_t i = 0; i < count; i++) {
        tt_buf_char(buf, '.');
        tt_buf_str(buf, names_of_path[i]);
    }
    tt_buf_char(buf, ' ');
    return true;
}

static void referenced_fields_are_listed(void **state)
{
    struct fixture *f = *state;
    struct tt_cel *cel = NULL;
    TT_AUTO_BUF struct tt_buf paths;
    tt_buf_init(&paths, 1024);
    assert_int_equal(
        tt_cel_compile(f->arena,
                       TT_STR("has(object.a.b) && object.?c.x__dash__y.orValue(1) == 1 "
                              "&& variables.d && object.e.all(object, object.f)"),
                       &given, &cel, NULL),
        TT_OK);
    assert_true(tt_cel_each_path(cel, 0, write_path, &paths));
    assert_string_equal(paths.ptr, ".a.b .c.x-y .e ");
}

/* A Stack's expression can fill its arena to any level before the call. */
static void format_survives_an_exhausted_arena(void **state)
{
    struct fixture *f = *state;
    struct tt_cel *cel = NULL;
    const struct tt_str text = TT_STR("'%s %s'.format([[1, 2u, {3: duration('4s')}], 5])");
    assert_int_equal(tt_cel_compile(f->arena, text, &given, &cel, NULL), TT_OK);
    int r = TT_ETOOLARGE;
    for (size_t room = 0; r == TT_ETOOLARGE && room < 64 << 10; room += 16) {
        TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, room);
        const struct tt_cel_run run = {arena, f->values, &f->work};
        struct tt_cel_value value;
        f->work = WORK;
        r = tt_cel_eval(cel, &run, &value, &f->err);
    }
    assert_int_equal(r, TT_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(expressions_evaluate_to_true),
        cmocka_unit_test(invalid_expressions_are_rejected),
        cmocka_unit_test(evaluation_errors_are_reported),
        cmocka_unit_test(cost_and_recursion_are_limited),
        cmocka_unit_test(unknown_functions_are_rejected),
        cmocka_unit_test(referenced_fields_are_listed),
        cmocka_unit_test(result_type_is_inferred),
        cmocka_unit_test(long_arguments_are_charged),
        cmocka_unit_test(format_survives_an_exhausted_arena),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
