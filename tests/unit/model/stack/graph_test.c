/* Tests reading a Stack's spec: the dependency order, and the errors reported for each field. */
#include "model/stack/graph.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "model/crd/crd.h"
#include "model/stack/dependency_cache.h"
#include "model/stack/evaluate.h"
#include "model/stack/sensitive.h"
#include "tests/support/steps.h"
#include "tests/support/store_fixture.h"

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

/* Returns the dependency order as "a b c", or the first issue as "field: message". The string is in
 * the arena. */
static const char *read_spec(struct fixture *fixture, const char *spec)
{
    yyjson_doc *doc = NULL;
    struct tt_issues issues;
    struct tt_graph graph;
    struct tt_err err;
    TT_AUTO_BUF struct tt_buf text;
    tt_err_init(&err);
    tt_buf_init(&text, 1 << 20);
    tt_issues_init(&issues, fixture->arena);
    assert_int_equal(tt_json_read(fixture->arena, tt_str_c(spec), &doc, NULL), 0);
    const struct tt_graph_source source = {.arena = fixture->arena,
                                           .kinds = fixture->kinds,
                                           .ns = TT_STR("default"),
                                           .spec = yyjson_doc_get_root(doc)};
    int r = tt_graph_read(&source, &issues, &graph, &err);
    if (r == TT_OK) {
        r = tt_graph_check(&graph, yyjson_obj_get(source.spec, "outputs"), NULL, &issues, NULL,
                           &err);
    }
    if (r != TT_OK) {
        assert_true(r == TT_EINVALID || r == TT_ETOOLARGE);
        return tt_arena_printf(fixture->arena, "%s", tt_err_cause(&err));
    }
    for (uint32_t i = 0; i < graph.resource_count; i++) {
        tt_buf_printf(&text, "%s%.*s", i > 0 ? " " : "",
                      TT_STR_ARG(graph.resources[graph.order[i]].name));
    }
    return tt_arena_strndup(fixture->arena, text.ptr, text.len);
}

#define MAP(name, data)                                                                            \
    "{\"name\":\"" name                                                                            \
    "\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"data\":{" data "}}}"
#define WEB(name, spec)                                                                            \
    "{\"name\":\"" name "\",\"object\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\","       \
    "\"spec\":{" spec ",\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{" \
    "\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}}"
#define ALL(resources) "{\"resources\":[" resources "]}"
#define OUTPUT(of)     "{\"resources\":[],\"outputs\":{\"x\":\"${" of "}\"}}"
#define AT(index)      "spec.resources[" index "].object"

