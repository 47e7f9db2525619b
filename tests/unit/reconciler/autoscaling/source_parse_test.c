/* Tests that a response without data fails a collection instead of yielding zero. */
#include "reconciler/autoscaling/source_parse.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void empty_response_is_not_zero(void **state)
{
    static const char *const bodies[] = {"",
                                         "\n",
                                         "{}",
                                         "null",
                                         "404 page not found",
                                         "<html></html>",
                                         "{\"data\":{\"resultType\":\"vector\",\"result\":[]}}"};
    TT_AUTO(tt_arena) arena = tt_arena_new(256, 1 << 20);
    struct series_list list = {.arena = arena, .name = TT_STR("jobs")};
    (void)state;
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        struct tt_str body = tt_str_c(bodies[i]);
        assert_int_not_equal(series_parse_text(&list, body, list.name, TT_STR(""), NULL), TT_OK);
        assert_int_not_equal(series_parse_query(&list, body, NULL), TT_OK);
        assert_int_not_equal(series_parse_json(&list, body, "jobs", NULL), TT_OK);
    }
    assert_int_equal(list.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(empty_response_is_not_zero)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
