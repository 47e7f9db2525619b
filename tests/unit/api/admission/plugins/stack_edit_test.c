/* A plan omits the resources that an edit does not change (model/stack/edit.h). Tests with random
 * edits that the plan's line for the Stack, including the admission result, matches that of the
 * full write. */
#include "tests/support/random.h"

#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/stack.h"
#include "model/stack/plan_output.h"
#include "tests/support/default_rbac.h"

enum { RUNS = 1500, RESOURCES_MAX = 8, NAMES = 10, TEXT_MAX = 1 << 16 };
#define KEY "o/infra.tutti.dev/stacks/shop/s"

/* Resource members besides name and object. The first GOOD_OPTIONS entries are valid. */
static const char *const options[] = {"",
                                      ",\"deletionPolicy\":\"Delete\"",
                                      ",\"deletionPolicy\":\"Retain\"",
                                      ",\"protect\":true",
                                      ",\"protect\":false",
                                      ",\"dependsOn\":[]",
                                      ",\"adopt\":null",
                                      ",\"dependsOn\":[\"r0\"]",
                                      ",\"deletionPolicy\":\"Later\"",
                                      ",\"protekt\":true"};
#define MAP(more)   "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"" more "}"
#define STACK       "\"apiVersion\":\"" TT_STACK_VERSION "\",\"kind\":\"Stack\""
#define INNER(more) "{" STACK ",\"spec\":{\"resources\":[" more "]}}"
static const char *const objects[] = {
    MAP(",\"data\":{\"a\":\"1\"}"),
    MAP(",\"data\":{\"a\":\"1\",\"b\":\"2\"}"),
    MAP(",\"data\":{\"b\":\"2\",\"a\":\"1\"}"),
    MAP(",\"data\":null"),
    INNER(""),
    INNER("{\"name\":\"in\",\"protect\":true,\"object\":" MAP("") "}"),
    MAP(",\"data\":{\"a\":\"${r0.data.a}\"}"), /* r0 is initially a ConfigMap */
    MAP(",\"data\":{\"a\":\"${parameters.p}\"}"),
    MAP(",\"dada\":{}"),
    "{\"apiVersion\":\"v1\",\"kind\":\"Secret\"}", /* eve may not create Secrets */
};
static const char *const heads[] = {"\"parameters\":{\"p\":\"1\"},",
                                    "\"parameters\":{\"p\":\"2\"},\"driftLimit\":3,",
                                    "\"parameters\":{\"p\":[]},", "\"driftLimit\":0,", ""};
enum { GOOD_OPTIONS = 7, GOOD_OBJECTS = 8, GOOD_HEADS = 2 };
#define COUNT(list) (sizeof(list) / sizeof(list)[0])

struct resource {
    uint64_t name, option, object; /* name number; indexes into options and objects */
};
struct stack_spec {
    struct resource resources[RESOURCES_MAX + 3]; /* in order; edits add at most three */
    size_t count;
    uint64_t head; /* index into heads */
};
struct harness {
    struct tt_rng rng;             /* shared by all runs */
    struct store_fixture store;    /* per run */
    struct tt_arena *arena;        /* owned; reset after each run */
    struct tt_admission admission; /* as the user eve */
    unsigned trimmed_count;        /* runs that omitted resources */
    unsigned rejected_count;       /* such runs that admission rejected */
};

static struct stack_spec random_spec(struct tt_rng *rng)
{
    struct stack_spec spec = {.count = tt_rng_below(rng, RESOURCES_MAX + 1),
                              .head = tt_rng_below(rng, GOOD_HEADS)};
    for (size_t i = 0; i < spec.count; i++) {
        spec.resources[i] =
            (struct resource){i, tt_rng_below(rng, GOOD_OPTIONS), tt_rng_below(rng, GOOD_OBJECTS)};
    }
    spec.resources[0].object = 0;
    return spec;
}

static void edit(struct tt_rng *rng, struct stack_spec *spec)
{
    struct resource *all = spec->resources;
    size_t at = tt_rng_below(rng, spec->count + 1), behind = spec->count - at;
    const struct resource was = all[at];
    uint64_t how = behind > 0 ? tt_rng_below(rng, 6) : tt_rng_below(rng, 2);
    if (how == 0) {
        spec->head = tt_rng_below(rng, COUNT(heads));
    } else if (how == 1) {
        memmove(&all[at + 1], &all[at], behind * sizeof *all);
        all[at] = (struct resource){.name = tt_rng_below(rng, NAMES)};
        spec->count++;
    } else if (how == 2) {
        memmove(&all[at], &all[at + 1], (behind - 1) * sizeof *all);
        spec->count--;
    } else if (how == 3) {
        all[at] = all[0];
        all[0] = was;
    } else if (how == 4) {
        all[at].option = tt_rng_below(rng, COUNT(options));
    } else {
        all[at].object = tt_rng_below(rng, COUNT(objects));
    }
}