static const struct {
    const char *what, *spec, *expected;
} cases[] = {
    {"no references: the listed order", ALL(MAP("b", "") "," MAP("a", "")), "b a"},
    {"dependencies come first, including those inside strings",
     ALL(MAP("a", "\"x\":\"at ${b.data.y}!\"") "," MAP("b", "\"y\":\"1\"")), "b a"},
    {"a number is converted for a string field",
     ALL(MAP("a", "\"x\":\"${w.status.replicas}\"") "," WEB("w", "\"replicas\":2")), "w a"},
    {"a kind served in two versions is unambiguous",
     ALL(MAP("a", "\"x\":\"${horizontalpodautoscaler/h:metadata.uid}\"")), "a"},
    {"an escaped reference is a literal", ALL(MAP("a", "\"x\":\"$${HOME}\"")), "a"},
    {"an unknown resource", ALL(MAP("a", "\"x\":\"${HOME.x}\"")),
     AT("0") ".data.x: HOME.x: no such resource; write $${ for a literal ${"},
    {"an invalid reference", ALL(MAP("a", "\"x\":\"${HOME}\"")),
     AT("0") ".data.x: HOME: invalid reference: use NAME.FIELD, parameters.NAME or "
             "KIND/NAME:FIELD; write $${ for a literal ${"},
    {"a cycle",
     ALL(MAP("a", "\"x\":\"${b.data.y}\"") "," MAP("b", "\"y\":\"${c.data.z}\"") "," MAP(
         "c", "\"z\":\"${b.data.y}\"")),
     AT("1") ": \"b\": b depends on c, c depends on b"},
    {"a self-reference", ALL(MAP("a", "\"x\":\"${a.data.x}\"")), AT("0") ": \"a\": a depends on a"},
    {"a field that the kind does not have", ALL(MAP("a", "\"x\":\"${b.spec.y}\"") "," MAP("b", "")),
     AT("0") ".data.x: ${b.spec.y}: no such field in a ConfigMap"},
    {"a string in an integer field", ALL(WEB("w", "\"replicas\":\"${a.data.x}\"") "," MAP("a", "")),
     AT("0") ".spec.replicas: ${a.data.x}: a string, but the field requires an integer"},
    {"a list inside a string",
     ALL(MAP("a", "\"x\":\"=${w.status.conditions}\"") "," WEB("w", "\"replicas\":1")),
     AT("0") ".data.x: ${w.status.conditions}: a list cannot be used inside a string"},
    {"an unknown field", ALL(WEB("w", "\"replicsa\":1")),
     AT("0") ".spec.replicsa: unknown field \"spec.replicsa\""},
    {"a duplicate name", ALL(MAP("a", "") "," MAP("a", "")),
     "spec.resources[1].name: \"a\": another resource has this name; spec.resources[1].object: "
     "\"a\": another resource is the same object"},
    {"an unknown parameter", ALL(MAP("a", "\"x\":\"${parameters.p}\"")),
     AT("0") ".data.x: parameters.p: no such parameter in spec.parameters"},
    {"a parameter of the wrong type",
     "{\"parameters\":{\"n\":\"two\"},\"resources\":[" WEB("w",
                                                           "\"replicas\":\"${parameters.n}\"") "]}",
     NULL},
    {"Secret data in a ConfigMap", ALL(MAP("a", "\"x\":\"${secret/s:data.k}\"")),
     AT("0") ".data.x: ${secret/s:data.k}: Secret data can only be used in another Secret; " AT(
         "0") ".data.x: ${secret/s:data.k}: base64 bytes, but the field requires a string"},
    {"Secret data in an output", "{\"resources\":[],\"outputs\":{\"x\":\"${secret/s:data.k}\"}}",
     "spec.outputs.x: ${secret/s:data.k}: Secret data can only be used in another Secret"},
    {"a Secret's last-applied annotation in an output",
     OUTPUT("secret/s:metadata.annotations[kubectl.kubernetes.io/last-applied-configuration]"),
     "spec.outputs.x: ${secret/s:metadata.annotations[kubectl.kubernetes.io/"
     "last-applied-configuration]}: Secret data can only be used in another Secret"},
    {"all annotations of a Secret in an output", OUTPUT("secret/s:metadata.annotations"),
     "spec.outputs.x: ${secret/s:metadata.annotations}: Secret data can only be used in another "
     "Secret"},
    {"a Stack's metadata in an output", OUTPUT("stack/s:metadata"),
     "spec.outputs.x: ${stack/s:metadata}: only the status of a Stack can be referenced"},
    {"a StackRevision's spec in an output", OUTPUT("stackrevision/s-1:spec.resources[0].object"),
     "spec.outputs.x: ${stackrevision/s-1:spec.resources[0].object}: this kind may contain "
     "Secrets, so it can only be used in a Secret"},
    {"a single annotation of a Secret is allowed",
     OUTPUT("secret/s:metadata.annotations[example.com/x]"), ""},
    {"a Pod is rejected",
     ALL("{\"name\":\"p\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"Pod\"}}"),
     "spec.resources[0].object.kind: \"Pod\": use a Deployment to create pods"},
    {"an error in a nested Stack",
     ALL("{\"name\":\"s\",\"object\":{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"Stack\","
         "\"spec\":" ALL(MAP("a", "\"x\":\"${b.data.x}\"")) "}}"),
     AT("0") "." AT("0") ".data.x: b.data.x: no such resource; write $${ for a literal ${"},
};

static void each_spec_yields_its_order_or_error(void **state)
{
    size_t failed = 0;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *actual = read_spec(*state, cases[i].spec);
        bool matches = cases[i].expected != NULL ? strcmp(actual, cases[i].expected) == 0
                                                 : strstr(actual, "spec.replicas") != NULL;
        if (!matches) {
            print_error("%s:\n  actual   %s\n  expected %s\n", cases[i].what, actual,
                        cases[i].expected != NULL ? cases[i].expected
                                                  : "something of spec.replicas");
            failed++;
        }
    }
    assert_int_equal(failed, 0);
}

/* Returns the result of read_spec() for `count` ConfigMaps that each use a parameter of 500 kB. */
static const char *read_copies(struct fixture *fixture, unsigned count)
{
    TT_AUTO_BUF struct tt_buf spec;
    tt_buf_init(&spec, 1 << 20);
    tt_buf_printf(&spec, "{\"parameters\":{\"p\":\"%500000s\"},\"resources\":[", "");
    for (unsigned i = 0; i < count; i++) {
        tt_buf_printf(&spec, "%s" MAP("r%u", "\"x\":\"${parameters.p}\""), i > 0 ? "," : "", i);
    }
    tt_buf_c(&spec, "]}");
    return read_spec(fixture, spec.ptr);
}

