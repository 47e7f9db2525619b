/* Tests parsing of the query string of a streaming session. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/server/session_query.h"

static int parse(void **state, enum rt_session_kind kind, const char *text,
                 struct session_query *ret)
{
    *ret = (struct session_query){.session = {.kind = kind}};
    tt_arena_reset(*state);
    return session_query_parse(tt_str_c(text), *state, ret, NULL);
}

static void arguments_keep_order_and_are_decoded(void **state)
{
    struct session_query query;
    assert_int_equal(parse(state, RT_SESSION_EXEC,
                           "%63ommand=sh&command=-c&container=x&command=a%26b+c%3D1&stdout=%31",
                           &query),
                     TT_OK);
    assert_int_equal(query.command_count, 3);
    assert_string_equal(query.command[0], "sh");
    assert_string_equal(query.command[1], "-c");
    assert_string_equal(query.command[2], "a&b c=1");
    assert_true(query.session.has_stdout && !query.session.has_stdin);
}

static void tty_disables_stderr(void **state)
{
    struct session_query query;
    assert_int_equal(parse(state, RT_SESSION_ATTACH, "stdin=1&stdout=1&stderr=1&tty=True", &query),
                     TT_OK);
    assert_true(query.session.has_tty && query.session.has_stdout && !query.session.has_stderr);
}

static void invalid_queries_are_rejected(void **state)
{
    struct session_query query;
    assert_int_equal(parse(state, RT_SESSION_EXEC, "stdout=true", &query), TT_EBADREQUEST);
    assert_int_equal(parse(state, RT_SESSION_EXEC, "command=id", &query), TT_EBADREQUEST);
    assert_int_equal(parse(state, RT_SESSION_EXEC, "command=%00&stdout=1", &query), TT_EBADREQUEST);
    assert_int_equal(parse(state, RT_SESSION_ATTACH, "", &query), TT_EBADREQUEST);
    assert_int_equal(parse(state, RT_SESSION_PORTS, "", &query), TT_OK);
}

static int setup(void **state)
{
    *state = tt_arena_new(1024, 64 << 10);
    return 0;
}

static int teardown(void **state)
{
    tt_arena_free(*state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(arguments_keep_order_and_are_decoded),
        cmocka_unit_test(tty_disables_stderr),
        cmocka_unit_test(invalid_queries_are_rejected),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
