/* Tests admission of writes and deletions of StateMachine versions and aliases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/object.h"
#include "base/rng.h"
#include "model/kinds/workflow/workflow.h"
#include "tests/support/store_fixture.h"

#define API "workflow.tutti.dev/v1"
#define KEY "o/workflow.tutti.dev/"
#define MACHINE(uid, latest)                                                                       \
    "{\"kind\":\"StateMachine\",\"apiVersion\":\"" API "\",\"metadata\":{\"name\":\"m\","          \
    "\"namespace\":\"shop\",\"uid\":\"" uid "\",\"generation\":3},\"spec\":{\"definition\":"       \
    "\"{\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":\\\"Pass\\\","           \
    "\\\"End\\\":true}}}\",\"title\":\"M\",\"type\":\"Express\",\"tags\":{\"a\":\"b\"}},"          \
    "\"status\":{\"latestVersion\":" latest "}}"
#define OWNED                                                                                      \
    "\"namespace\":\"shop\",\"uid\":\"other\",\"ownerReferences\":[{\"kind\":\"StateMachine\","    \
    "\"name\":\"m\",\"uid\":\"one\"}]"

struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
    struct tt_subject subject;
    struct tt_issues causes;
    struct tt_admission admission;
};

static void put_version(struct bench *b, unsigned number)
{
    char key[100], text[500];
    (void)snprintf(key, sizeof key, KEY "statemachineversions/shop/m.%u", number);
    (void)snprintf(text, sizeof text,
                   "{\"kind\":\"StateMachineVersion\",\"apiVersion\":\"" API "\",\"metadata\":{"
                   "\"name\":\"m.%u\"," OWNED "},\"spec\":{\"stateMachine\":\"m\",\"version\":%u}}",
                   number, number);
    (void)store_fixture_put(&b->fixture, key, text);
}

static void put_alias(struct bench *b, const char *title, const char *routes)
{
    char key[100], text[600];
    (void)snprintf(key, sizeof key, KEY "statemachinealiases/shop/m.%s", title);
    (void)snprintf(text, sizeof text,
                   "{\"kind\":\"StateMachineAlias\",\"apiVersion\":\"" API "\",\"metadata\":{"
                   "\"name\":\"m.%s\"," OWNED "},\"spec\":{\"stateMachine\":\"m\",\"title\":\"%s\","
                   "\"routes\":[%s]}}",
                   title, title, routes);
    (void)store_fixture_put(&b->fixture, key, text);
}

static void refresh_version(struct bench *b)
{
    tt_version_unref(b->admission.version);
    b->admission.version = tt_store_version(b->fixture.store);
    b->admission.compare_count = b->admission.compare_cap = b->admission.extra_op_count = 0;
    tt_issues_init(&b->causes, b->arena);
}

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    store_fixture_init(&b->fixture);
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//shop",
                            "{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"shop\"}}");
    (void)store_fixture_put(&b->fixture, KEY "statemachines/shop/m", MACHINE("one", "2"));
    put_version(b, 1);
    put_version(b, 2);
    assert_int_equal(tt_registry_new(&b->registry, NULL), TT_OK);
    b->kinds = tt_registry_get(b->registry);
    b->arena = tt_arena_new(1 << 16, 1 << 24);
    b->subject = (struct tt_subject){.kind = TT_SUBJECT_USER};
    b->admission = (struct tt_admission){.arena = b->arena,
                                         .subject = &b->subject,
                                         .kinds = b->kinds,
                                         .causes = &b->causes,
                                         .now_ms = 1000000};
    refresh_version(b);
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_version_unref(b->admission.version);
    tt_arena_free(b->arena);
    tt_kinds_unref(b->kinds);
    tt_registry_free(b->registry);
    store_fixture_fini(&b->fixture);
    tt_free(b);
    return 0;
}

static int create(struct bench *b, const char *kind, const char *json, const char *uid,
                  struct tt_object *ret)
{
    const struct tt_object_create params = {
        .ns = TT_STR("shop"), .now_ms = 1000000, .uid = uid, .name_suffix = "bcdfg"};
    refresh_version(b);
    assert_int_equal(tt_object_decode(tt_kinds_kind(b->kinds, TT_STR(API), tt_str_c(kind)),
                                      tt_str_c(json), TT_FIELDS_STRICT, &b->causes, ret, NULL),
                     TT_OK);
    return tt_admit_create(&b->admission, ret, &params, NULL);
}

static bool has_compare(const struct bench *b, const char *key)
{
    for (size_t i = 0; i < b->admission.compare_count; i++) {
        if (tt_str_eq_c(b->admission.compares[i].key, key)) {
            return true;
        }
    }
    return false;
}

#define VERSION(name, spec) "{\"metadata\":{\"name\":\"" name "\"},\"spec\":{" spec "}}"
#define OF_M                "\"stateMachine\":\"m\""

static void version_copies_state_machine_spec(void **state)
{
    struct bench *b = *state;
    struct tt_object created;
    assert_int_equal(create(b, "StateMachineVersion",
                            VERSION("m.3", OF_M ",\"description\":\"new\""), "u", &created),
                     TT_OK);
    assert_int_equal(tt_json_mut_get_i64(created.root, "spec.version", 0), 3);
    assert_int_equal(tt_json_mut_get_i64(created.root, "spec.generation", 0), 3);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(created.root, "spec.title"), "M"));
    assert_true(tt_str_eq_c(tt_json_mut_get_str(created.root, "spec.type"), "Express"));
    assert_true(tt_json_mut_get_str(created.root, "spec.definition").len > 0);
    assert_null(tt_json_mut_get(created.root, "spec.tags"));
    /* The same write updates the StateMachine's latest version. */
    assert_int_equal(b->admission.extra_op_count, 1);
    assert_true(tt_str_eq_c(b->admission.extra_ops[0].key, KEY "statemachines/shop/m"));
    assert_true(tt_str_find_str(b->admission.extra_ops[0].value.bytes,
                                TT_STR("\"status\":{\"latestVersion\":3,\"specGeneration\":3,")) >
                0);
}