static void parameter_expansion_is_limited(void **state)
{
    assert_string_equal(read_copies(*state, 3), "r0 r1 r2");
    assert_non_null(strstr(read_copies(*state, 1000), "exceeds 256 MiB"));
}

static void paths_resolve_to_values(void **state)
{
    struct fixture *fixture = *state;
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(fixture->arena,
                                  TT_STR("{\"a\":{\"b.c\":[{\"d\":1},{\"d\":2}]},\"e\":null}"),
                                  &doc, NULL),
                     0);
    yyjson_val *root = yyjson_doc_get_root(doc);
    int64_t value = 0;
    assert_true(tt_json_to_i64(tt_path_value(root, TT_STR("a[b.c][1].d")), &value));
    assert_int_equal(value, 2);
    assert_null(tt_path_value(root, TT_STR("a[b.c][2].d")));
    assert_null(tt_path_value(root, TT_STR("e")));
    assert_null(tt_path_value(root, TT_STR("a[b")));
}

static yyjson_val *parse(struct fixture *fixture, const char *text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(fixture->arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

static struct tt_graph graph_of(struct fixture *fixture, const char *spec)
{
    const struct tt_graph_source source = {.arena = fixture->arena,
                                           .kinds = fixture->kinds,
                                           .ns = TT_STR("default"),
                                           .spec = parse(fixture, spec)};
    struct tt_issues issues;
    struct tt_graph graph;
    tt_issues_init(&issues, fixture->arena);
    assert_int_equal(tt_graph_read(&source, &issues, &graph, NULL), TT_OK);
    return graph;
}

/* Returns `count` copies of `text` in the arena. */
static const char *repeat(struct fixture *fixture, const char *text, size_t count)
{
    TT_AUTO_BUF struct tt_buf all;
    tt_buf_init(&all, 1 << 20);
    for (size_t i = 0; i < count; i++) {
        tt_buf_c(&all, text);
    }
    return tt_arena_strndup(fixture->arena, all.ptr, all.len);
}

static void kinds_are_found_without_a_scan(void **state)
{
    struct fixture *fixture = *state;
    TT_AUTO_FREE struct tt_definition *definitions = tt_xcalloc(1000, sizeof *definitions);
    for (int i = 0; i < 1000; i++) {
        const char *json = tt_arena_printf(
            fixture->arena,
            "{\"spec\":{\"group\":\"g%d.dev\",\"scope\":\"Namespaced\",\"names\":{\"plural\":"
            "\"p%06d\",\"singular\":\"s\",\"kind\":\"K%06d\",\"listKind\":\"L\"},\"versions\":[{"
            "\"name\":\"v1\",\"served\":true,\"storage\":true,"
            "\"schema\":{\"openAPIV3Schema\":{\"type\":\"object\"}}}]}}",
            i, i, i / 2);
        const char *name = tt_arena_printf(fixture->arena, "p%06d.g%d.dev", i, i);
        definitions[i] = (struct tt_definition){tt_str_c(name), tt_str_c(json), 1};
    }
    struct tt_kinds *kinds = tt_kinds_extend(fixture->kinds, definitions, 1000);
    const struct tt_graph graph = {.kinds = kinds};
    assert_non_null(tt_graph_kind(&graph, TT_STR("endpoints")));
    assert_null(tt_graph_kind(&graph, TT_STR("K000003"))); /* ambiguous */
    assert_non_null(tt_graph_kind(&graph, TT_STR("p000007")));
    assert_ptr_equal(tt_graph_kind(&graph, TT_STR("p000007")),
                     tt_kinds_kind(kinds, TT_STR("g7.dev/v1"), TT_STR("K000003")));
    uint64_t began = steps_now();
    assert_non_null(tt_graph_kind(&graph, TT_STR("SECRETS")));
    assert_null(tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("secret")));
    assert_null(tt_kinds_kind(kinds, TT_STR("g7.dev/v1"), TT_STR("K999999")));
    assert_steps_since(began, 100);
    tt_kinds_unref(kinds);
}

static void outputs_visit_the_instances_of_a_loop_once(void **state)
{
    static const char format[] =
        "{\"locals\":{\"keys\":[%s]},\"resources\":[{\"name\":\"a\",\"forEach\":\"${locals.keys}\","
        "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}]}";
    struct fixture *fixture = *state;
    TT_AUTO_BUF struct tt_buf keys;
    tt_buf_init(&keys, 1 << 20);
    for (int i = 0; i < 10; i++) {
        tt_buf_printf(&keys, "%s\"k%d\"", i > 0 ? "," : "", i);
    }
    const struct tt_graph many =
        graph_of(fixture, tt_arena_printf(fixture->arena, format, keys.ptr));
    yyjson_val *outputs = parse(
        fixture, tt_arena_printf(fixture->arena, "\"%s\"", repeat(fixture, "${a.k1.kind}", 20)));
    struct tt_dependency_cache cache;
    assert_true(tt_dependency_cache_init(&cache, &many, outputs, many.arena));
    assert_int_equal(cache.needs[many.resource_count - 1].waiting_count, 1); /* one per visit */
    tt_dependency_cache_fini(&cache);
}

/* Returns the steps for converting a path that names no renamed field. */
static uint64_t convert_path(const struct tt_kind *kind, const char *path, size_t size)
{
    const struct tt_source source = {.kind = kind, .path = tt_str(path, size)};
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 1 << 20);
    uint64_t began = steps_now();
    assert_true(tt_str_eq(tt_path_rename(source.kind, source.path, TT_SPELLING_CURRENT, &buf),
                          source.path));
    return steps_now() - began;
}

