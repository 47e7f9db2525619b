/* Tests that the work and the memory for a hostile Stack or Stack annotation are bounded. */
#include <setjmp.h>
#include <stdarg.h>

#include "model/stack/diff.h"
#include "model/stack/evaluate.h"
#include "model/stack/expired.h"
#include "model/stack/plan.h"
#include "tests/support/store_fixture.h"

#include <cmocka.h>

#define CONFIG_MAP "\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\""

struct fixture {
    struct store_fixture store;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
    struct tt_buf text; /* the input under construction */
};

static int setup(void **state)
{
    struct fixture *fixture = TT_NEW(struct fixture);
    store_fixture_init(&fixture->store);
    assert_int_equal(tt_registry_new(&fixture->registry, NULL), TT_OK);
    fixture->kinds = tt_registry_get(fixture->registry);
    fixture->arena = tt_arena_new(64 << 10, 64 << 20);
    tt_buf_init(&fixture->text, TT_JSON_SIZE_MAX);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    tt_buf_fini(&fixture->text);
    tt_kinds_unref(fixture->kinds);
    tt_registry_free(fixture->registry);
    tt_arena_free(fixture->arena);
    store_fixture_fini(&fixture->store);
    tt_free(fixture);
    return 0;
}

/* Parses the fixture's text and empties it. */
static yyjson_val *take_parsed(struct fixture *fixture)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(fixture->arena, tt_buf_view(&fixture->text), &doc, NULL), TT_OK);
    tt_buf_reset(&fixture->text);
    return yyjson_doc_get_root(doc);
}

static void repeat(struct fixture *fixture, const char *text, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        tt_buf_c(&fixture->text, text);
    }
}

/* ---- inventories ---- */

/* Returns the name of the Stack that manages the Job default/job if its annotation is `mark`. */
static struct tt_str stack_of_job(struct fixture *fixture, const char *mark)
{
    const struct tt_object_ref ref = {TT_STR("batch"), TT_STR("jobs"), TT_STR("default"),
                                      TT_STR("job")};
    struct tt_stack_id stack;
    uint64_t scanned_size = 0;
    tt_buf_printf(&fixture->text,
                  "{\"metadata\":{\"annotations\":{\"" TT_STACK_ANNOTATION "\":\"%s\"}}}", mark);
    yyjson_val *job = take_parsed(fixture);
    struct tt_version *version = tt_store_version(fixture->store.store);
    int r = tt_expired_find_stack(version, &ref, job, &scanned_size, &stack, NULL);
    tt_version_unref(version);
    assert_int_equal(r, TT_OK);
    assert_true(stack.name.len > 0 || scanned_size == 0);
    return stack.name;
}

static void put_job_row(struct fixture *fixture)
{
    const struct tt_txn_op op = {
        .kind = TT_OP_PUT,
        .key = TT_STR("t/" TT_STACK_TABLE "/default.shop.jobs[a.b]"),
        .value = {.codec = TT_CODEC_JSON,
                  .bytes = TT_STR("{\"group\":\"batch\",\"resource\":\"jobs\","
                                  "\"namespace\":\"default\",\"name\":\"job\"}")}};
    (void)store_fixture_op(&fixture->store, &op);
    assert_true(tt_str_eq_c(stack_of_job(fixture, "default/shop"), "shop"));
}

static void overlong_stack_name_has_no_inventory(void **state)
{
    struct fixture *fixture = *state;
    put_job_row(fixture);
    const char *mark = tt_arena_printf(fixture->arena, "default/%0*d", TT_OBJECT_KEY_SIZE_MAX, 0);
    assert_int_equal(stack_of_job(fixture, mark).len, 0);
}

static void stack_name_with_a_dot_has_no_inventory(void **state)
{
    put_job_row(*state);
    assert_int_equal(stack_of_job(*state, "default/shop.jobs[a").len, 0);
    assert_int_equal(stack_of_job(*state, "default.shop/jobs[a").len, 0);
}

/* ---- graphs ---- */

