/* Tests building JSON values from templates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/json/build.h"

static void assert_text(yyjson_mut_val *value, const char *expected)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    assert_non_null(value);
    tt_json_mut_write(&text, value);
    assert_string_equal(text.ptr, expected);
}

static void placeholders_are_filled_by_type_and_in_order(void **state)
{
    (void)state;
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_doc *parsed = NULL;
    assert_int_equal(tt_json_read(arena, TT_STR("{\"app\":\"web\"}"), &parsed, NULL), 0);
    yyjson_mut_val *owner = TT_JSON_BUILD(doc, "{uid: %, controller: true}", TT_IN("u"));
    assert_text(TT_JSON_BUILD(doc, "{metadata: {name: %, labels: %, owners: [%, %]}, replicas: %}",
                              TT_IN(TT_STR("a\"b")), TT_IN(yyjson_doc_get_root(parsed)),
                              TT_IN(owner), TT_IN("x"), TT_IN(INT64_C(-3))),
                "{\"metadata\":{\"name\":\"a\\\"b\",\"labels\":{\"app\":\"web\"},\"owners\":["
                "{\"uid\":\"u\",\"controller\":true},\"x\"]},\"replicas\":-3}");
}

static void empty_optional_values_are_omitted(void **state)
{
    (void)state;
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_val *none = NULL;
    assert_text(TT_JSON_BUILD(doc, "{a: %?, b: %?, c: %?, d: %?, e: %, f: %, g.h/i: %?}", TT_IN(""),
                              TT_IN(0), TT_IN((bool)false), TT_IN(none), TT_IN(""), TT_IN(0),
                              TT_IN(7)),
                "{\"e\":\"\",\"f\":0,\"g.h/i\":7}");
}

static void full_arena_yields_null_at_any_depth(void **state)
{
    (void)state;
    TT_AUTO(tt_arena) arena = tt_arena_new(1024, 2048);
    TT_AUTO_BUF struct tt_buf large;
    tt_buf_init(&large, 1 << 20);
    for (int i = 0; i < 4096; i++) {
        tt_buf_char(&large, 'x');
    }
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *inner = TT_JSON_BUILD(doc, "{text: %}", TT_IN(tt_buf_view(&large)));
    assert_null(inner);
    assert_null(TT_JSON_BUILD(doc, "{list: [%]}", TT_IN(inner)));
    assert_null(TT_JSON_BUILD(NULL, "{a: %}", TT_IN(1)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(placeholders_are_filled_by_type_and_in_order),
        cmocka_unit_test(empty_optional_values_are_omitted),
        cmocka_unit_test(full_arena_yields_null_at_any_depth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
