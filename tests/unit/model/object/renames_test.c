/* Conversion between the current and the stored spelling. */
#include "model/object/renames.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "model/patch/three_way.h"
#include "model/schema/registry.h"

/* The cases use ' for ". */
#define INFRA(kind)   "{'kind':'" kind "','apiVersion':'infra.tutti.dev/v1',"
#define POOL(spec)    INFRA("ServerPool") "'spec':{" spec "}}"
#define EMBED(object) INFRA("Stack") "'spec':{'resources':[{'object':" object "}]}}"
#define DEFINITION(group, fields)                                                                  \
    "{'kind':'CustomResourceDefinition','apiVersion':'apiextensions.k8s.io/"                       \
    "v1','spec':{'group':'" group                                                                  \
    "','versions':[{'schema':{'openAPIV3Schema':{'properties':{'spec':{'properties':{" fields      \
    "}}}}}}]}}"
#define TERRAFORM(spec) "{'kind':'Any','apiVersion':'terraform.tutti.dev/v1','spec':{" spec "}}"

static int setup(void **state)
{
    *state = tt_arena_new(64 << 10, 64 << 20);
    return 0;
}

static int teardown(void **state)
{
    tt_arena_free(*state);
    return 0;
}

static struct tt_str json(struct tt_arena *arena, const char *text)
{
    char *copy = tt_arena_strndup(arena, text, strlen(text));
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return tt_str_c(copy);
}

static yyjson_mut_doc *parse(struct tt_arena *arena, const char *text)
{
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(
        tt_json_parse(arena, json(arena, text), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        TT_OK);
    return doc;
}

static void check_tree(struct tt_arena *arena, const char *from, enum tt_spelling to,
                       const char *expected)
{
    yyjson_mut_val *root = yyjson_mut_doc_get_root(parse(arena, from));
    tt_renames_convert(root, to);
    assert_true(tt_json_equal(root, yyjson_mut_doc_get_root(parse(arena, expected))));
}

static void conversion_is_reversible_and_idempotent(void **state)
{
    static const struct {
        const char *stored, *current;
    } cases[] = {
        {EMBED(EMBED(POOL("'elsewhere':[{'driftPolicy':'report'}]"))),
         EMBED(EMBED(POOL("'additionalLocations':[{'driftPolicy':'Report'}]")))},
        {INFRA("LoadBalancer") "'metadata':{'managedFields':[{'fieldsV1':{'f:spec':{'f:section':{}}"
                               "}}]}}",
         INFRA("LoadBalancer") "'metadata':{'managedFields':[{'fieldsV1':{'f:spec':{'f:backend':{}}"
                               "}}]}}"},
        {TERRAFORM("'whenUnsure':'Ask','argumentSecrets':[{'entry':'a'}],'arguments':{'entry':1}"),
         TERRAFORM("'unconfirmedCreatePolicy':'Wait','argumentSecrets':[{'key':'a'}],"
                   "'arguments':{'entry':1}")},
        {DEFINITION("terraform.tutti.dev", "'driftPolicy':{'enum':['repair']}"),
         DEFINITION("terraform.tutti.dev", "'driftPolicy':{'enum':['Repair']}")},
        {DEFINITION("example.org", "'driftPolicy':{'enum':['repair','Report']}"),
         DEFINITION("example.org", "'driftPolicy':{'enum':['repair','Report']}")},
    };
    struct tt_arena *arena = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_str stored = json(arena, cases[i].stored),
                      current = json(arena, cases[i].current);
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, TT_JSON_SIZE_MAX);
        tt_buf_str(&text, current);
        tt_renames_store(&text, 0);
        assert_true(tt_str_eq(tt_buf_view(&text), stored));
        assert_true(tt_str_eq(tt_renames_serve(arena, stored), current));
        check_tree(arena, cases[i].stored, TT_SPELLING_CURRENT, cases[i].current);
        check_tree(arena, cases[i].current, TT_SPELLING_CURRENT, cases[i].current);
        check_tree(arena, cases[i].current, TT_SPELLING_STORED, cases[i].stored);
        check_tree(arena, cases[i].stored, TT_SPELLING_STORED, cases[i].stored);
    }
}

static void the_former_name_wins_unless_it_is_null(void **state)
{
    check_tree(*state, POOL("'maxConcurrentReplacements':1,'preparingMax':2"), TT_SPELLING_CURRENT,
               POOL("'maxConcurrentReplacements':2"));
    check_tree(*state, POOL("'maxConcurrentReplacements':1,'preparingMax':null"),
               TT_SPELLING_CURRENT, POOL("'maxConcurrentReplacements':1"));
}

static size_t count_warnings(struct tt_arena *arena, const char *pool)
{
    TT_AUTO(tt_registry) registry = NULL;
    struct tt_issues warnings;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(registry);
    tt_issues_init(&warnings, arena);
    tt_renames_warn(tt_kinds_kind(kinds, TT_STR("infra.tutti.dev/v1"), TT_STR("ServerPool")),
                    json(arena, pool), &warnings);
    return warnings.count;
}

static void a_former_name_causes_a_warning_even_beside_the_current_one(void **state)
{
    assert_int_equal(count_warnings(*state, POOL("'maxConcurrentReplacements':1")), 0);
    assert_int_equal(count_warnings(*state, POOL("'preparingMax':2")), 1);
    assert_int_equal(count_warnings(*state, POOL("'maxConcurrentReplacements':1,'preparingMax':2")),
                     1);
}

static void the_last_applied_annotation_does_not_depend_on_the_spelling(void **state)
{
    yyjson_mut_doc *former = parse(*state, POOL("'preparingMax':2"));
    yyjson_mut_doc *current = parse(*state, POOL("'maxConcurrentReplacements':2"));
    yyjson_mut_val *last = NULL;
    assert_int_equal(tt_applied_set(former, yyjson_mut_doc_get_root(former), NULL), TT_OK);
    assert_int_equal(tt_applied_set(current, yyjson_mut_doc_get_root(current), NULL), TT_OK);
    assert_true(tt_json_equal(yyjson_mut_doc_get_root(former), yyjson_mut_doc_get_root(current)));
    tt_applied_get(*state, yyjson_mut_doc_get_root(former), &last);
    assert_int_equal(tt_json_mut_get_i64(last, "spec.maxConcurrentReplacements", 0), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conversion_is_reversible_and_idempotent),
        cmocka_unit_test(the_former_name_wins_unless_it_is_null),
        cmocka_unit_test(a_former_name_causes_a_warning_even_beside_the_current_one),
        cmocka_unit_test(the_last_applied_annotation_does_not_depend_on_the_spelling),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
