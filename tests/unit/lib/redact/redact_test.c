/* Tests the redaction of JSON responses. */
#include "lib/redact/redact.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void only_whole_values_are_replaced(void **state)
{
    static const char *const cases[][3] = {
        {"abc/defgh", "[\"<abc\\/defgh>\",\"abc%2Fdefgh\",\"abc/defg\"]",
         "[\"<(sensitive value)>\",\"(sensitive value)\",\"abc/defg\"]"},
        {"abcdefgh", "{\"abcdefgh\":{\"a\":\"abcdefghabcdefgh\"}}",
         "{\"(sensitive value)\":{\"a\":\"(sensitive value)\"}}"},
        {"user", "{\"user\":[\"a user\",\"users\"]}",
         "{\"user\":[\"a (sensitive value)\",\"users\"]}"},
        {"123456", "[123456,1234567]", "[\"(sensitive value)\",1234567]"},
        {"true", "[true,null,\"\"]", "[true,null,\"\"]"},
        {"x", "[\"x\",\"x y\"]", "[\"(sensitive value)\",\"x y\"]"},
        {"", "\"\"", "\"\""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 1 << 20);
        TT_AUTO_BUF struct tt_buf text;
        yyjson_mut_doc *doc = tt_json_new(arena);
        yyjson_mut_val *values = yyjson_mut_arr(doc);
        yyjson_doc *response = NULL;
        tt_buf_init(&text, 1 << 10);
        assert_true(tt_redact_add(doc, values, tt_str_c(cases[i][0])));
        assert_int_equal(tt_json_read(arena, tt_str_c(cases[i][1]), &response, NULL), TT_OK);
        tt_redact_json(arena, values, yyjson_doc_get_root(response));
        tt_json_write(&text, yyjson_doc_get_root(response));
        assert_true(tt_str_eq_c(tt_buf_view(&text), cases[i][2]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_whole_values_are_replaced)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
