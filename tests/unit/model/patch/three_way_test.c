/* Tests the three-way merge: which side wins and which fields are removed or kept, for each kind of
 * list. */
#include "model/patch/three_way.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "model/kinds/core/normalize.h"
#include "model/schema/registry.h"
#include "tests/support/steps.h"

struct fixture {
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
};

static int setup(void **state)
{
    struct fixture *fixture = TT_NEW(struct fixture);
    assert_int_equal(tt_registry_new(&fixture->registry, NULL), 0);
    fixture->kinds = tt_registry_get(fixture->registry);
    fixture->arena = tt_arena_new(64 << 10, 64 << 20);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    tt_kinds_unref(fixture->kinds);
    tt_registry_free(fixture->registry);
    tt_arena_free(fixture->arena);
    tt_free(fixture);
    return 0;
}

static yyjson_mut_doc *read(struct fixture *fixture, const char *text)
{
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(
        tt_json_parse(fixture->arena, tt_str_c(text), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        0);
    return doc;
}

/* Asserts that merging the Deployment documents in `in` (live, last applied, next) yields
 * `expected`. */
static void assert_merge(struct fixture *fixture, const char *const in[3], const char *expected)
{
    const struct tt_kind *kind =
        tt_kinds_kind(fixture->kinds, TT_STR("apps/v1"), TT_STR("Deployment"));
    yyjson_mut_doc *live = read(fixture, in[0]);
    yyjson_mut_val *last = in[1] ? yyjson_mut_doc_get_root(read(fixture, in[1])) : NULL;
    yyjson_mut_val *next = yyjson_mut_doc_get_root(read(fixture, in[2]));
    yyjson_mut_val *root = yyjson_mut_doc_get_root(live);
    assert_non_null(kind);
    assert_int_equal(tt_applied_merge(kind->type, live, root, last, next, NULL), 0);
    struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    tt_json_mut_write(&text, root);
    bool same = tt_json_equal(root, yyjson_mut_doc_get_root(read(fixture, expected)));
    if (!same) {
        print_message("got    %s\nwanted %s\n", text.ptr, expected);
    }
    tt_buf_fini(&text);
    assert_true(same);
}

#define POD(containers) "{\"spec\":{\"template\":{\"spec\":{\"containers\":[" containers "]}}}}"

static yyjson_mut_val *tolerating(struct fixture *fixture, const char *keys)
{
    yyjson_mut_doc *doc = read(fixture, "{\"spec\":{}}");
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc), *list = yyjson_mut_arr(doc);
    for (const char *key = keys; *key != '\0'; key++) {
        assert_true(yyjson_mut_obj_add_strn(doc, yyjson_mut_arr_add_obj(doc, list), "key", key, 1));
    }
    assert_true(*keys == '\0' || tt_json_set(doc, root, "spec.tolerations", list));
    return root;
}

static void pod_keeps_tolerations_that_others_added(void **state)
{
    /* Live, last applied, next and expected, with one letter for each toleration. */
    static const char *const cases[][4] = {{"ax", "a", "a", "ax"},  {"ax", "a", "ab", "abx"},
                                           {"ax", "a", "ax", "ax"}, {"ax", "a", "b", "bx"},
                                           {"ax", "a", "", "x"},    {"x", "", "", "x"}};
    struct fixture *fixture = *state;
    const struct tt_kind *kind = tt_kinds_kind(fixture->kinds, TT_STR("v1"), TT_STR("Pod"));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        yyjson_mut_val *live = tolerating(fixture, cases[i][0]);
        assert_int_equal(tt_applied_merge(kind->type, tt_json_new(fixture->arena), live,
                                          tolerating(fixture, cases[i][1]),
                                          tolerating(fixture, cases[i][2]), NULL),
                         0);
        assert_true(tt_json_equal(live, tolerating(fixture, cases[i][3])));
    }
}

static void manifest_wins_and_unmanaged_fields_are_kept(void **state)
{
    const char *const in[3] = {"{\"spec\":{\"replicas\":5,\"paused\":true}}", NULL,
                               "{\"spec\":{\"replicas\":2}}"};
    assert_merge(*state, in, "{\"spec\":{\"replicas\":2,\"paused\":true}}");
}

