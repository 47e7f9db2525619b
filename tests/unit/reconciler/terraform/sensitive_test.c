/* Tests the redaction of messages and the paths of arguments that come from Secrets. */
#include "reconciler/terraform/sensitive.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void messages_are_redacted(void **state)
{
    static const char *const cases[][3] = {
        {"hunter2", "got \"hunter2\", not hunter23", "got \"(sensitive value)\", not hunter23"},
        {"a", "bad value a", "bad value (sensitive value)"},
        {"0123456789abcdef", "truncated: 0123456789a", "truncated: (sensitive value)"},
        {"p@ss w\n", "db://u:p%40ss%20w@host", "db://u:(sensitive value)@host"},
        {"a\"b\\c", "got a\\\"b\\\\c.", "got (sensitive value)."},
        {"hunter2", "Basic aHVudGVyMg==", "Basic (sensitive value)"},
        {"12345678\xc3\xa4", "12345678\xc3\xb6!", "(sensitive value)!"},
        {"", "nothing to hide", "nothing to hide"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 1 << 20);
        TT_AUTO_BUF struct tt_buf text;
        struct tf_secrets secrets = {.doc = tt_json_new(arena)};
        tt_buf_init(&text, 1 << 10);
        tf_secrets_add(&secrets, TF_FROM_ARGUMENT, tt_str_c(cases[i][0]));
        tf_secrets_redact(&secrets, tt_str_c(cases[i][1]), &text);
        assert_string_equal(text.ptr, cases[i][2]);
    }
}

static void redaction_does_not_confirm_single_bytes(void **state)
{
    static const char secret[] = "key-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOP";
    static const char *const cases[][2] = {
        {"id key-0123", "id key-0123"},
        {"id 0123456789abcdef", "id 0123456789abcdef"},
        {"id key-0123456789abc", "id (sensitive value)"},
        {"id key-0123456789ab?", "id (sensitive value)"},
        {"0123456789abcdefghijklmnopqrstuvwxyz", "(sensitive value)"},
        {"<key-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOP>", "<(sensitive value)>"},
    };
    (void)state;
    for (size_t i = 0; i < 2 * (sizeof cases / sizeof cases[0]); i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 1 << 20);
        TT_AUTO_BUF struct tt_buf text;
        struct tf_secrets secrets = {.doc = tt_json_new(arena), .has_user_input = true};
        const char *list = tt_arena_printf(arena, "[\"%s\"]", secret);
        yyjson_doc *retained = NULL;
        tt_buf_init(&text, 1 << 10);
        assert_int_equal(tt_json_read(arena, tt_str_c(list), &retained, NULL), TT_OK);
        if (i % 2 == 0) {
            tf_secrets_add(&secrets, TF_FROM_PROVIDER, tt_str_c(secret));
        } else {
            tf_secrets_restore(&secrets, yyjson_doc_get_root(retained));
        }
        tf_secrets_redact(&secrets, tt_str_c(cases[i / 2][0]), &text);
        assert_string_equal(text.ptr, cases[i / 2][1]);
    }
}

/* Every position of the text is a candidate, although the text is far below the limit in bytes. */
static void repetitive_values_exhaust_the_search(void **state)
{
    static char text[64 << 10];
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 4 << 20);
    TT_AUTO_BUF struct tt_buf message;
    struct tf_secrets secrets = {.doc = tt_json_new(arena)};
    (void)state;
    tt_buf_init(&message, 2 * sizeof text);
    memset(text, 'a', sizeof text);
    for (int i = 0; i < 300; i++) {
        tf_secrets_add(&secrets, TF_FROM_ARGUMENT, TT_STR("aaaa"));
    }
    tf_secrets_redact(&secrets, tt_str(text, sizeof text), &message);
    assert_string_equal(message.ptr, "the resource has too many sensitive values");
    assert_non_null(tf_secrets_retained(&secrets, yyjson_mut_strn(secrets.doc, text, sizeof text)));
    assert_true(secrets.is_full);
}

static void paths_select_arguments(void **state)
{
    static const char *const cases[][3] = {
        {"{}", "a[0].b", "{\"a\":[{\"b\":\"S\"}]}"},
        {"{\"a\":[{},{\"b\":1}]}", "a.1.b", "{\"a\":[{},{\"b\":\"S\"}]}"},
        {"{\"a\":[{}]}", "a.b", "{\"a\":[{\"b\":\"S\"}]}"},
        {"{\"a\":[1,2]}", "a[0]", "{\"a\":[\"S\",2]}"},
        {"{\"a\":{}}", "a[0]", "{\"a\":{\"0\":\"S\"}}"},
        {"{\"a\":null}", "a[x.y]", "{\"a\":{\"x.y\":\"S\"}}"},
        {"{\"a\":[{},{}]}", "a.b", NULL},
        {"{\"a\":[]}", "a[1]", NULL},
        {"{\"a\":1}", "a.b", NULL},
        {"{}", "a[0", NULL},
        {"{}", "", NULL},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 1 << 20);
        TT_AUTO_BUF struct tt_buf text;
        yyjson_mut_doc *doc = NULL;
        tt_buf_init(&text, 1 << 10);
        assert_int_equal(tt_json_parse(arena, tt_str_c(cases[i][0]), TT_JSON_DUPLICATES_REJECT,
                                       NULL, &doc, NULL),
                         TT_OK);
        yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
        int r = tf_argument_set(doc, root, tt_str_c(cases[i][1]), TT_STR("S"), NULL);
        assert_int_equal(r, cases[i][2] != NULL ? TT_OK : TT_EINVALID);
        if (r == TT_OK) {
            tt_json_mut_write(&text, root);
            assert_string_equal(text.ptr, cases[i][2]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(messages_are_redacted),
                                       cmocka_unit_test(redaction_does_not_confirm_single_bytes),
                                       cmocka_unit_test(repetitive_values_exhaust_the_search),
                                       cmocka_unit_test(paths_select_arguments)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
