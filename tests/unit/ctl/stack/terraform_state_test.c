/* Tests importing a Terraform state: resource names, reasons that prevent adoption, and
 * arguments. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "ctl/stack/terraform_state.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 16 << 20 };

static int setup(void **state)
{
    *state = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    return 0;
}

static int teardown(void **state)
{
    tt_arena_free(*state);
    return 0;
}

static yyjson_val *parse(struct tt_arena *arena, const char *text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

static void assert_text(struct tt_str text, const char *expected)
{
    char *copy = tt_str_xdup(text);
    assert_string_equal(copy, expected);
    tt_free(copy);
}

static void each_instance_has_unique_address_and_label(void **state)
{
    static const char text[] =
        "{\"version\": 4, \"outputs\": {\"a\": {}}, \"resources\": ["
        "{\"mode\": \"data\", \"type\": \"t\", \"name\": \"d\", \"instances\": [{}]},"
        "{\"mode\": \"managed\", \"type\": \"aws_instance\", \"name\": \"web_1\","
        " \"provider\": \"provider[\\\"registry.terraform.io/hashicorp/aws\\\"].west\","
        " \"instances\": [{\"attributes\": {}}]},"
        "{\"mode\": \"managed\", \"type\": \"aws_eip\", \"name\": \"web\","
        " \"module\": \"module.shop[\\\"x\\\"]\","
        " \"provider\": \"module.shop.provider[\\\"registry.terraform.io/hashicorp/aws\\\"]\","
        " \"instances\": [{\"index_key\": 1, \"attributes\": {}},"
        "  {\"index_key\": \"B c\", \"attributes\": {}}]}]}";
    struct ctl_tf_state found;
    assert_int_equal(ctl_tf_read(*state, parse(*state, text), &found, NULL), TT_OK);
    assert_int_equal(found.count, 3);
    assert_int_equal(found.data_count, 1);
    assert_int_equal(found.output_count, 1);
    assert_text(found.resources[0].address, "aws_instance.web_1");
    assert_text(found.resources[0].label, "web-1");
    assert_text(found.resources[0].configuration->alias, "west");
    assert_text(found.resources[1].address, "module.shop[\"x\"].aws_eip.web[1]");
    assert_text(found.resources[1].base_address, "module.shop[\"x\"].aws_eip.web");
    assert_text(found.resources[1].label, "aws-eip-web-1"); /* the short label is already in use */
    assert_text(found.resources[1].configuration->alias, "");
    assert_text(found.resources[2].label, "web-b-c");
}

static void tainted_and_deposed_instances_are_not_adopted(void **state)
{
    static const char text[] =
        "{\"version\": 4, \"resources\": [{\"mode\": \"managed\", \"type\": \"t\", \"name\": \"a\","
        " \"instances\": [{\"attributes\": {}}, {\"attributes\": {}, \"status\": \"tainted\"},"
        "  {\"attributes\": {}, \"deposed\": \"1234\"}, {\"attributes_flat\": {}}]}]}";
    struct ctl_tf_state found;
    assert_int_equal(ctl_tf_read(*state, parse(*state, text), &found, NULL), TT_OK);
    assert_null(found.resources[0].skip_reason);
    for (size_t i = 1; i < found.count; i++) {
        assert_non_null(found.resources[i].skip_reason);
    }
}

static void unsupported_files_are_rejected(void **state)
{
    static const char *const texts[] = {"{}", "[]", "{\"version\": 3}",
                                        "{\"version\": 4, \"encrypted_data\": \"x\"}"};
    struct ctl_tf_state found;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_int_equal(ctl_tf_read(*state, parse(*state, texts[i]), &found, NULL),
                         TT_EBADREQUEST);
    }
}

static void arguments_are_settable_non_empty_attributes(void **state)
{
    struct ctl_tf_resource resource = {
        .attributes = parse(*state, "{\"id\": \"i-1\", \"name\": \"a ${b}\", \"arn\": \"computed\","
                                    " \"empty\": \"\", \"none\": null, \"no\": false, \"password\":"
                                    " \"x\", \"disk\": [{\"size\": 10, \"device\": \"computed\"}],"
                                    " \"tags\": {\"Any\": \"\"}, \"nets\": []}"),
        .sensitive = parse(*state, "[[{\"type\": \"get_attr\", \"value\": \"password\"}]]"),
    };
    yyjson_val *schema = parse(
        *state, "{\"properties\": {\"id\": {}, \"name\": {}, \"empty\": {}, \"none\": {}, \"no\": "
                "{}, \"password\": {}, \"disk\": {\"items\": {\"properties\": {\"size\": {}}}},"
                " \"tags\": {\"additionalProperties\": {}}, \"nets\": {\"items\": {}}}}");
    struct tt_buf text;
    tt_buf_init(&text, 1 << 10);
    tt_json_mut_write(&text, ctl_tf_arguments(tt_json_new(*state), &resource, schema));
    assert_text(tt_buf_view(&text), "{\"name\":\"a $${b}\",\"no\":false,\"disk\":[{\"size\":10}],"
                                    "\"tags\":{\"Any\":\"\"}}");
    tt_buf_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_instance_has_unique_address_and_label, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(tainted_and_deposed_instances_are_not_adopted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(unsupported_files_are_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(arguments_are_settable_non_empty_attributes, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
