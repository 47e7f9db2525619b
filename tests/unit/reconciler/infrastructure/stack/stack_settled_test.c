/* Tests that the row in which the Stack controller records its last settled state never changes a
 * plan. After any edits, drift and passes, the plan for any desired state equals the plan computed
 * without that row. */
#include "tests/support/random.h"

#include "model/stack/plan.h"
#include "model/stack/settled.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#define ROW "t/" TT_SETTLED_TABLE "/default.shop"
enum { RUNS = 8, ROUNDS = 25, RESOURCE_COUNT = 40, TEXT_MAX = 1 << 20, NAME_SIZE = 16 };
enum { OWN = -1, PARAMETER = -2, EXTERNAL = -3 }; /* sources other than a resource */

struct desired_resource {
    int source;         /* an earlier resource, or a constant above */
    unsigned text;      /* used if the source is OWN */
    bool is_removed;    /* not listed in the spec */
    bool is_renamed;    /* its object has another name */
    bool creates_first; /* CreateFirst and immutable */
};
struct desired {
    struct desired_resource resources[RESOURCE_COUNT]; /* "m0", "m1", ... */
    unsigned parameter, policy;                        /* parameter value; drift policy */
};
struct scenario {
    struct world *world;    /* owned */
    struct tt_rng rng;      /* shared by all runs */
    struct tt_arena *arena; /* owned; reset every round */
    struct desired applied; /* last applied state */
    size_t read_count;      /* objects read by the last plan */
};

static unsigned draw(struct scenario *scenario, unsigned below)
{
    return (unsigned)tt_rng_below(&scenario->rng, below);
}

static void write_resource(struct tt_buf *to, const struct desired *desired, int i)
{
    const struct desired_resource *resource = &desired->resources[i];
    bool has_source = resource->source >= 0 && !desired->resources[resource->source].is_removed;
    tt_buf_printf(to,
                  "{\"name\":\"m%d\",%s\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\","
                  "\"immutable\":%s,\"metadata\":{\"name\":\"%c%d\"},\"data\":{\"t\":",
                  i, resource->creates_first ? "\"replacementPolicy\":\"CreateFirst\"," : "",
                  resource->creates_first ? "true" : "false", resource->is_renamed ? 'n' : 'm', i);
    if (has_source) {
        tt_buf_printf(to, "\"${m%d.%s}\"", resource->source,
                      i % 4 == 0 ? "metadata.name" : "data.t");
    } else if (resource->source == PARAMETER) {
        tt_buf_c(to, "\"${parameters.p}\"");
    } else if (resource->source == EXTERNAL) {
        tt_buf_c(to, "\"${configmap/beside:data.t}\"");
    } else {
        tt_buf_printf(to, "\"%u\"", resource->text);
    }
    tt_buf_c(to, "}}}");
}