static void only_previously_applied_fields_are_removed(void **state)
{
    const char *const in[3] = {"{\"metadata\":{\"labels\":{\"mine\":\"1\",\"theirs\":\"2\"}}}",
                               "{\"metadata\":{\"labels\":{\"mine\":\"1\"}}}",
                               "{\"metadata\":{\"labels\":{}}}"};
    assert_merge(*state, in, "{\"metadata\":{\"labels\":{\"theirs\":\"2\"}}}");
}

static void containers_merge_by_name_and_keep_defaults(void **state)
{
    const char *const in[3] = {
        POD("{\"name\":\"a\",\"image\":\"1\",\"resources\":{}},{\"name\":\"side\",\"image\":"
            "\"s\"}"),
        POD("{\"name\":\"a\",\"image\":\"1\"}"),
        POD("{\"name\":\"b\",\"image\":\"9\"},{\"name\":\"a\",\"image\":\"2\"}")};
    assert_merge(*state, in,
                 POD("{\"name\":\"b\",\"image\":\"9\"},"
                     "{\"name\":\"a\",\"image\":\"2\",\"resources\":{}},"
                     "{\"name\":\"side\",\"image\":\"s\"}"));
}

static void container_dropped_from_manifest_is_removed(void **state)
{
    const char *const in[3] = {POD("{\"name\":\"a\"},{\"name\":\"b\"}"),
                               POD("{\"name\":\"a\"},{\"name\":\"b\"}"), POD("{\"name\":\"b\"}")};
    assert_merge(*state, in, POD("{\"name\":\"b\"}"));
}

static void lists_without_a_key_are_replaced(void **state)
{
    const char *const in[3] = {POD("{\"name\":\"a\",\"args\":[\"x\",\"y\"]}"), NULL,
                               POD("{\"name\":\"a\",\"args\":[\"z\"]}")};
    assert_merge(*state, in, POD("{\"name\":\"a\",\"args\":[\"z\"]}"));
}

static void finalizers_are_a_set(void **state)
{
    const char *const in[3] = {"{\"metadata\":{\"finalizers\":[\"mine\",\"theirs\"]}}",
                               "{\"metadata\":{\"finalizers\":[\"mine\"]}}",
                               "{\"metadata\":{\"finalizers\":[\"new\"]}}"};
    assert_merge(*state, in, "{\"metadata\":{\"finalizers\":[\"theirs\",\"new\"]}}");
}

static void changing_strategy_drops_old_fields(void **state)
{
    const char *const in[3] = {
        "{\"spec\":{\"strategy\":{\"type\":\"RollingUpdate\",\"rollingUpdate\":{\"maxSurge\":1}}}}",
        NULL, "{\"spec\":{\"strategy\":{\"type\":\"Recreate\"}}}"};
    assert_merge(*state, in, "{\"spec\":{\"strategy\":{\"type\":\"Recreate\"}}}");
}

static void the_same_strategy_keeps_its_defaults(void **state)
{
    const char *const in[3] = {
        "{\"spec\":{\"strategy\":{\"type\":\"RollingUpdate\",\"rollingUpdate\":{\"maxSurge\":1}}}}",
        NULL, "{\"spec\":{\"strategy\":{\"type\":\"RollingUpdate\"}}}"};
    assert_merge(*state, in, in[0]);
}

static void null_removes(void **state)
{
    const char *const in[3] = {"{\"spec\":{\"replicas\":1,\"paused\":true}}", NULL,
                               "{\"spec\":{\"paused\":null}}"};
    assert_merge(*state, in, "{\"spec\":{\"replicas\":1}}");
}

/* The expected bytes are those that kubectl 1.32 writes. */
static void the_annotation_has_the_form_of_kubectl(void **state)
{
    struct fixture *fixture = *state;
    yyjson_mut_doc *doc =
        read(fixture, "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"x\"},"
                      "\"data\":{\"b\":\"<&>\\n\",\"a\":\"\\\"\"}}");
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    assert_int_equal(tt_applied_set(doc, root, NULL), 0);
    assert_int_equal(tt_applied_set(doc, root, NULL), 0); /* does not nest */
    struct tt_str text = tt_json_mut_str_of(
        tt_json_member(tt_json_mut_get(root, "metadata.annotations"), TT_STR(TT_LAST_APPLIED)));
    assert_true(tt_str_eq_c(
        text, "{\"apiVersion\":\"v1\",\"data\":{\"a\":\"\\\"\",\"b\":\"\\u003c\\u0026\\u003e\\n\"},"
              "\"kind\":\"ConfigMap\",\"metadata\":{\"annotations\":{},\"name\":\"x\"}}\n"));
    yyjson_mut_val *last = NULL;
    tt_applied_get(fixture->arena, root, &last);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(last, "data.b"), "<&>\n"));
}