/* Reads the spec in the fixture's text. */
static int read_graph(struct fixture *fixture, size_t *work, struct tt_graph *ret_graph)
{
    struct tt_issues issues;
    tt_issues_init(&issues, fixture->arena);
    const struct tt_graph_source source = {.arena = fixture->arena,
                                           .kinds = fixture->kinds,
                                           .ns = TT_STR("default"),
                                           .spec = take_parsed(fixture),
                                           .work = work};
    return tt_graph_read(&source, &issues, ret_graph, NULL);
}

/* Completes the last resource as "loop" with `count` instances, and ends the spec. */
static void write_loop(struct fixture *fixture, unsigned count)
{
    tt_buf_c(&fixture->text, "\"name\":\"loop\",\"forEach\":\"${locals.keys}\"}],");
    tt_buf_c(&fixture->text, "\"locals\":{\"keys\":[");
    for (unsigned i = 0; i < count; i++) {
        tt_buf_printf(&fixture->text, "%s\"k%u\"", i > 0 ? "," : "", i);
    }
    tt_buf_c(&fixture->text, "]}}");
}

static void depends_on_stops_at_the_cost_limit(void **state)
{
    enum { INSTANCES = 1000, LEFT = 4 << 20 };
    struct fixture *fixture = *state;
    struct tt_graph graph;
    size_t work = TT_STACK_READ_SIZE_MAX - LEFT;
    tt_buf_c(&fixture->text, "{\"resources\":[{\"name\":\"a\",\"dependsOn\":[");
    repeat(fixture, "\"loop\",", 2 * LEFT / INSTANCES);
    tt_buf_c(&fixture->text,
             "\"loop\"],\"object\":{" CONFIG_MAP "}},{\"object\":{" CONFIG_MAP "},");
    write_loop(fixture, INSTANCES);
    assert_int_equal(read_graph(fixture, &work, &graph), TT_EINVALID);
    assert_in_range(work, TT_STACK_READ_SIZE_MAX, TT_STACK_READ_SIZE_MAX + INSTANCES);
}

static void expressions_of_each_instance_count_toward_the_cost(void **state)
{
    enum { INSTANCES = 20, TEXT_SIZE = 9000 };
    struct fixture *fixture = *state;
    struct tt_graph graph;
    size_t work = 0;
    tt_buf_c(&fixture->text, "{\"resources\":[{\"object\":{" CONFIG_MAP ",\"data\":{\"a\":\"${");
    repeat(fixture, ".a(", TEXT_SIZE / 3);
    tt_buf_c(&fixture->text, "}\"}},");
    write_loop(fixture, INSTANCES);
    assert_int_equal(read_graph(fixture, &work, &graph), TT_OK);
    assert_true(work >= INSTANCES * TEXT_SIZE * TT_EXPRESSION_STEP_SIZE);
}

/* Validates `depth` nested Stacks whose locals take 6 MB each. */
static int check_nested(struct fixture *fixture, unsigned depth)
{
    struct tt_graph graph;
    struct tt_issues issues;
    tt_buf_c(&fixture->text, "{");
    for (unsigned level = 0; level < depth; level++) {
        tt_buf_printf(&fixture->text,
                      "\"resources\":[{\"name\":\"s%u\",\"object\":{\"kind\":\"Stack\","
                      "\"apiVersion\":\"" TT_STACK_VERSION "\",\"spec\":{"
                      "\"locals\":{\"a\":\"%0*d\"",
                      level, 100000, 0);
        for (unsigned i = 0; i < 60; i++) {
            tt_buf_printf(&fixture->text, ",\"b%u\":\"${locals.a}\"", i);
        }
        tt_buf_c(&fixture->text, level + 1 < depth ? "}," : "}");
    }
    repeat(fixture, "}}}]", depth);
    tt_buf_c(&fixture->text, "}");
    assert_int_equal(read_graph(fixture, NULL, &graph), TT_OK);
    tt_issues_init(&issues, fixture->arena);
    return tt_graph_check(&graph, NULL, NULL, &issues, NULL, NULL);
}

