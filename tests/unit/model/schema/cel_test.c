/* Tests Kubernetes' CEL libraries, the type checker and the cost estimates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cel/authorizer.h"
#include "model/schema/cel.h"

#define SCHEMA                                                                                     \
    "{\"type\":\"object\",\"properties\":{\"n\":{\"type\":\"integer\"},"                           \
    "\"ratio\":{\"type\":\"number\"},\"name\":{\"type\":\"string\",\"maxLength\":100},"            \
    "\"wait\":{\"type\":\"string\",\"format\":\"duration\"},"                                      \
    "\"day\":{\"type\":\"string\",\"format\":\"date\"},"                                           \
    "\"key\":{\"type\":\"string\",\"format\":\"byte\"},"                                           \
    "\"few\":{\"type\":\"array\",\"maxItems\":10,\"items\":{\"type\":\"integer\"}},"               \
    "\"many\":{\"type\":\"array\",\"items\":{\"type\":\"string\"}}}}"
#define SELF "{\"n\":1,\"ratio\":2,\"wait\":\"90s\",\"day\":\"2024-02-29\",\"key\":\"YQ==\"}"

struct outcome {
    int code;
    bool is_true;
    uint64_t estimate;
    struct tt_err err;
};

/* Allows the user to get the Pod a/web and the path /livez, and the account a/robot everything. */
static bool is_allowed(const struct tt_cel_access *access)
{
    const struct tt_str *is = access->attributes;
    if (access->has_account) {
        return tt_str_eq_c(is[TT_CEL_ACCESS_ACCOUNT], "robot");
    }
    return tt_str_eq_c(is[TT_CEL_ACCESS_VERB], "get") &&
           (tt_str_eq_c(is[TT_CEL_ACCESS_PATH], "/livez") ||
            (tt_str_eq_c(is[TT_CEL_ACCESS_RESOURCE], "pods") &&
             tt_str_eq_c(is[TT_CEL_ACCESS_NAME], "web")));
}

static yyjson_mut_val *parse(struct tt_arena *arena, const char *text)
{
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(
        tt_json_parse(arena, tt_str_c(text), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), TT_OK);
    return yyjson_mut_doc_get_root(doc);
}

static struct outcome run(const char *text)
{
    static const struct tt_str names[] = {{"self", 4}, {"authorizer", 10}};
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    const struct tt_cel_access access = {
        .attributes =
            {[TT_CEL_ACCESS_RESOURCE] = TT_STR("pods"), [TT_CEL_ACCESS_NAME] = TT_STR("web")},
        .is_allowed = is_allowed};
    const struct tt_cel_decl *types[] = {tt_schema_cel_type(arena, parse(arena, SCHEMA), false),
                                         NULL};
    const struct tt_cel_value values[] = {tt_cel_json(parse(arena, SELF)),
                                          {.type = TT_CEL_AUTHORIZER, .access = &access}};
    uint64_t budget = 100000;
    struct tt_cel_checked checked = {.cost = 0};
    struct tt_cel_value value = {.type = TT_CEL_NULL};
    struct tt_cel *cel = NULL;
    struct outcome out = {.code = TT_OK};
    int r = tt_schema_cel_compile(arena, tt_str_c(text), &(struct tt_cel_names){names, 2}, &cel,
                                  &out.err);
    r = r ? r : tt_cel_check(arena, cel, types, &checked, &out.err);
    out.code =
        r ? r : tt_cel_eval(cel, &(struct tt_cel_run){arena, values, &budget}, &value, &out.err);
    out.is_true = out.code == TT_OK && value.type == TT_CEL_BOOL && value.truth;
    out.estimate = checked.cost;
    return out;
}

static void assert_all_true(const char *const *texts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct outcome out = run(texts[i]);
        if (!out.is_true) {
            fail_msg("%s: %s", texts[i], out.code ? tt_err_cause(&out.err) : "false");
        }
    }
}