static struct tt_stack_resource stack_resource_of(const struct harness *harness,
                                                  const struct stack_spec *spec)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_printf(&text, "{" STACK ",\"metadata\":{\"name\":\"s\"},\"spec\":{%s\"resources\":[",
                  heads[spec->head]);
    for (size_t i = 0; i < spec->count; i++) {
        const struct resource *resource = &spec->resources[i];
        tt_buf_printf(&text, "%s{\"name\":\"r%u\"%s,\"object\":%s}", i > 0 ? "," : "",
                      (unsigned)resource->name, options[resource->option],
                      objects[resource->object]);
    }
    tt_buf_c(&text, "]}}");
    assert_int_equal(tt_json_read(harness->arena, tt_buf_view(&text), &doc, NULL), TT_OK);
    return (struct tt_stack_resource){
        .object = yyjson_doc_get_root(doc),
        .kind = tt_kinds_kind(harness->admission.kinds, TT_STR(TT_STACK_VERSION), TT_STR("Stack")),
        .ref = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), TT_STR("shop"), TT_STR("s")}};
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    (void)ctx;
    (void)arena;
    *ret_text = item->value.bytes;
    return true;
}

static struct tt_stack_world world_of(const struct harness *harness)
{
    static const struct tt_graph nothing;
    return (struct tt_stack_world){.version = harness->admission.version,
                                   .arena = harness->arena,
                                   .graph = &nothing,
                                   .text = text_of};
}

/* Stores the Stack as applied: the controller has created all resources but has not yet recorded
 * their retention. */
static void store_applied_stack(struct harness *harness, const struct stack_spec *spec)
{
    TT_AUTO_BUF struct tt_buf text;
    const struct tt_object_create params = {.ns = TT_STR("shop"),
                                            .uid = "00000000-0000-0000-0000-000000000000",
                                            .name_suffix = "xxxxx"};
    const struct tt_stack_world world = world_of(harness);
    const struct tt_stack_resource part = stack_resource_of(harness, spec);
    struct tt_issues issues;
    struct tt_stack_change step;
    uint32_t splice;
    tt_buf_init(&text, TEXT_MAX);
    tt_issues_init(&issues, harness->arena);
    assert_int_equal(tt_stack_change_find(&world, &part, &step, NULL), TT_OK);
    assert_int_equal(tt_object_adopt(&step.desired, TT_FIELDS_STRICT, &issues, NULL), TT_OK);
    assert_int_equal(tt_object_prepare_create(&step.desired, &params, NULL), TT_OK);
    assert_int_equal(tt_object_encode(&step.desired, &text, &splice, NULL), TT_OK);
    (void)store_fixture_put(&harness->store, KEY, text.ptr);
    for (unsigned i = 0; i < spec->count; i++) {
        const struct tt_txn_op row = {
            .kind = TT_OP_PUT,
            .key = tt_str_c(tt_arena_printf(harness->arena, "t/" TT_STACK_TABLE "/shop.s.r%u", i)),
            .value = {.codec = TT_CODEC_JSON,
                      .bytes = tt_str_c(tt_arena_printf(
                          harness->arena,
                          "{\"kind\":\"ConfigMap\",\"group\":\"\",\"resource\":\"configmaps\","
                          "\"namespace\":\"shop\",\"name\":\"r%u\"}",
                          i))}};
        (void)store_fixture_op(&harness->store, &row);
    }
}

/* Returns the first line of a plan, which describes the Stack itself. The result is allocated in
 * the arena. */
static const char *first_line(const struct harness *harness, yyjson_mut_val *changes)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_MAX);
    tt_json_mut_write(&text, yyjson_mut_arr_get_first(changes));
    return tt_arena_strndup(harness->arena, text.ptr, text.len);
}

/* Returns the Stack's line for the full write, which merges, validates and admits all resources. */
static const char *line_of_full_write(struct harness *harness, const struct tt_stack_resource *part)
{
    const struct tt_stack_world world = world_of(harness);
    const struct tt_plan_source source = {.kinds = harness->admission.kinds, .is_full = true};
    struct tt_plan_output lines = {
        .source = &source, .doc = tt_json_new(harness->arena), .scratch = harness->arena};
    struct tt_stack_change step;
    struct tt_err cause;
    tt_err_init(&cause);
    lines.changes = yyjson_mut_arr(lines.doc);
    assert_int_equal(tt_stack_change_find(&world, part, &step, NULL), TT_OK);
    if (step.kind == TT_STACK_UPDATE &&
        admission_stack_plugin.on_update(&harness->admission, &step.desired, &step.old, &cause) !=
            TT_OK) {
        step.kind = TT_STACK_REJECTED;
        char why[TT_ERR_FRAME_MAX * TT_ERR_MSG_SIZE];
        step.why = tt_arena_strndup(harness->arena, why, tt_err_format(&cause, why, sizeof why));
    }
    assert_int_equal(tt_plan_output_add_change(&lines, &world, &step, NULL), TT_OK);
    if (step.kind == TT_STACK_UPDATE) { /* unchecked resources are valid too */
        assert_int_equal(admission_stack_plugin.on_create(&harness->admission, &step.desired, NULL),
                         TT_OK);
    }
    return first_line(harness, lines.changes);
}