static void a_large_manifest_is_kept_as_its_hash(void **state)
{
    enum { ENTRIES = 3000, ENTRY_SIZE = 100 };
    struct fixture *fixture = *state;
    yyjson_mut_doc *doc = read(fixture, "{\"metadata\":{\"uid\":\"u\"},\"data\":{\"gone\":\"1\"}}");
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc), *last = NULL;
    yyjson_mut_val *data = tt_json_mut_get(root, "data");
    for (int i = 0; i < ENTRIES; i++) {
        char name[ENTRY_SIZE];
        (void)snprintf(name, sizeof name, "%099d", i);
        assert_true(tt_json_put_str(doc, data, tt_str_c(name), TT_STR("x")));
    }
    assert_int_equal(tt_applied_set(doc, root, NULL), 0);
    struct tt_str text = tt_json_mut_str_of(
        tt_json_member(tt_json_mut_get(root, "metadata.annotations"), TT_STR(TT_LAST_APPLIED)));
    assert_true(text.len < ENTRY_SIZE);
    tt_applied_get(fixture->arena, root, &last);
    yyjson_mut_val *next = yyjson_mut_doc_get_root(read(fixture, "{\"data\":{\"new\":\"2\"}}"));
    assert_int_equal(tt_applied_merge(NULL, doc, root, last, next, NULL), 0);
    assert_int_equal(yyjson_mut_obj_size(tt_json_mut_get(root, "data")), 1);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(root, "data.new"), "2"));
    assert_true(tt_str_eq_c(tt_json_mut_get_str(root, "metadata.uid"), "u"));
}

/* Normalizes `doc` and returns its root. Apply does this to all three documents before comparing
 * them. */
static yyjson_mut_val *folded(struct fixture *fixture, const char *kind, yyjson_mut_doc *doc)
{
    const char *version = strcmp(kind, "Secret") == 0 ? "v1" : "apps/v1";
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    assert_true(tt_object_normalize(
        tt_kinds_kind(fixture->kinds, tt_str_c(version), tt_str_c(kind)), doc, root));
    return root;
}

static void key_dropped_from_string_data_is_removed(void **state)
{
    struct fixture *fixture = *state;
    yyjson_mut_doc *live =
        read(fixture, "{\"data\":{\"a\":\"YQ==\",\"b\":\"Yg==\",\"c\":\"Yw==\"}}");
    yyjson_mut_val *last =
        folded(fixture, "Secret", read(fixture, "{\"stringData\":{\"a\":\"a\",\"b\":\"b\"}}"));
    yyjson_mut_val *next =
        folded(fixture, "Secret", read(fixture, "{\"stringData\":{\"a\":\"new\"}}"));
    yyjson_mut_val *root = folded(fixture, "Secret", live);
    assert_int_equal(tt_applied_merge(NULL, live, root, last, next, NULL), 0);
    assert_true(tt_json_equal(root, yyjson_mut_doc_get_root(read(
                                        fixture, "{\"data\":{\"a\":\"bmV3\",\"c\":\"Yw==\"}}"))));
}

static void service_account_and_its_alias_are_removed_together(void **state)
{
    struct fixture *fixture = *state;
#define SPEC(members) "{\"spec\":{\"template\":{\"spec\":{" members "}}}}"
    yyjson_mut_doc *live =
        read(fixture, SPEC("\"serviceAccountName\":\"x\",\"serviceAccount\":\"x\""));
    yyjson_mut_val *last =
        folded(fixture, "Deployment", read(fixture, SPEC("\"serviceAccount\":\"x\"")));
    yyjson_mut_val *next = folded(fixture, "Deployment", read(fixture, SPEC("")));
    yyjson_mut_val *root = folded(fixture, "Deployment", live);
    assert_int_equal(tt_applied_merge(NULL, live, root, last, next, NULL), 0);
    assert_true(tt_json_equal(root, yyjson_mut_doc_get_root(read(fixture, SPEC("")))));
}