static void nested_stacks_share_a_memory_limit(void **state)
{
    assert_int_equal(check_nested(*state, 2), TT_OK);
    assert_int_not_equal(check_nested(*state, 4), TT_OK);
}

/* The digits of a number count too. */
static void interpolation_stops_at_the_size_limit(void **state)
{
    struct fixture *fixture = *state;
    struct tt_graph graph;
    yyjson_mut_val *value = NULL;
    tt_buf_printf(&fixture->text, "{\"parameters\":{\"p\":1%0*d}}", 100000, 0);
    assert_int_equal(read_graph(fixture, NULL, &graph), TT_OK);
    tt_buf_c(&fixture->text, "[");
    repeat(fixture, "\"${parameters.p}\",", 200);
    tt_buf_c(&fixture->text, "0]");
    struct tt_interpolate interp = {.graph = &graph, .doc = tt_json_new(fixture->arena)};
    assert_int_equal(tt_interpolate(&interp, NULL, take_parsed(fixture), NULL, &value, NULL),
                     TT_ETOOLARGE);
}

/* ---- diffs ---- */

static yyjson_mut_val *take_mutable(struct fixture *fixture)
{
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(tt_json_mutable(fixture->arena, take_parsed(fixture), &doc, NULL), TT_OK);
    return yyjson_mut_doc_get_root(doc);
}

/* Returns the number of fields in which the Stack in the fixture's text differs from `before`. */
static size_t count_differences(struct fixture *fixture, yyjson_mut_val *before,
                                yyjson_mut_val *secrets)
{
    yyjson_mut_doc *doc = tt_json_new(fixture->arena);
    struct tt_diff diff = {
        .kind = tt_kinds_kind(fixture->kinds, TT_STR(TT_STACK_VERSION), TT_STR("Stack")),
        .before = before,
        .after = take_mutable(fixture),
        .secrets = secrets};
    assert_int_equal(tt_diff(&diff, doc, yyjson_mut_arr(doc), NULL), TT_OK);
    return diff.count;
}

static void write_resources(struct fixture *fixture, int first, int step, int count)
{
    tt_buf_c(&fixture->text, "{\"spec\":{\"resources\":[");
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&fixture->text, "%s{\"name\":\"r%d\"}", i > 0 ? "," : "", first + i * step);
    }
    tt_buf_c(&fixture->text, "]}}");
}

static void items_of_a_long_list_are_matched_in_any_order(void **state)
{
    enum { COUNT = 5000 };
    write_resources(*state, 1, 1, COUNT);
    yyjson_mut_val *before = take_mutable(*state);
    write_resources(*state, COUNT, -1, COUNT);
    assert_int_equal(count_differences(*state, before, NULL), 0);
}

/* A container's env can repeat a name, and the last item wins. */
static void added_item_with_a_repeated_key_is_a_difference(void **state)
{
    write_resources(*state, 1, 0, 1);
    yyjson_mut_val *before = take_mutable(*state);
    write_resources(*state, 1, 0, 2);
    assert_int_equal(count_differences(*state, before, NULL), 1);
}

/* ---- plans ---- */

static uint64_t fake_cpu_ns;

/* Makes each object of a plan take one second. */
static uint64_t tick(void)
{
    return fake_cpu_ns += 1000000000;
}

static uint64_t *tenant_counter(void *ctx, const struct tt_object_ref *ref)
{
    return tt_str_eq_c(ref->ns, "tenant") ? ctx : NULL;
}

/* Plans the objects in the fixture's text. */
static int plan(struct fixture *fixture, struct tt_plan_source source, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(fixture->store.store);
    yyjson_mut_val *result = NULL;
    source.version = version;
    source.kinds = fixture->kinds;
    source.ns = TT_STR("default");
    source.objects = take_parsed(fixture);
    tt_err_init(err);
    return tt_plan_create(&source, tt_json_new(fixture->arena), &result, err);
}

