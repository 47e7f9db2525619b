/* Tests schemas as both protocol versions encode them, and the kinds that they become. */
#include "reconciler/terraform/definition.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "model/crd/terraform_kind.h"

enum { SIZE_MAX_OF_TEXT = 1 << 20 };

/* Returns `before`, followed by a length-delimited protobuf field. */
static struct tt_str with(struct tt_arena *arena, struct tt_str before, int number,
                          struct tt_str value)
{
    TT_AUTO_BUF struct tt_buf bytes;
    tt_buf_init(&bytes, SIZE_MAX_OF_TEXT);
    tt_buf_str(&bytes, before);
    tt_buf_char(&bytes, (char)(number << 3 | 2));
    size_t size = value.len;
    for (; size >= 0x80; size >>= 7) {
        tt_buf_char(&bytes, (char)(size | 0x80));
    }
    tt_buf_char(&bytes, (char)size);
    tt_buf_str(&bytes, value);
    return tt_str(tt_arena_strndup(arena, bytes.ptr, bytes.len), bytes.len);
}

/* Returns an optional string attribute, with further encoded fields. */
static struct tt_str attribute(struct tt_arena *arena, const char *name, struct tt_str more)
{
    return with(arena, with(arena, more, 1, tt_str_c(name)), 2, TT_STR("\"string\""));
}

/* Describes a provider whose resource types `names` all have the schema `block`. */
static struct tf_description *describe(struct tt_arena *arena, const char *names,
                                       struct tt_str block)
{
    struct tt_str response = TT_STR(""), rest = tt_str_c(names), name;
    struct tf_description *description = NULL;
    while (tt_str_cut(&rest, ' ', &name)) {
        struct tt_str key = with(arena, TT_STR(""), 1, name);
        response = with(arena, response, 2, with(arena, key, 2, with(arena, TT_STR(""), 2, block)));
    }
    assert_int_equal(tf_description_new(response, &description, NULL), TT_OK);
    return description;
}

static void both_protocols_have_write_only_and_deprecated_attributes(void **state)
{
    (void)state; /* no fixture */
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 8 << 20);
    /* deprecated = 9, then write_only and deprecation_message as 10 and 11, or as 11 and 12. */
    const struct tt_str versions[] = {with(arena, TT_STR("\x48\x01\x50\x01"), 11, TT_STR("use b")),
                                      with(arena, TT_STR("\x48\x01\x58\x01"), 12, TT_STR("use b"))};
    for (size_t i = 0; i < 2; i++) {
        struct tf_description *description =
            describe(arena, "x_y", with(arena, TT_STR(""), 2, attribute(arena, "a", versions[i])));
        struct tf_schema schema;
        assert_int_equal(tf_description_schema(description, TT_STR("x_y"), arena, &schema, NULL),
                         TT_OK);
        assert_true(schema.type->fields[0].is_write_only && schema.type->fields[0].is_sensitive);
        assert_int_equal(schema.type->fields[0].type->kind, TF_STRING);

        TT_AUTO_BUF struct tt_buf warning;
        yyjson_mut_doc *doc = tt_json_new(arena);
        yyjson_mut_val *arguments = yyjson_mut_obj(doc);
        tt_buf_init(&warning, SIZE_MAX_OF_TEXT);
        tf_deprecations(&schema, arguments, &warning);
        assert_int_equal(warning.len, 0);
        assert_true(tt_json_put_str(doc, arguments, TT_STR("a"), TT_STR("secret")));
        tf_deprecations(&schema, arguments, &warning);
        assert_string_equal(warning.ptr, "the argument a is deprecated: use b");
        tf_description_free(description);
    }
}

static void a_deep_schema_is_cut_until_it_fits(void **state)
{
    (void)state; /* no fixture */
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 8 << 20);
    struct tt_str block = with(arena, TT_STR(""), 2, attribute(arena, "leaf", TT_STR("")));
    for (int i = 0; i < 10; i++) {
        struct tt_str list = with(arena, TT_STR("\x18\x02"), 2, block);
        block = with(arena, with(arena, TT_STR(""), 3, with(arena, list, 1, TT_STR("left"))), 3,
                     with(arena, list, 1, TT_STR("right")));
    }
    struct tf_description *description = describe(arena, "x_rule x_rules", block);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 16 << 10);
    assert_int_equal(tf_definition_write(description, TT_STR("x_rule"), &text, NULL), TT_OK);
    assert_non_null(strstr(text.ptr, "\"right\""));
    assert_non_null(strstr(text.ptr, "x-kubernetes-preserve-unknown-fields"));
    assert_null(strstr(text.ptr, "\"leaf\""));
    assert_non_null(strstr(text.ptr, "\"plural\":\"xrules\",\"singular\":\"xrule\""));
    assert_int_equal(tf_definition_write(description, TT_STR("x_rules"), &text, NULL), TT_OK);
    assert_non_null(strstr(text.ptr, "\"plural\":\"xruleses\",\"singular\":\"xruleses\""));
    tf_description_free(description);
}

static void long_kind_names_are_abbreviated(void **state)
{
    (void)state; /* no fixture */
    char kind[TT_TERRAFORM_KIND_SIZE];
    assert_string_equal(tt_terraform_kind(TT_STR("data.aws_s3_bucket"), kind).ptr,
                        "DataAwsS3Bucket");
    struct tt_str type =
        TT_STR("azurerm_network_interface_application_gateway_backend_address_pool_association");
    assert_string_equal(tt_terraform_kind(type, kind).ptr,
                        "AzurermNIApplicationGatewayBackendAddressPoolAssociation");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_protocols_have_write_only_and_deprecated_attributes),
        cmocka_unit_test(a_deep_schema_is_cut_until_it_fits),
        cmocka_unit_test(long_kind_names_are_abbreviated)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