static struct tt_str machine_text(const struct bench *b)
{
    return tt_version_get(b->admission.version, TT_STR(KEY "statemachines/shop/m"))->value.bytes;
}

/* Running executions find the StateMachine by revision, so publishing must not change its spec
 * revision. */
static void publishing_keeps_spec_revision(void **state)
{
    struct bench *b = *state;
    struct tt_object created;
    yyjson_doc *doc = NULL;
    uint64_t first = 0;
    for (unsigned i = 3; i <= 5; i++) {
        char text[100];
        (void)snprintf(text, sizeof text, VERSION("m.%u", OF_M), i);
        assert_int_equal(create(b, "StateMachineVersion", text, "u", &created), TT_OK);
        const struct tt_item *item =
            tt_version_get(b->admission.version, TT_STR(KEY "statemachines/shop/m"));
        first = first > 0 ? first : item->mod_revision;
        char *copy = tt_arena_strndup(b->arena, b->admission.extra_ops[0].value.bytes.ptr,
                                      b->admission.extra_ops[0].value.bytes.len);
        (void)store_fixture_put(&b->fixture, KEY "statemachines/shop/m", copy);
        refresh_version(b);
        assert_int_equal(tt_json_read(b->arena, machine_text(b), &doc, NULL), TT_OK);
        assert_int_equal(tt_workflow_spec_revision(yyjson_doc_get_root(doc), 1000), first);
    }
    /* A new definition is a new generation. */
    (void)store_fixture_put(&b->fixture, KEY "statemachines/shop/m",
                            "{\"metadata\":{\"generation\":4},\"status\":{\"specGeneration\":3,"
                            "\"specRevision\":5}}");
    refresh_version(b);
    assert_int_equal(tt_json_read(b->arena, machine_text(b), &doc, NULL), TT_OK);
    assert_int_equal(tt_workflow_spec_revision(yyjson_doc_get_root(doc), 1000), 1000);
}

/* Loads the stored object at `key` as the base of an update. */
static void load(const struct bench *b, const char *kind, const char *key, struct tt_object *ret)
{
    const struct tt_item *item = tt_version_get(b->admission.version, tt_str_c(key));
    assert_int_equal(tt_object_stored(tt_kinds_kind(b->kinds, TT_STR(API), tt_str_c(kind)),
                                      b->arena, item->value.bytes, 0, ret, NULL),
                     TT_OK);
}

