/* Tests which Provider tuttictl import selects for each resource of a Terraform state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "ctl/stack/import_provider.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 16 << 20, TEXT_SIZE_MAX = 8 << 10 };

/* Provider addresses as Terraform 1.11 writes them, escaped for JSON. */
#define PLUGIN(name) "provider[\\\"registry.terraform.io/hashicorp/" name "\\\"]"
#define AWS          PLUGIN("aws")

#define ENTRY(mode, type, provider)                                                                \
    "{\"mode\": \"" mode "\", \"type\": \"" type "\", \"name\": \"a\", \"provider\": \"" provider  \
    "\", \"instances\": [{\"attributes\": {}}]},"
#define VPC(provider)     ENTRY("managed", "aws_vpc", provider)
#define NETWORK(provider) ENTRY("managed", "google_network", provider)

static yyjson_val *parse(struct tt_arena *arena, const struct tt_buf *text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_buf_view(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

/* Returns Providers with the space-separated `names`, and one that lists only another type. */
static yyjson_val *make_providers(struct tt_arena *arena, struct tt_str names)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_str name;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_c(&text, "[{\"metadata\": {\"name\": \"dns\"}, \"spec\": {\"resources\": [\"dns_a\"]}}");
    while (names.len > 0 && tt_str_cut(&names, ' ', &name)) {
        tt_buf_printf(&text,
                      ", {\"metadata\": {\"name\": \"%.*s\"},"
                      " \"spec\": {\"resources\": [\"aws_vpc\", \"google_network\"]}}",
                      TT_STR_ARG(name));
    }
    tt_buf_char(&text, ']');
    return parse(arena, &text);
}

/* Asserts the Provider of each resource. In `expected`, "-" stands for a skipped resource. */
static void assert_selected(const char *entries, const char *names, const char *expected)
{
    struct tt_arena *arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_val *providers = make_providers(arena, tt_str_c(names));
    struct ctl_tf_state found;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_printf(&text, "{\"version\": 4, \"resources\": [%.*s]}", (int)strlen(entries) - 1,
                  entries);
    assert_int_equal(ctl_tf_read(arena, parse(arena, &text), &found, NULL), TT_OK);
    tt_buf_reset(&text);
    for (size_t i = 0; i < found.count; i++) {
        struct tt_str name = ctl_import_select_provider(&found, &found.resources[i], providers);
        tt_buf_c(&text, i > 0 ? " " : "");
        tt_buf_str(&text, name.len > 0 ? name : TT_STR("-"));
    }
    TT_AUTO_FREE char *selected = tt_str_xdup(tt_buf_view(&text));
    tt_arena_free(arena);
    assert_string_equal(selected, expected);
}

static void single_configuration_uses_the_only_provider(void **state)
{
    (void)state;
    assert_selected(VPC(AWS) VPC(AWS), "main", "main main");
    assert_selected(VPC(AWS ".west") VPC(AWS ".west"), "aws", "aws aws");
    assert_selected(VPC("module.a." AWS), "main", "main");
    assert_selected(VPC(""), "main", "main");
    assert_selected(VPC(AWS ".west"), "aws main", "-");
    assert_selected(VPC(AWS), "", "-");
}

static void one_of_several_aliases_needs_a_matching_provider(void **state)
{
    (void)state;
    assert_selected(VPC(AWS) VPC(AWS ".west"), "aws", "aws -");
    assert_selected(VPC(AWS ".east") VPC(AWS ".west"), "main", "- -");
    assert_selected(VPC(AWS ".east") VPC(AWS ".west"), "east main", "east -");
    assert_selected(ENTRY("managed", "aws_eip", AWS) VPC(AWS ".west"), "aws", "- -");
    assert_selected(ENTRY("data", "aws_ami", AWS) VPC(AWS ".west"), "aws", "-");
}

static void default_configuration_uses_the_plugin_name_or_the_remaining_provider(void **state)
{
    (void)state;
    assert_selected(VPC(AWS) VPC(AWS ".west"), "main aws west", "aws west");
    assert_selected(VPC(AWS) VPC(AWS ".west"), "main west", "main west");
    assert_selected(VPC(AWS) VPC(AWS ".west"), "main other west", "- west");
    assert_selected(VPC(AWS), "aws main", "aws");
}

static void default_configuration_never_uses_the_provider_of_an_alias(void **state)
{
    (void)state;
    assert_selected(VPC(AWS) VPC(AWS ".west"), "west", "- west");
    assert_selected(VPC(AWS) VPC(AWS ".west"), "aws-west", "- aws-west");
    assert_selected(VPC(AWS) VPC(AWS ".aws"), "aws", "- -");
    assert_selected(VPC(AWS) ENTRY("data", "aws_ami", AWS ".west"), "west", "-");
    assert_selected(NETWORK(PLUGIN("google")) NETWORK(PLUGIN("google-beta") ".west"), "west",
                    "- west");
}

static void aliases_are_converted_to_object_names(void **state)
{
    (void)state;
    assert_selected(VPC(AWS) VPC(AWS ".US_east_1"), "us-east-1", "- us-east-1");
    assert_selected(VPC(AWS ".a_b") VPC(AWS ".a-b"), "a-b", "- -");
}

static void plugins_have_separate_configurations(void **state)
{
    (void)state;
    assert_selected(VPC(AWS ".west") NETWORK(PLUGIN("google")), "west", "west west");
    assert_selected(NETWORK(PLUGIN("google")) NETWORK(PLUGIN("google-beta")), "google",
                    "google google");
    assert_selected(VPC(AWS ".west") NETWORK(PLUGIN("google") ".west"), "west google-west",
                    "west google-west");
}

static void modules_have_separate_configurations(void **state)
{
    (void)state;
    assert_selected(VPC(AWS) VPC("module.a." AWS), "aws", "aws -");
    assert_selected(VPC(AWS) VPC("module.a." AWS), "main module-a-aws", "main module-a-aws");
    assert_selected(VPC("module.a." AWS) VPC("module.b." AWS), "aws", "- -");
    assert_selected(VPC("module.a." AWS) VPC(AWS ".west"), "aws main west", "aws west");
    assert_selected(VPC(AWS) VPC("module.a." AWS ".west"), "aws west", "aws west");
    assert_selected(VPC(AWS ".west") VPC("module.a." AWS ".west"), "west", "- -");
    assert_selected(VPC(AWS ".west") VPC("module.a.module.provider." AWS ".west"),
                    "aws-west module-a-module-provider-aws-west",
                    "aws-west module-a-module-provider-aws-west");
}

static void addresses_of_terraform_0_12_are_recognized(void **state)
{
    (void)state;
    assert_selected(VPC("provider.aws") VPC("provider.aws.west") VPC("module.a.provider.aws"),
                    "aws west", "aws west -");
}

static void opentofu_provider_instances_are_separate_configurations(void **state)
{
    (void)state;
    assert_selected("{\"mode\": \"managed\", \"type\": \"aws_vpc\", \"instances\": ["
                    "{\"provider\": \"" AWS ".region[\\\"east\\\"]\"},"
                    "{\"provider\": \"" AWS ".region[\\\"west\\\"]\"}]},",
                    "region-west", "- region-west");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(single_configuration_uses_the_only_provider),
        cmocka_unit_test(one_of_several_aliases_needs_a_matching_provider),
        cmocka_unit_test(default_configuration_uses_the_plugin_name_or_the_remaining_provider),
        cmocka_unit_test(default_configuration_never_uses_the_provider_of_an_alias),
        cmocka_unit_test(aliases_are_converted_to_object_names),
        cmocka_unit_test(plugins_have_separate_configurations),
        cmocka_unit_test(modules_have_separate_configurations),
        cmocka_unit_test(addresses_of_terraform_0_12_are_recognized),
        cmocka_unit_test(opentofu_provider_instances_are_separate_configurations),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