static void kubernetes_libraries_work(void **state)
{
    static const char *const texts[] = {
        "quantity('1Gi').isGreaterThan(quantity('1G')) && quantity('500m') == quantity('0.5')",
        "quantity('50k').add(20).sub(quantity('100k')).asInteger() == -49980",
        "!quantity('1m').isInteger() && quantity('1m').asApproximateFloat() == 0.001",
        "quantity('-1').sign() == -1 && !isQuantity('1Kb') && "
        "quantity('1').compareTo(quantity('2')) == -1",
        "url('HTTPS://u:p@[::1]:80/a b?k=1&k=2+3&e#f').getHost() == '[::1]:80'",
        "url('https://[::1]:80/').getHostname() == '::1' && url('https://a/').getPort() == ''",
        "url('https://good.example@evil.example/').getHostname() == 'evil.example'",
        "url('HTTPS://a/b c/%41').getEscapedPath() == '/b%20c/%41' && url('HTTP://a').getScheme() "
        "== 'http'",
        "url('/p?k=1&e&k=2+%33').getQuery() == {'k': ['1', '2 3'], 'e': ['']}",
        "isURL('/a') && !isURL('a/b') && !isURL('https://a:b:c/') && !isURL('') && "
        "!isURL('http://a b')",
        "cidr('10.0.0.0/9').containsIP('10.127.0.1') && "
        "!cidr('10.0.0.0/9').containsIP(ip('10.128.0.1'))",
        "string(cidr('10.1.2.3/12').masked()) == '10.0.0.0/12' && "
        "!cidr('::/0').containsCIDR('10.0.0.0/8')",
        "!isIP('010.0.0.1') && !isIP('::ffff:1.2.3.4') && !isCIDR('10.0.0.0/33') && "
        "!ip.isCanonical('::0:1')",
        "ip('fe80::1').isLinkLocalUnicast() && ip('8.8.8.8').isGlobalUnicast() && "
        "ip('::1').family() == 6",
        "semver('1.0.0-rc.2').isLessThan(semver('1.0.0-rc.10')) && semver('1.0.0+a') == "
        "semver('1.0.0')",
        "semver('1.0.0').isGreaterThan(semver('1.0.0-a')) && "
        "semver('1.0.0-a').compareTo(semver('1.0.0-a.1')) == -1",
        "!isSemver('v1.2') && semver('v01.2', true).minor() == 2 && !isSemver('1.0.0-01') && "
        "!isSemver('')",
        "!format.dns1123Label().validate('a-b').hasValue() && "
        "format.dns1123Label().validate('a-').hasValue()",
        "!format.named('dns1123LabelPrefix').value().validate('a-').hasValue() && "
        "!format.named('x').hasValue()",
        "format.uuid().validate('x').value().size() == 1 && "
        "!format.datetime().validate('2024-01-01T00:00:00Z').hasValue()",
        "'abc 123 45'.find('[0-9]+') == '123' && 'abc'.find('x') == '' && 'aaa'.find('a+?') == 'a'",
        "'abc'.find('a|ab') == 'a' && '1 22 3'.findAll('\\\\d+', 2) == ['1', '22']",
        "'baac'.findAll('a*') == ['', 'aa', ''] && 'aa'.findAll('^a') == ['a']",
        "authorizer.requestResource.check('get').allowed() && "
        "!authorizer.requestResource.check('delete').allowed()",
        "!authorizer.group('').resource('pods').check('get').allowed()",
        "authorizer.group('').resource('pods').namespace('a').name('web').check('get').allowed()",
        "authorizer.path('/livez').check('get').allowed() && "
        "!authorizer.path('/x').check('get').errored()",
        "authorizer.serviceAccount('a', 'robot').path('/x').check('put').allowed()",
        "!authorizer.serviceAccount('', '').path('/livez').check('get').allowed()",
    };
    (void)state;
    assert_all_true(texts, sizeof texts / sizeof texts[0]);
}