/* kubectl replace sends a manifest without owner references. */
static void replace_keeps_owner_references(void **state)
{
    static const char *const rows[][2] = {
        {"StateMachineVersion", KEY "statemachineversions/shop/m.1"},
        {"StateMachineAlias", KEY "statemachinealiases/shop/m.a"}};
    struct bench *b = *state;
    put_alias(b, "a", "{\"version\":1,\"weight\":100}");
    refresh_version(b);
    for (size_t i = 0; i < 2; i++) {
        struct tt_object old, object;
        load(b, rows[i][0], rows[i][1], &old);
        load(b, rows[i][0], rows[i][1], &object);
        assert_true(tt_json_remove_path(object.root, "metadata.ownerReferences"));
        assert_int_equal(tt_admit_update(&b->admission, &object, &old, NULL), TT_OK);
        assert_true(tt_json_equal(tt_json_mut_get(object.root, "metadata.ownerReferences"),
                                  tt_json_mut_get(old.root, "metadata.ownerReferences")));
    }
}

static void tags_do_not_bump_generation(void **state)
{
    struct bench *b = *state;
    struct tt_object old, object;
    load(b, "StateMachine", KEY "statemachines/shop/m", &old);
    load(b, "StateMachine", KEY "statemachines/shop/m", &object);
    assert_true(tt_json_set_str(object.doc, object.root, "spec.tags.new", TT_STR("one")));
    assert_int_equal(tt_object_prepare_update(&object, &old, TT_PART_MAIN, NULL), TT_OK);
    assert_int_equal(tt_json_mut_get_i64(object.root, "metadata.generation", 0), 3);
    assert_false(tt_object_equal(&object, &old)); /* the change is still written */
    assert_true(tt_json_set_str(object.doc, object.root, "spec.roleArn", TT_STR("r")));
    assert_int_equal(tt_object_prepare_update(&object, &old, TT_PART_MAIN, NULL), TT_OK);
    assert_int_equal(tt_json_mut_get_i64(object.root, "metadata.generation", 0), 4);
}

#define LOGGED(logging)                                                                            \
    VERSION("l", "\"definition\":\"{\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{"         \
                 "\\\"Type\\\":\\\"Fail\\\"}}}\",\"logging\":{" logging "}")

static void logging_configuration_is_validated(void **state)
{
    static const struct {
        const char *json;
        int code;
    } rows[] = {
        {LOGGED("\"level\":\"All\""), TT_OK},
        {LOGGED("\"level\":\"All\",\"destinations\":[\"a\"]"), TT_OK},
        {LOGGED("\"destinations\":[\"a\"]"), TT_EINVALID},
        {LOGGED("\"level\":\"All\",\"destinations\":[\"a\",\"b\"]"), TT_EINVALID},
        {LOGGED("\"level\":\"All\",\"destinations\":[\"\"]"), TT_EINVALID},
    };
    struct tt_object created;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(create(*state, "StateMachine", rows[i].json, "u", &created), rows[i].code);
    }
}

static void mismatched_version_is_rejected(void **state)
{
    static const struct {
        const char *json;
        int code;
    } rows[] = {
        {VERSION("m.2", OF_M), TT_ECONFLICT},
        {VERSION("m.4", OF_M), TT_ECONFLICT},
        {VERSION("m.3", OF_M ",\"generation\":2"), TT_ECONFLICT},
        {VERSION("m.3", OF_M ",\"definition\":\"{}\""), TT_ECONFLICT},
        {VERSION("m.3", OF_M ",\"maxPayloadBytes\":2000"), TT_ECONFLICT},
        {VERSION("n.1", "\"stateMachine\":\"n\""), TT_ENOTFOUND},
        {VERSION("m.3", OF_M ",\"description\":\"\""), TT_OK}, /* an empty string counts as unset */
    };
    struct tt_object created;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(create(*state, "StateMachineVersion", rows[i].json, "u", &created),
                         rows[i].code);
    }
}

static void there_are_at_most_a_thousand_versions(void **state)
{
    struct bench *b = *state;
    struct tt_object created;
    for (unsigned i = 3; i <= 999; i++) {
        put_version(b, i);
    }
    (void)store_fixture_put(&b->fixture, KEY "statemachines/shop/m", MACHINE("one", "999"));
    assert_int_equal(create(b, "StateMachineVersion", VERSION("m.1000", OF_M), "u", &created),
                     TT_OK);
    put_version(b, 1000);
    (void)store_fixture_put(&b->fixture, KEY "statemachines/shop/m", MACHINE("one", "1000"));
    assert_int_equal(create(b, "StateMachineVersion", VERSION("m.1001", OF_M), "u", &created),
                     TT_ETOOLARGE);
}