static yyjson_val *read_json(const struct scenario *scenario, struct tt_str text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(scenario->arena, text, &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

/* Returns a list of objects that contains only the Stack. */
static yyjson_val *objects_of(const struct scenario *scenario, const struct desired *desired)
{
    static const char *const policies[] = {"Repair", "Repair", "Report", "Ignore"};
    TT_AUTO_BUF struct tt_buf text;
    const char *comma = "";
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_printf(&text,
                  "[{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"metadata\":{\"name\":"
                  "\"shop\"},\"spec\":{\"parameters\":{\"p\":\"%u\"},\"driftPolicy\":\"%s\","
                  "\"resources\":[",
                  desired->parameter, policies[desired->policy]);
    for (int i = 0; i < RESOURCE_COUNT; i++) {
        if (!desired->resources[i].is_removed) {
            tt_buf_c(&text, comma);
            write_resource(&text, desired, i);
            comma = ",";
        }
    }
    tt_buf_c(&text, "]}}]");
    return read_json(scenario, tt_buf_view(&text));
}

static int any_source(struct scenario *scenario, unsigned at)
{
    return at > 0 && draw(scenario, 2) == 0 ? (int)draw(scenario, at)
           : draw(scenario, 4) > 0          ? OWN
                                            : PARAMETER - (int)draw(scenario, 2);
}

static void edit(struct scenario *scenario, struct desired *desired)
{
    unsigned at = draw(scenario, RESOURCE_COUNT), how = draw(scenario, 7);
    struct desired_resource *resource = &desired->resources[at];
    resource->source = how == 0 ? any_source(scenario, at) : resource->source;
    resource->text += how == 1;
    resource->is_removed ^= how == 2;
    resource->is_renamed ^= how == 3;
    resource->creates_first ^= how == 4;
    desired->parameter += how == 5;
    desired->policy = how == 6 ? draw(scenario, 4) : desired->policy;
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    struct scenario *scenario = ctx;
    (void)arena;
    scenario->read_count++;
    *ret_text = item->value.bytes;
    return true;
}

/* Applies the Stack as tuttictl does. */
static void apply(struct scenario *scenario)
{
    static const struct tt_graph nothing;
    struct tt_pass *pass = world_pass(scenario->world);
    const struct tt_stack_world world = {.version = pass->version,
                                         .arena = pass->arena,
                                         .graph = &nothing,
                                         .text = text_of,
                                         .ctx = scenario};
    const struct tt_stack_resource resource = {
        .object = yyjson_arr_get_first(objects_of(scenario, &scenario->applied)),
        .kind = tt_kinds_kind(pass->kinds, TT_STR(STACK), TT_STR("Stack")),
        .ref = stack_ref()};
    struct tt_stack_change step;
    struct tt_view view;
    assert_int_equal(tt_stack_change_find(&world, &resource, &step, NULL), TT_OK);
    if (step.kind == TT_STACK_CREATE) {
        assert_int_equal(
            tt_pass_create(pass, resource.kind, resource.ref.ns, step.desired.doc, NULL), 0);
    } else if (step.kind == TT_STACK_UPDATE) {
        assert_int_equal(tt_pass_view(pass, step.item, &view, NULL), TT_OK);
        assert_int_equal(tt_pass_update_admitted(pass, &view, &step.desired, NULL), TT_OK);
    }
    world_commit(scenario->world, pass);
}

/* Returns the plan for `desired`, or for the stored Stack if it is NULL, including unchanged
 * resources. The text is in the arena. */
static const char *plan(struct scenario *scenario, const struct desired *desired)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_pass *pass = world_pass(scenario->world);
    const struct tt_plan_source source = {
        .version = pass->version,
        .kinds = pass->kinds,
        .ns = TT_STR("default"),
        .objects = desired != NULL ? objects_of(scenario, desired) : NULL,
        .stacks = desired == NULL ? read_json(scenario, TT_STR("[\"shop\"]")) : NULL,
        .is_full = true,
        .text = text_of,
        .ctx = scenario};
    yyjson_mut_val *root = NULL;
    tt_buf_init(&text, TEXT_MAX);
    scenario->read_count = 0;
    assert_int_equal(tt_plan_create(&source, tt_json_new(scenario->arena), &root, NULL), TT_OK);
    tt_json_mut_write(&text, root);
    tt_pass_free(pass);
    return tt_arena_strndup(scenario->arena, text.ptr, text.len);
}

/* Replaces the row with `text`, or deletes it if `text` is NULL. Returns the previous text in the
 * arena, or NULL if there was no row. */
static const char *swap_row(struct scenario *scenario, const char *text)
{
    TT_AUTO_BUF struct tt_buf json;
    struct tt_pass *pass = world_pass(scenario->world);
    const struct tt_item *row = tt_version_get(pass->version, TT_STR(ROW));
    const char *was =
        row != NULL ? tt_arena_strndup(scenario->arena, row->value.bytes.ptr, row->value.bytes.len)
                    : NULL;
    const struct tt_str table = TT_STR(TT_SETTLED_TABLE), id = TT_STR("default.shop");
    tt_buf_init(&json, TEXT_MAX);
    tt_buf_c(&json, text != NULL ? text : "");
    assert_int_equal(text != NULL ? tt_pass_put_row(pass, table, id, &json, NULL)
                                  : tt_pass_remove_row(pass, table, id, NULL),
                     TT_OK);
    world_commit(scenario->world, pass);
    return was;
}

/* Asserts that the plan is the same with and without the row. Returns true if the row saved
 * reads. */
static bool plan_twice(struct scenario *scenario, const struct desired *desired)
{
    const char *with = plan(scenario, desired);
    size_t read_count = scenario->read_count;
    const char *row = swap_row(scenario, NULL);
    assert_string_equal(with, plan(scenario, desired));
    (void)swap_row(scenario, row); /* returns NULL: the row was just deleted */
    return read_count < scenario->read_count;
}

static void cause_drift(struct tt_object *map)
{
    const char *text =
        tt_arena_printf(map->arena, "%.*s!", TT_STR_ARG(tt_json_mut_get_str(map->root, "data.t")));
    bool is_fixed = yyjson_mut_is_true(yyjson_mut_obj_get(map->root, "immutable"));
    assert_true(tt_json_set_str(map->doc, map->root, is_fixed ? "metadata.annotations.t" : "data.t",
                                tt_str_c(text)));
}

static void disturb(struct scenario *scenario)
{
    char name[NAME_SIZE];
    unsigned what = draw(scenario, 6);
    (void)snprintf(name, sizeof name, "m%u", draw(scenario, RESOURCE_COUNT));
    if (what == 0) {
        edit(scenario, &scenario->applied);
        apply(scenario);
    } else if (what == 1) {
        world_edit(scenario->world, map_ref("beside"), cause_drift);
    } else if (what == 2 && exists(scenario->world, map_ref(name))) {
        world_delete(scenario->world, map_ref(name));
    } else if (exists(scenario->world, map_ref(name))) {
        world_edit(scenario->world, map_ref(name), cause_drift);
    }
}

static void begin(struct scenario *scenario)
{
    void *world = NULL;
    assert_int_equal(setup(&world), 0);
    scenario->world = world;
    scenario->arena = tt_arena_new(1 << 16, 1 << 26);
    world_create(world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"beside\"},\"data\":{\"t\":\"b\"}}");
    apply(scenario);
    world_settle(world);
}

static void end(struct scenario *scenario)
{
    tt_arena_free(scenario->arena);
    world_free(scenario->world);
}

static void the_row_changes_no_plan(void **state)
{
    struct scenario scenario = {0};
    unsigned spared_count = 0;
    (void)state;
    tt_rng_seed(&scenario.rng, test_seed("stack_settled"));
    for (unsigned run = 0; run < RUNS; run++) {
        scenario.applied = (struct desired){.policy = run > 0 ? draw(&scenario, 4) : 0};
        for (unsigned i = 0; i < RESOURCE_COUNT; i++) {
            scenario.applied.resources[i] = (struct desired_resource){
                .source = any_source(&scenario, i), .creates_first = draw(&scenario, 5) == 0};
        }
        begin(&scenario);
        for (unsigned round = 0; round < ROUNDS; round++) {
            struct desired desired = scenario.applied;
            for (unsigned left = draw(&scenario, 3); left > 0; left--) {
                edit(&scenario, &desired);
            }
            spared_count += plan_twice(&scenario, &desired);
            spared_count += plan_twice(&scenario, NULL);
            disturb(&scenario);
            scenario.world->passes = 0;
            for (unsigned left = draw(&scenario, 5); left > 0 && world_step(scenario.world, 0);
                 left--) {
            }
            tt_arena_reset(scenario.arena);
        }
        end(&scenario);
    }
    assert_true(spared_count > 0);
}

/* All resources depend on the first. */
static void plan_reads_only_changes_and_the_row_is_cleaned_up(void **state)
{
    struct scenario scenario = {.applied = {.resources = {{.source = OWN}}}};
    struct desired desired = scenario.applied;
    (void)state;
    begin(&scenario);
    assert_non_null(strstr(plan(&scenario, &desired), "\"unchanged\":41"));
    assert_int_equal(scenario.read_count, 1); /* only the Stack */
    desired.resources[7].source = OWN;
    desired.resources[7].text = 1;
    assert_non_null(strstr(plan(&scenario, &desired), "\"unchanged\":39"));
    assert_int_equal(scenario.read_count, 2);
    world_edit(scenario.world, map_ref("m0"), cause_drift);
    assert_non_null(strstr(plan(&scenario, NULL), "\"unchanged\":39"));
    world_delete(scenario.world, stack_ref());
    world_settle(scenario.world);
    assert_null(swap_row(&scenario, NULL));
    end(&scenario);
}

static void forced_deletion_removes_the_blocking_policies(void **state)
{
    struct scenario scenario = {.applied = {.resources = {{.source = OWN}}}};
    TT_AUTO_BUF struct tt_buf json;
    (void)state;
    tt_buf_init(&json, TEXT_MAX);
    tt_buf_c(&json, "{\"policies\":[]}");
    begin(&scenario);
    struct tt_pass *pass = world_pass(scenario.world);
    assert_int_equal(
        tt_pass_put_row(pass, TT_STR("stack-blocked"), TT_STR("default.shop"), &json, NULL), TT_OK);
    world_commit(scenario.world, pass);
    world_edit(scenario.world, stack_ref(), drop_finalizers);
    world_delete(scenario.world, stack_ref());
    world_settle(scenario.world);
    pass = world_pass(scenario.world);
    assert_null(tt_version_get(pass->version, TT_STR("t/stack-blocked/default.shop")));
    world_commit(scenario.world, pass);
    end(&scenario);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_row_changes_no_plan),
        cmocka_unit_test(plan_reads_only_changes_and_the_row_is_cleaned_up),
        cmocka_unit_test(forced_deletion_removes_the_blocking_policies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