static void language_extensions_work(void **state)
{
    static const char *const texts[] = {
        "timestamp('2024-02-28T23:00:00-01:00') + duration('1.5s') == "
        "timestamp('2024-02-29T00:00:01.5Z')",
        "string(timestamp(0) - duration('1ns')) == '1969-12-31T23:59:59.999999999Z'",
        "timestamp(0).getHours('-02:30') == 21 && string(duration('-90m')) == '-5400s'",
        "sets.contains([1, 2], [2]) && !sets.equivalent([1, 2], [2]) && sets.intersects([1], [1, "
        "2])",
        "[3, 1, 3].distinct().sort().reverse() == [3, 1] && [[1], [2]].flatten().slice(1, 2) == "
        "[2]",
        "['bb', 'a'].sortBy(s, s.size()) == ['a', 'bb'] && lists.range(3).last().value() == 2",
        "![].first().hasValue() && [duration('1s'), duration('2s')].sum() == duration('3s')",
        "[?self.?name, ?self.?n] == [1] && {?'a': self.?name, 'b': 'c'} == {'b': 'c'}",
        "self.?n.orValue(1 / 0) == 1 && !dyn(null).?a.hasValue() && cel.bind(a, 2, a * a) == 4",
        "'%s=%.1f %x'.format([{'b': [1], 'a': null}, 0.25, 255]) == '{a: null, b: [1]}=0.2 ff'",
        "'ab'.split('') == ['a', 'b'] && 'a,'.split(',') == ['a', ''] && 'ab'.replace('', '-') == "
        "'-a-b-'",
        "'abab'.indexOf('a', 1) == 2 && 'abab'.lastIndexOf('a', 1) == 0 && strings.quote('\\n') == "
        "'\"\\\\n\"'",
        /* Values have the types that their schema declares. */
        "self.wait > duration('1m') && self.?wait.value().getSeconds() == 90 && self.ratio / 4.0 "
        "== 0.5",
        "self.day.getDayOfWeek() == 4 && self.key == b'a'",
    };
    (void)state;
    assert_all_true(texts, sizeof texts / sizeof texts[0]);
}

static void errors_are_reported(void **state)
{
    static const char *const cases[][2] = {
        {"self.nmae == 'a'", "<input>:1:5: undefined field 'nmae'"},
        {"self.n == 'a'", "found no matching overload for '_==_' applied to '(int, string)'"},
        {"self.few.all(i, i.startsWith('a'))", "'startsWith' applied to 'int.(string)'"},
        {"self.many.map(s, s.size())[0] + 'a'", "applied to '(int, string)'"},
        {"self.n.a", "type 'int' does not support field selection"},
        {"self.name.all(c, true)", "cannot be range of a comprehension"},
        {"self.few.exists(i, i)", "expected type 'bool' but found 'int'"},
        {"self.?n.orValue('a')", "applied to 'optional_type(int).(string)'"},
        {"quantity('x')", "cannot convert the string to a quantity"},
        {"quantity('1m').asInteger()", "cannot convert value to integer"},
        {"timestamp('9999-12-31T23:59:59Z') + duration('1s')", "timestamp overflow"},
        {"timestamp(0).getHours('../../etc/passwd')", "unknown time zone"},
        {"[1].slice(0, 2)", "cannot slice"},
        {"lists.range(9223372036854775807)", "cost limit exceeded"},
        {"lists.range(100).all(i, !authorizer.path('/').check('get').allowed())",
         "cost limit exceeded"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct outcome out = run(cases[i][0]);
        if (out.code == TT_OK || strstr(tt_err_cause(&out.err), cases[i][1]) == NULL) {
            fail_msg("%s: %s", cases[i][0], out.code ? tt_err_cause(&out.err) : "no error");
        }
    }
}

static void estimates_follow_declared_limits(void **state)
{
    (void)state;
    assert_in_range(run("self.few.all(i, i > 0)").estimate, 20, 100);
    assert_in_range(run("self.name.matches('^[a-z]+$')").estimate, 40, 100);
    assert_in_range(run("self.many.all(s, s == 'a')").estimate, 1000000, 10000000);
    assert_true(run("self.many.all(s, s.contains('a'))").estimate > 10000000000);
    assert_true(run("self.many.all(a, self.many.all(b, self.many.all(c, self.many.all(d, true))))")
                    .estimate == UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(kubernetes_libraries_work),
        cmocka_unit_test(language_extensions_work),
        cmocka_unit_test(errors_are_reported),
        cmocka_unit_test(estimates_follow_declared_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