/* A small request can copy a large definition. */
static void total_version_size_is_limited(void **state)
{
    enum { COUNT = 64, SIZE = 1 << 20 };
    struct bench *b = *state;
    struct tt_object created;
    char key[100], *text = tt_xmalloc(SIZE + 1);
    memset(text, ' ', SIZE);
    text[SIZE] = '\0';
    memcpy(text, "{\"metadata\":{}}", strlen("{\"metadata\":{}}"));
    for (unsigned i = 1; i <= COUNT; i++) {
        assert_int_equal(create(b, "StateMachineVersion", VERSION("m.3", OF_M), "u", &created),
                         TT_OK);
        (void)snprintf(key, sizeof key, KEY "statemachineversions/shop/m.%u", i);
        (void)store_fixture_put(&b->fixture, key, text);
    }
    tt_free(text);
    assert_int_equal(create(b, "StateMachineVersion", VERSION("m.3", OF_M), "u", &created),
                     TT_ETOOLARGE);
}

static void unchanged_spec_is_not_published_again(void **state)
{
    static const char machine[] =
        "{\"metadata\":{\"name\":\"m\",\"namespace\":\"shop\",\"uid\":\"one\",\"generation\":%d},"
        "\"spec\":{},\"status\":{\"latestVersion\":2,\"specGeneration\":3}}";
    struct bench *b = *state;
    struct tt_object created;
    char text[300];
    (void)store_fixture_put(&b->fixture, KEY "statemachineversions/shop/m.2",
                            "{\"metadata\":{\"ownerReferences\":[{\"uid\":\"one\"}]},"
                            "\"spec\":{\"generation\":3}}");
    for (int generation = 3; generation <= 4; generation++) {
        (void)snprintf(text, sizeof text, machine, generation);
        (void)store_fixture_put(&b->fixture, KEY "statemachines/shop/m", text);
        assert_int_equal(create(b, "StateMachineVersion", VERSION("m.3", OF_M), "u", &created),
                         generation == 3 ? TT_ECONFLICT : TT_OK);
    }
}

#define ROUTE(version, weight) "{\"version\":" version ",\"weight\":" weight "}"
#define ROUTES(routes)         OF_M ",\"routes\":[" routes "]"

static void alias_routes_only_to_existing_versions(void **state)
{
    static const struct {
        const char *json;
        int code;
    } rows[] = {
        {VERSION("m.a", ROUTES(ROUTE("1", "100"))), TT_OK},
        {VERSION("m.a", ROUTES(ROUTE("1", "30") "," ROUTE("2", "70"))), TT_OK},
        {VERSION("m.a", ROUTES(ROUTE("1", "30") "," ROUTE("1", "70"))), TT_EINVALID},
        {VERSION("m.a", ROUTES(ROUTE("1", "30") "," ROUTE("2", "71"))), TT_EINVALID},
        {VERSION("m.a", ROUTES("")), TT_EINVALID},
        {VERSION("m.a", ROUTES(ROUTE("3", "100"))), TT_ENOTFOUND},
        {VERSION("m.7", ROUTES(ROUTE("1", "100"))), TT_EINVALID},
        {VERSION("a", ROUTES(ROUTE("1", "100"))), TT_EINVALID},
        {VERSION("m.b", ROUTES(ROUTE("1", "100")) ",\"title\":\"a\""), TT_EINVALID},
    };
    struct bench *b = *state;
    struct tt_object created;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(create(b, "StateMachineAlias", rows[i].json, "u", &created), rows[i].code);
        if (rows[i].code == TT_OK) {
            assert_true(has_compare(b, KEY "statemachineversions/shop/m.1"));
            assert_true(has_compare(b, "t/workflow-aliases/shop"));
            assert_true(tt_str_eq_c(tt_json_mut_get_str(created.root, "spec.title"), "a"));
        }
    }
    (void)store_fixture_put(&b->fixture, KEY "statemachineversions/shop/m.1",
                            "{\"metadata\":{\"name\":\"m.1\",\"deletionTimestamp\":\"now\"," OWNED
                            "},\"spec\":{\"stateMachine\":\"m\",\"version\":1}}");
    assert_int_equal(create(b, "StateMachineAlias", rows[0].json, "u", &created), TT_ENOTFOUND);
    put_version(b, 1);
    /* Versions of an earlier StateMachine with the same name do not belong to this one. */
    (void)store_fixture_put(&b->fixture, KEY "statemachines/shop/m", MACHINE("two", "0"));
    assert_int_equal(create(b, "StateMachineAlias", rows[0].json, "u", &created), TT_ENOTFOUND);
}