static void long_paths_are_not_searched_for_renamed_fields(void **state)
{
    struct fixture *fixture = *state;
    const struct tt_kind *kind =
        tt_kinds_kind(fixture->kinds, TT_STR(TT_STACK_VERSION), TT_STR("Stack"));
    const char *path = repeat(fixture, "a.", 2000);
    assert_in_range(convert_path(kind, path, 3999), 0, 4 * convert_path(kind, path, 39) + 200);
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    (void)ctx;
    (void)arena;
    *ret_text = item->value.bytes;
    return true;
}

static void sensitive_attributes_count_toward_the_cost(void **state)
{
    static const char part[] =
        "{\"metadata\":{\"uid\":\"u\"},\"status\":{\"sensitiveVersion\":1,\"attributes\":{}}}";
    struct fixture *fixture = *state;
    struct tt_graph graph = graph_of(fixture, ALL(MAP("a", "")));
    struct store_fixture store;
    size_t read_size = 0;
    graph.resources[0].ref.group = TT_STR("terraform.tutti.dev");
    assert_int_equal(tt_graph_index(&graph, NULL), TT_OK);
    store_fixture_init(&store);
    store_fixture_put(&store, "o/terraform.tutti.dev/configmaps/default/a", part);
    store_fixture_put(
        &store, "t/effects/u.run",
        tt_arena_printf(fixture->arena, "{\"metadata\":{\"a\":\"%0*d\"}}", 100000, 0));
    const struct tt_stack_world world = {.version = tt_store_version(store.store),
                                         .arena = fixture->arena,
                                         .graph = &graph,
                                         .read_size = &read_size,
                                         .text = text_of};
    yyjson_val *root = parse(fixture, part);
    assert_int_equal(tt_sensitive_reveal(&world, &graph.resources[0].ref, &root, NULL), TT_OK);
    tt_version_unref(world.version);
    store_fixture_fini(&store);
    assert_true(read_size > 100000);
}

static void exhausted_arena_yields_no_partial_graph(void **state)
{
    struct fixture *fixture = *state;
    yyjson_val *spec = parse(
        fixture,
        "{\"resources\":[{\"name\":\"a\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"Secret\"}},"
        "{\"name\":\"b\",\"dependsOn\":[\"a\"],"
        "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"Secret\"}}]}");
    int r = TT_ETOOLARGE;
    for (size_t limit = 64; limit < 1 << 20 && r == TT_ETOOLARGE; limit += 16) {
        struct tt_arena *arena = tt_arena_new(64, limit);
        const struct tt_graph_source source = {
            .arena = arena, .kinds = fixture->kinds, .ns = TT_STR("default"), .spec = spec};
        struct tt_issues issues;
        struct tt_graph graph = {0};
        tt_issues_init(&issues, fixture->arena);
        r = tt_graph_read(&source, &issues, &graph, NULL);
        tt_arena_free(arena);
        assert_ptr_equal(graph.spec, r == TT_OK ? spec : NULL);
    }
    assert_int_equal(r, TT_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_spec_yields_its_order_or_error, setup, teardown),
        cmocka_unit_test_setup_teardown(parameter_expansion_is_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(kinds_are_found_without_a_scan, setup, teardown),
        cmocka_unit_test_setup_teardown(outputs_visit_the_instances_of_a_loop_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(long_paths_are_not_searched_for_renamed_fields, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(sensitive_attributes_count_toward_the_cost, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(exhausted_arena_yields_no_partial_graph, setup, teardown),
        cmocka_unit_test_setup_teardown(paths_resolve_to_values, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