/* Writes a list with a Stack that has `count` ConfigMaps in `ns`, with the value `value`. */
static void write_stack(struct fixture *fixture, unsigned count, const char *ns, const char *value)
{
    tt_buf_printf(
        &fixture->text,
        "[{\"apiVersion\":\"" TT_STACK_VERSION
        "\",\"kind\":\"Stack\",\"metadata\":{\"name\":\"s\"},"
        "\"spec\":{\"resources\":[{\"name\":\"a\",\"forEach\":\"${range(%u).map(i, string(i))}\","
        "\"object\":{" CONFIG_MAP
        ",\"metadata\":{\"namespace\":\"%s\"},\"data\":{\"a\":\"%s\"}}}]}}]",
        count, ns, value);
}

static void plan_of_a_stack_stops_at_its_cpu_limit(void **state)
{
    uint64_t tenant_ns = 0;
    const struct tt_plan_source source = {
        .cpu_ns = tick, .cpu_counter = tenant_counter, .ctx = &tenant_ns};
    struct tt_err err;
    write_stack(*state, 3, "default", "");
    assert_int_equal(plan(*state, source, &err), TT_OK);

    write_stack(*state, 100, "default", "");
    fake_cpu_ns = 0;
    assert_int_equal(plan(*state, source, &err), TT_ETOOLARGE);
    assert_non_null(strstr(tt_err_cause(&err), "4 s of CPU time"));
    assert_in_range(fake_cpu_ns, TT_STACK_CPU_NS_MAX, 2 * TT_STACK_CPU_NS_MAX);

    write_stack(*state, 100, "tenant", "");
    assert_int_equal(plan(*state, source, &err), TT_OK);
    assert_int_equal(tenant_ns, UINT64_C(100000000000));
}

static void plan_of_plain_objects_stops_at_its_cpu_limit(void **state)
{
    struct fixture *fixture = *state;
    struct tt_err err;
    for (int i = 0; i < 10; i++) {
        tt_buf_printf(&fixture->text, "%c{" CONFIG_MAP ",\"metadata\":{\"name\":\"a%d\"}}",
                      i == 0 ? '[' : ',', i);
    }
    tt_buf_c(&fixture->text, "]");
    assert_int_equal(plan(fixture, (struct tt_plan_source){.cpu_ns = tick}, &err), TT_ETOOLARGE);
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    (void)ctx, (void)arena;
    *ret_text = item->value.bytes;
    return true;
}

static void complete_plan_fails_at_the_cost_limit(void **state)
{
    struct fixture *fixture = *state;
    struct tt_err err;
    const char *json =
        tt_arena_printf(fixture->arena, "{\"data\":{\"a\":\"b\",\"large\":\"%01000000d\"}}", 0);
    const struct tt_txn_op op = {.kind = TT_OP_PUT,
                                 .key = TT_STR("o/core/configmaps/default/large"),
                                 .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(json)}};
    (void)store_fixture_op(&fixture->store, &op);
    for (int must_be_complete = 0; must_be_complete <= 1; must_be_complete++) {
        const struct tt_plan_source source = {.text = text_of,
                                              .must_be_complete = must_be_complete};
        write_stack(fixture, 600, "default", "${configmap/large:data.a}");
        assert_int_equal(plan(fixture, source, &err), must_be_complete ? TT_EINVALID : TT_OK);
    }
    assert_non_null(strstr(tt_err_cause(&err), "total cost limit"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(overlong_stack_name_has_no_inventory, setup, teardown),
        cmocka_unit_test_setup_teardown(stack_name_with_a_dot_has_no_inventory, setup, teardown),
        cmocka_unit_test_setup_teardown(depends_on_stops_at_the_cost_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(expressions_of_each_instance_count_toward_the_cost, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(interpolation_stops_at_the_size_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(nested_stacks_share_a_memory_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(items_of_a_long_list_are_matched_in_any_order, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(added_item_with_a_repeated_key_is_a_difference, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(plan_of_a_stack_stops_at_its_cpu_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(plan_of_plain_objects_stops_at_its_cpu_limit, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(complete_plan_fails_at_the_cost_limit, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