static int delete_version(struct bench *b, const char *key)
{
    struct tt_object version;
    enum tt_deletion outcome;
    const struct tt_delete_options options = {0};
    refresh_version(b);
    const struct tt_item *item = tt_version_get(b->admission.version, tt_str_c(key));
    const struct tt_kind *kind =
        tt_kinds_kind(b->kinds, TT_STR(API), TT_STR("StateMachineVersion"));
    assert_int_equal(tt_object_stored(kind, b->arena, item->value.bytes, 0, &version, NULL), TT_OK);
    return tt_admit_delete(&b->admission, &version, item->mod_revision, &options, &outcome, NULL);
}

static void aliased_version_cannot_be_deleted(void **state)
{
    struct bench *b = *state;
    put_alias(b, "a", ROUTE("1", "100"));
    assert_int_equal(delete_version(b, KEY "statemachineversions/shop/m.1"), TT_ECONFLICT);
    assert_int_equal(delete_version(b, KEY "statemachineversions/shop/m.2"), TT_OK);
    assert_true(has_compare(b, "t/workflow-aliases/shop")); /* detects concurrent alias changes */
}

static void alias_distributes_executions_by_weight(void **state)
{
    struct bench *b = *state;
    struct tt_object created;
    char uid[TT_UUID_TEXT_SIZE];
    unsigned counts[3] = {0};
    put_alias(b, "a", ROUTE("1", "10") "," ROUTE("2", "90"));
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(uid, sizeof uid, "%08x-0000-4000-8000-%012x", i * 2654435761u, i);
        assert_int_equal(
            create(b, "Execution", VERSION("e", OF_M ",\"alias\":\"a\""), uid, &created), TT_OK);
        counts[tt_json_mut_get_i64(created.root, "spec.version", 0)]++;
        assert_true(has_compare(b, KEY "statemachinealiases/shop/m.a"));
        assert_true(has_compare(b, KEY "statemachines/shop/m"));
        tt_arena_reset(b->arena);
    }
    assert_int_equal(counts[0], 0);
    assert_in_range(counts[1], 50, 150);
    /* No version is chosen when the alias does not exist. */
    assert_int_equal(create(b, "Execution", VERSION("e", OF_M ",\"alias\":\"b\""), uid, &created),
                     TT_OK);
    /* Guards against its concurrent creation. */
    assert_true(has_compare(b, KEY "statemachinealiases/shop/m.b"));
    assert_null(tt_json_mut_get(created.root, "spec.version"));
    assert_null(tt_json_mut_get(created.root, "status.phase"));
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(version_copies_state_machine_spec, setup, teardown),
        cmocka_unit_test_setup_teardown(publishing_keeps_spec_revision, setup, teardown),
        cmocka_unit_test_setup_teardown(replace_keeps_owner_references, setup, teardown),
        cmocka_unit_test_setup_teardown(tags_do_not_bump_generation, setup, teardown),
        cmocka_unit_test_setup_teardown(logging_configuration_is_validated, setup, teardown),
        cmocka_unit_test_setup_teardown(mismatched_version_is_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(there_are_at_most_a_thousand_versions, setup, teardown),
        cmocka_unit_test_setup_teardown(total_version_size_is_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(unchanged_spec_is_not_published_again, setup, teardown),
        cmocka_unit_test_setup_teardown(alias_routes_only_to_existing_versions, setup, teardown),
        cmocka_unit_test_setup_teardown(aliased_version_cannot_be_deleted, setup, teardown),
        cmocka_unit_test_setup_teardown(alias_distributes_executions_by_weight, setup, teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
