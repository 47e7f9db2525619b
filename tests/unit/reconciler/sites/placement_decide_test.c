/* Tests placement decisions against golden files. The input is sites, Placements and Deployments;
 * the output is the objects for each site. */
#include "reconciler/sites/placement_decide.h"

#include "model/schema/registry.h"
#include "tests/support/golden.h"

enum { ARENA_MAX = 64 << 20 };

static struct placement_list list_of(struct tt_arena *arena, yyjson_val *array)
{
    struct placement_list list = {.count = yyjson_arr_size(array)};
    yyjson_val **items = tt_arena_alloc(arena, (list.count + 1) * sizeof *items);
    for (size_t i = 0; i < list.count; i++) {
        items[i] = yyjson_arr_get(array, i);
    }
    list.items = items;
    return list;
}

static yyjson_val *named(yyjson_val *object, struct tt_str name)
{
    return yyjson_obj_getn(object, name.ptr, name.len);
}

/* Reads a site's state from the test case, which is `ctx`. */
static int get_standing(void *ctx, yyjson_val *placement, yyjson_val *site, yyjson_val *work,
                        struct placement_site_state *ret_standing)
{
    yyjson_val *recorded =
        named(yyjson_obj_get(ctx, "standings"), tt_json_get_str(site, "metadata.name"));
    (void)placement; /* each case has only one */
    (void)work;      /* each case has only one */
    *ret_standing = (struct placement_site_state){
        .is_assigned = yyjson_is_true(yyjson_obj_get(recorded, "hasIt")),
        .since_ms = (uint64_t)tt_json_get_i64(recorded, "since", 0),
        .replicas = tt_json_get_i64(recorded, "replicas", 0),
        .score = tt_json_get_i64(recorded, "merit", 0),
        .is_lost = yyjson_is_true(yyjson_obj_get(recorded, "isLost"))};
    return TT_OK;
}

/* Returns an object as it was last delivered, which is the same for all sites. */
static int delivered(void *ctx, struct tt_str site, const char *type, struct tt_str name,
                     yyjson_val **ret_manifest)
{
    (void)site;
    *ret_manifest = named(yyjson_obj_get(yyjson_obj_get(ctx, "delivered"), type), name);
    return TT_OK;
}

static void write_assignments(const struct placement_bindings *assignments, struct tt_buf *text)
{
    for (size_t i = 0; i < assignments->count; i++) {
        const struct placement_binding *assignment = &assignments->items[i];
        tt_buf_printf(text, "%.*s %s/%.*s%s", TT_STR_ARG(assignment->site), assignment->resource,
                      TT_STR_ARG(assignment->name),
                      assignment->is_lost      ? " (lost)"
                      : assignment->is_dynamic ? " (open)"
                                               : "");
        if (assignment->object != NULL) {
            tt_buf_c(text, " ");
            tt_json_mut_write(text, assignment->object);
        }
        tt_buf_c(text, "\n");
    }
}

static void check(const char *name)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_MAX);
    TT_AUTO(tt_registry) registry = NULL;
    TT_AUTO_BUF struct tt_buf text;
    struct tt_buf json;
    struct placement_bindings assignments;
    struct tt_err err;
    yyjson_doc *doc = NULL;
    tt_err_init(&err);
    tt_buf_init(&text, 1 << 20);
    golden_read("sites", name, ".json", &json);
    assert_int_equal(tt_json_read(arena, tt_buf_view(&json), &doc, &err), TT_OK);
    assert_int_equal(tt_registry_new(&registry, &err), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    yyjson_val *root = yyjson_doc_get_root(doc);
    const struct placement_input input = {
        .arena = arena,
        .lists = arena,
        .doc = tt_json_new(arena),
        .kinds = kinds,
        .sites = list_of(arena, yyjson_obj_get(root, "sites")),
        .placements = list_of(arena, yyjson_obj_get(root, "placements")),
        .workloads = list_of(arena, yyjson_obj_get(root, "works")),
        .functions = list_of(arena, yyjson_obj_get(root, "functions")),
        .companions = list_of(arena, yyjson_obj_get(root, "companions")),
        .site_state = get_standing,
        .delivered = delivered,
        .ctx = root};
    if (placement_decide(&input, &assignments, &err) == TT_OK) {
        write_assignments(&assignments, &text);
    } else {
        tt_buf_printf(&text, "placement %zu: %s\n", assignments.processed, tt_err_cause(&err));
    }
    golden_assert("sites", name, &text);
    tt_kinds_unref(kinds);
    tt_buf_fini(&json);
}

static void each_site_gets_all_objects_and_their_dependencies(void **state)
{
    (void)state;
    check("each");
}

static void replicas_are_divided_and_overrides_apply_last(void **state)
{
    (void)state;
    check("divide");
}

static void other_kinds_are_placed_when_the_placement_names_them(void **state)
{
    (void)state;
    check("kinds");
}

static void dependencies_of_stacks_and_state_machines_are_placed(void **state)
{
    (void)state;
    check("named");
}

static void placement_is_confined_to_its_named_sites(void **state)
{
    (void)state;
    check("reach");
}

static void confined_placement_takes_no_work_from_others(void **state)
{
    (void)state;
    check("confined");
    check("confined_some");
}

static void first_matching_placement_wins(void **state)
{
    (void)state;
    check("first");
}

static void invalid_placement_is_named_in_the_error(void **state)
{
    (void)state;
    check("wrong");
}

static void others_share_the_work_of_a_site_that_is_lost(void **state)
{
    (void)state;
    check("lost");
    check("all_lost");
}

static void site_count_is_met_and_current_sites_are_preferred(void **state)
{
    (void)state;
    check("some");
    check("prefer");
    check("back");
}

static void batch_is_spread_by_remaining_capacity(void **state)
{
    (void)state;
    check("capacity");
}

static void remainder_is_assigned_round_robin(void **state)
{
    (void)state;
    check("turns");
}

static void override_of_a_service_type_removes_its_node_ports(void **state)
{
    (void)state;
    check("ports");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_site_gets_all_objects_and_their_dependencies),
        cmocka_unit_test(replicas_are_divided_and_overrides_apply_last),
        cmocka_unit_test(other_kinds_are_placed_when_the_placement_names_them),
        cmocka_unit_test(dependencies_of_stacks_and_state_machines_are_placed),
        cmocka_unit_test(placement_is_confined_to_its_named_sites),
        cmocka_unit_test(confined_placement_takes_no_work_from_others),
        cmocka_unit_test(override_of_a_service_type_removes_its_node_ports),
        cmocka_unit_test(first_matching_placement_wins),
        cmocka_unit_test(others_share_the_work_of_a_site_that_is_lost),
        cmocka_unit_test(site_count_is_met_and_current_sites_are_preferred),
        cmocka_unit_test(batch_is_spread_by_remaining_capacity),
        cmocka_unit_test(remainder_is_assigned_round_robin),
        cmocka_unit_test(invalid_placement_is_named_in_the_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
