/* Tests user-supplied regular expressions: matching, rejected syntax and bounded run time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/regex/regex.h"

enum { WORK = 1 << 20 };

static int compile(struct tt_arena *arena, const char *text, struct tt_regex **ret)
{
    return tt_regex_new(arena, tt_str_c(text), ret, NULL);
}

static void matching_follows_re2(void **state)
{
    static const struct {
        const char *pattern, *text;
        bool matches;
    } cases[] = {
        {"", "", true},
        {"b", "abc", true},
        {"^b", "abc", false},
        {"^a.*c$", "abc", true},
        {"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$", "a-b.c9", true},
        {"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$", "a-.c", false},
        {"^(\\d+|\\d*\\.\\d+)(ms|s|m)$", "1.5s", true},
        {"^(\\d+|\\d*\\.\\d+)(ms|s|m)$", "1.5h", false},
        {"^a{2,3}$", "a", false},
        {"^a{2,3}$", "aaa", true},
        {"^a{2,3}$", "aaaa", false},
        {"^a{2,}$", "aaaaaaa", true},
        {"^a{,3}$", "a{,3}", true},
        {"^[^a-c]+$", "xyz", true},
        {"^[^a-c]+$", "xbz", false},
        {"^[]a]+$", "a]", true},
        {"^[[:alpha:]_]+$", "ab_C", true},
        {"^[\\w-]+$", "ab-9", true},
        {"\\bcat\\b", "a cat.", true},
        {"\\bcat\\b", "concat", false},
        {"(?i)^CaT$", "cAt", true},
        {"^(?:a|(?P<name>b))+$", "abba", true},
        {"^.$", "\xc3\xa4", true},
        {"^[\xc3\xa4\xc3\xb6]$", "\xc3\xb6", true},
        {"^\\x41\\x{42}$", "AB", true},
        {"^.$", "\n", false},
        {"(?s)^.$", "\n", true},
        {"(?m)^b$", "a\nb", true},
        {"^(a*)*$", "aaab", false},
        {"^(|a)+$", "aa", true},
        {"^a+?b*?$", "aab", true},
        {"^\\S+\\.\\S$", "a.b", true},
        {"a|b|c", "xxc", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
        struct tt_regex *pattern = NULL;
        uint64_t work = WORK;
        assert_int_equal(compile(arena, cases[i].pattern, &pattern), TT_OK);
        if (tt_regex_matches(pattern, tt_str_c(cases[i].text), &work) != cases[i].matches) {
            fail_msg("wrong result for pattern %s on \"%s\"", cases[i].pattern, cases[i].text);
        }
        assert_true(work > 0);
    }
}

static void unsupported_syntax_is_rejected(void **state)
{
    static const char *const cases[] = {
        "(",
        ")",
        "a)",
        "[a",
        "[b-a]",
        "*",
        "a**",
        "a{3,2}",
        "a{1001}",
        "\\",
        "\\pL",
        "(?=a)",
        "(?<!a)b",
        "\\1",
        "[[:nope:]]",
        "\\Qa\\E",
        "(?<name",
        "((((((((((a{99}){99}){99}){99}))))))",
        "((){1000}){1000}(((){1000}){1000}){1000}",
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
        struct tt_regex *pattern = NULL;
        if (compile(arena, cases[i], &pattern) == TT_OK) {
            fail_msg("invalid pattern %s was accepted", cases[i]);
        }
    }
}

/* These patterns take exponential or polynomial time in backtracking engines. Work is counted, not
 * timed, so the result is the same on every machine. */
static void hostile_patterns_take_little_work(void **state)
{
    static const char *const cases[] = {"^(a+)+$", "^(a|a)*$", "^(a|aa)+$", "(.*)(.*)(.*)(.*)b$",
                                        "^([a-zA-Z0-9])(([\\-.]|[_]+)?([a-zA-Z0-9]+))*$"};
    char text[10001];
    (void)state;
    memset(text, 'a', sizeof text - 2);
    text[sizeof text - 2] = '!';
    text[sizeof text - 1] = '\0';
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
        struct tt_regex *pattern = NULL;
        uint64_t work = WORK;
        assert_int_equal(compile(arena, cases[i], &pattern), TT_OK);
        assert_false(tt_regex_matches(pattern, tt_str_c(text), &work));
        assert_true(work > WORK / 2);
    }
}

static void exhausted_budget_ends_the_match(void **state)
{
    (void)state;
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 8 << 20);
    struct tt_regex *pattern = NULL;
    uint64_t work = 1000;
    assert_int_equal(compile(arena, "(a?){900}b", &pattern), TT_OK);
    assert_false(tt_regex_matches(pattern, TT_STR("aaaaaaaaaaaaaaaaaaaab"), &work));
    assert_int_equal(work, 0);
}

static void check_agrees_with_compiling(void **state)
{
    static const struct {
        const char *pattern;
        int code;
    } cases[] = {
        {"^(a|b+?)*c{2,}d{3,50}$", TT_OK},
        {"(?:a{1000}){16}a{383}", TT_OK},
        {"(?:a{1000}){16}a{384}", TT_ETOOLARGE},
        {"((){1000}){250}", TT_OK},
        {"((){1000}){270}", TT_ETOOLARGE},
        {"((((a{1000}){1000}){1000}){1000}){0}", TT_OK},
        {"((((a{512}){512}){512}){512}){512}", TT_ETOOLARGE},
        {"(a", TT_EINVALID},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
        struct tt_regex *pattern = NULL;
        uint64_t cost;
        assert_int_equal(tt_regex_check(tt_str_c(cases[i].pattern), false, &cost, NULL),
                         cases[i].code);
        assert_int_equal(compile(arena, cases[i].pattern, &pattern), cases[i].code);
        assert_true(pattern == NULL || tt_regex_cost(pattern) == cost);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(matching_follows_re2),
        cmocka_unit_test(unsupported_syntax_is_rejected),
        cmocka_unit_test(hostile_patterns_take_little_work),
        cmocka_unit_test(exhausted_budget_ends_the_match),
        cmocka_unit_test(check_agrees_with_compiling),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