static int admit(void *ctx, const struct tt_plan_write *write, struct tt_err *err)
{
    struct harness *harness = ctx;
    struct tt_object object = *write->object;
    int r = admission_stack_edit(&harness->admission, &object, write->old, write->edit, err);
    bool is_trimmed = yyjson_mut_arr_size(tt_json_mut_get(object.root, "spec.resources")) <
                      write->edit->graph->resource_count;
    harness->trimmed_count += is_trimmed;
    harness->rejected_count += is_trimmed && r != TT_OK;
    return r;
}

static const char *line_of_plan(struct harness *harness, const struct tt_stack_resource *part)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    yyjson_mut_val *plan = NULL;
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_char(&text, '[');
    tt_json_write(&text, part->object);
    tt_buf_char(&text, ']');
    assert_int_equal(tt_json_read(harness->arena, tt_buf_view(&text), &doc, NULL), TT_OK);
    const struct tt_plan_source source = {.version = harness->admission.version,
                                          .kinds = harness->admission.kinds,
                                          .ns = TT_STR("shop"),
                                          .objects = yyjson_doc_get_root(doc),
                                          .is_full = true,
                                          .text = text_of,
                                          .admit = admit,
                                          .ctx = harness};
    assert_int_equal(tt_plan_create(&source, tt_json_new(harness->arena), &plan, NULL), TT_OK);
    return first_line(harness, yyjson_mut_obj_get(plan, "changes"));
}

static void run(struct harness *harness, const struct tt_kinds *kinds)
{
    const struct tt_subject eve = {.kind = TT_SUBJECT_USER, .user = TT_STR("eve")};
    store_fixture_init(&harness->store);
    (void)store_fixture_put(
        &harness->store, TT_RBAC_PREFIX "clusterroles//eve",
        "{\"kind\":\"ClusterRole\",\"metadata\":{\"name\":\"eve\"},\"rules\":[{\"verbs\":[\"*\"],"
        "\"apiGroups\":[\"*\"],\"resources\":[\"configmaps\",\"stacks\"]}]}");
    (void)store_fixture_put(
        &harness->store, TT_RBAC_PREFIX "clusterrolebindings//eve",
        "{\"kind\":\"ClusterRoleBinding\",\"metadata\":{\"name\":\"eve\"},\"roleRef\":{"
        "\"apiGroup\":\"rbac.authorization.k8s.io\",\"kind\":\"ClusterRole\",\"name\":\"eve\"},"
        "\"subjects\":[{\"kind\":\"User\",\"apiGroup\":\"rbac.authorization.k8s.io\","
        "\"name\":\"eve\"}]}");
    struct tt_rbac *rbac = rbac_of(&harness->store);
    struct tt_version *empty = tt_store_version(harness->store.store);
    struct stack_spec spec = random_spec(&harness->rng);
    harness->admission = (struct tt_admission){
        .version = empty, .arena = harness->arena, .subject = &eve, .rbac = rbac, .kinds = kinds};
    store_applied_stack(harness, &spec);
    harness->admission.version = tt_store_version(harness->store.store);
    for (uint64_t left = tt_rng_below(&harness->rng, 4); left > 0; left--) {
        edit(&harness->rng, &spec);
    }
    const struct tt_stack_resource part = stack_resource_of(harness, &spec);
    assert_string_equal(line_of_plan(harness, &part), line_of_full_write(harness, &part));
    tt_version_unref(harness->admission.version);
    tt_version_unref(empty);
    tt_rbac_unref(rbac);
    store_fixture_fini(&harness->store);
    tt_arena_reset(harness->arena);
}

static void plan_of_any_edit_matches_full_write(void **state)
{
    struct harness harness = {.arena = tt_arena_new(1 << 16, 1 << 26)};
    struct tt_registry *registry = NULL;
    (void)state;
    tt_rng_seed(&harness.rng, test_seed("stack_edit"));
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    for (unsigned i = 0; i < RUNS; i++) {
        run(&harness, kinds);
    }
    assert_true(harness.trimmed_count > RUNS / 10);
    assert_true(harness.rejected_count > 0);
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    tt_arena_free(harness.arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plan_of_any_edit_matches_full_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