static void non_string_data_is_left_for_the_server_to_reject(void **state)
{
    struct fixture *fixture = *state;
    yyjson_mut_val *next = folded(fixture, "Secret", read(fixture, "{\"stringData\":{\"a\":5}}"));
    assert_non_null(tt_json_mut_get(next, "stringData.a"));
}

/* Returns a pod template with one container that has `count` ports, whose numbers end with
 * `suffix`. */
static const char *with_ports(struct fixture *fixture, int count, const char *suffix)
{
    TT_AUTO_BUF struct tt_buf ports;
    tt_buf_init(&ports, 1 << 20);
    for (int i = 1; i <= count; i++) {
        tt_buf_printf(&ports, "%s{\"containerPort\":%d%s}", i > 1 ? "," : "", i, suffix);
    }
    return tt_arena_printf(fixture->arena, POD("{\"name\":\"a\",\"ports\":[%s]}"), ports.ptr);
}

static void integer_keys_match_in_any_notation(void **state)
{
    const char *const in[3] = {with_ports(*state, 2, ""), with_ports(*state, 2, ".0"),
                               with_ports(*state, 1, "")};
    assert_merge(*state, in, in[2]);
}

static void costly_keys_are_parsed_once(void **state)
{
    const char *ports = with_ports(*state, 200, "");
    const char *const in[3] = {
        ports, with_ports(*state, 400, ".1111111111111111111111111111111111111111e-320"), ports};
    uint64_t before = steps_parsed_numbers();
    assert_merge(*state, in, ports);
    assert_in_range(steps_parsed_numbers() - before, 0, 10 * 400);
}

static void items_of_a_set_are_parsed_once(void **state)
{
    struct fixture *fixture = *state;
    TT_AUTO_BUF struct tt_buf items;
    tt_buf_init(&items, 1 << 20);
    for (int i = 1; i <= 400; i++) {
        tt_buf_printf(&items, ",%d.0,[1e0,%d.0]", i, i);
    }
    const char *next =
        tt_arena_printf(fixture->arena, "{\"metadata\":{\"finalizers\":[\"a\"%s]}}", items.ptr);
    const char *const in[3] = {"{\"metadata\":{\"finalizers\":[\"a\"]}}", "{}", next};
    uint64_t before = steps_parsed_numbers();
    assert_merge(fixture, in, next);
    assert_in_range(steps_parsed_numbers() - before, 0, 10 * 400);
}

static void duplicates_match_in_order(void **state)
{
#define ENV(items) POD("{\"name\":\"a\",\"env\":[" items "]}")
    const char *const in[3] = {
        ENV("{\"name\":\"B\",\"value\":\"1\"},{\"name\":\"A\"},{\"name\":\"B\",\"value\":\"2\"}"),
        "{}", ENV("{\"name\":\"B\"},{\"name\":\"B\"},{\"name\":\"B\"}")};
    assert_merge(*state, in,
                 ENV("{\"name\":\"B\",\"value\":\"1\"},{\"name\":\"B\",\"value\":\"2\"},{\"name\":"
                     "\"B\"},{\"name\":\"A\"}"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(non_string_data_is_left_for_the_server_to_reject),
        TEST(service_account_and_its_alias_are_removed_together),
        TEST(key_dropped_from_string_data_is_removed),
        TEST(manifest_wins_and_unmanaged_fields_are_kept),
        TEST(only_previously_applied_fields_are_removed),
        TEST(containers_merge_by_name_and_keep_defaults),
        TEST(container_dropped_from_manifest_is_removed),
        TEST(lists_without_a_key_are_replaced),
        TEST(pod_keeps_tolerations_that_others_added),
        TEST(finalizers_are_a_set),
        TEST(changing_strategy_drops_old_fields),
        TEST(the_same_strategy_keeps_its_defaults),
        TEST(null_removes),
        TEST(the_annotation_has_the_form_of_kubectl),
        TEST(a_large_manifest_is_kept_as_its_hash),
        TEST(integer_keys_match_in_any_notation),
        TEST(costly_keys_are_parsed_once),
        TEST(items_of_a_set_are_parsed_once),
        TEST(duplicates_match_in_order),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
