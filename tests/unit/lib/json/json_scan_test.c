/* Compares the scanner with the parser. */
#include "lib/json/scan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static size_t count_values(struct tt_str text)
{
    size_t count = 1;
    for (const char *bracket = "[{"; *bracket != '\0'; bracket++) {
        for (struct tt_json_scan scan = tt_json_scan_of(text, *bracket);
             tt_json_scan_next(&scan);) {
            count += count_values(scan.value) + scan.is_object;
        }
    }
    return count;
}

static void assert_agreement(struct tt_str text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, text, &doc, NULL) != tt_json_scan_validate(text, NULL) ||
        (doc != NULL && yyjson_doc_get_val_count(doc) != count_values(text))) {
        fail_msg("the results differ for %.*s", TT_STR_ARG(text));
    }
}

static void mutated_and_truncated_texts_agree(void **state)
{
    char text[] =
        " {\"a\" : [0, -10.25e+10 ,1E2,true,false,null,[ ],{ },\"]\\\\\"],\n\"\":{\"b\":"
        "\"}\\\"\\n\\u0001\\uD83d\\ude00\xc3\xa9\xed\x9f\xbf\xf0\x9f\x98\x80\"},\"c\":1 } ";
    (void)state;
    assert_int_equal(tt_json_scan_validate(tt_str_c(text), NULL), TT_OK);
    for (size_t i = 0; i < sizeof text - 1; i++) {
        for (size_t k = 0; k <= UINT8_MAX; k++) { /* ends with the original byte */
            text[i] = (char)(text[i] + 1);
            assert_agreement(tt_str(text, sizeof text - 1));
        }
        for (size_t end = i; end < sizeof text; end++) {
            assert_agreement(tt_str(text + i, end - i));
        }
    }
}

static void depth_limits_agree(void **state)
{
    char text[2 * (TT_JSON_DEPTH_MAX + 1)];
    (void)state;
    memset(text, ']', sizeof text);
    memset(text, '[', sizeof text / 2);
    assert_agreement(tt_str(text, sizeof text));
    assert_agreement(tt_str(text + 1, sizeof text - 2));
}

static void assert_nesting_agrees(int indent, const char *key, int depth)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    tt_buf_printf(&text, "%*s", indent, "");
    for (int level = 0; level < depth; level++) {
        tt_buf_printf(&text, level % 2 == 0 ? "{\"%s\":" : "[\"%s\",", key);
    }
    tt_buf_char(&text, '0');
    for (int level = depth - 1; level >= 0; level--) {
        tt_buf_char(&text, level % 2 == 0 ? '}' : ']');
    }
    assert_int_equal(tt_json_scan_validate(tt_buf_view(&text), NULL) == TT_OK,
                     depth <= TT_JSON_DEPTH_MAX);
    assert_agreement(tt_buf_view(&text));
}

/* The parser checks the depth in blocks of 64 bytes. */
static void strings_do_not_change_the_depth_at_any_offset(void **state)
{
    const char *const keys[] = {"", "[{", "]}", "\\\"]", "\\\"[", "\\\\", "\\\\\\\"}", "\xdb\x9b"};
    (void)state;
    for (int indent = 0; indent < 64; indent++) {
        for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
            assert_nesting_agrees(indent, keys[i], TT_JSON_DEPTH_MAX);
            assert_nesting_agrees(indent, keys[i], TT_JSON_DEPTH_MAX + 1);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mutated_and_truncated_texts_agree), cmocka_unit_test(depth_limits_agree),
        cmocka_unit_test(strings_do_not_change_the_depth_at_any_offset)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
