/* Golden cases of placements: sites, Placements and Deployments go in, who is to have what comes
 * out. */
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

/* ctx: the case. */
static int stand(void *ctx, yyjson_val *placement, yyjson_val *site, yyjson_val *work,
                 struct placement_site_state *ret_standing)
{
    yyjson_val *said =
        named(yyjson_obj_get(ctx, "standings"), tt_json_get_str(site, "metadata.name"));
    (void)placement; /* there is one */
    (void)work;      /* likewise */
    *ret_standing =
        (struct placement_site_state){.is_assigned = yyjson_is_true(yyjson_obj_get(said, "hasIt")),
                                    .since_ms = (uint64_t)tt_json_get_i64(said, "since", 0),
                                    .replicas = tt_json_get_i64(said, "replicas", 0),
                                    .score = tt_json_get_i64(said, "merit", 0),
                                    .is_lost = yyjson_is_true(yyjson_obj_get(said, "isLost"))};
    return TT_OK;
}

/* The same at all sites. */
static int told_secret(void *ctx, yyjson_val *site, struct tt_str function,
                       struct tt_str *ret_secret)
{
    (void)site;
    *ret_secret = tt_json_str_of(named(yyjson_obj_get(ctx, "toldSecrets"), function));
    return TT_OK;
}

static void write_wishes(const struct placement_bindings *wishes, struct tt_buf *text)
{
    for (size_t i = 0; i < wishes->count; i++) {
        const struct placement_binding *wish = &wishes->items[i];
        tt_buf_printf(text, "%.*s %s/%.*s%s", TT_STR_ARG(wish->site), wish->resource,
                      TT_STR_ARG(wish->name),
                      wish->is_lost   ? " (lost)"
                      : wish->is_dynamic ? " (open)"
                                      : "");
        if (wish->object != NULL) {
            tt_buf_c(text, " ");
            tt_json_mut_write(text, wish->object);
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
    struct placement_bindings wishes;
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
        .site_state = stand,
        .delivered_secret = told_secret,
        .ctx = root};
    if (placement_decide(&input, &wishes, &err) == TT_OK) {
        write_wishes(&wishes, &text);
    } else {
        tt_buf_printf(&text, "placement %zu: %s\n", wishes.processed, tt_err_cause(&err));
    }
    golden_assert("sites", name, &text);
    tt_kinds_unref(kinds);
    tt_buf_fini(&json);
}

static void each_site_has_all_and_what_it_names(void **state)
{
    (void)state;
    check("each");
}

static void replicas_are_divided_and_overrides_count_last(void **state)
{
    (void)state;
    check("divide");
}

static void other_kinds_are_placed_when_the_placement_names_them(void **state)
{
    (void)state;
    check("kinds");
}

static void what_stacks_and_state_machines_name_goes_along(void **state)
{
    (void)state;
    check("named");
}

static void a_placement_stays_at_the_sites_that_it_names(void **state)
{
    (void)state;
    check("reach");
}

static void one_that_names_its_sites_takes_no_work_from_others(void **state)
{
    (void)state;
    check("confined");
    check("confined_some");
}

static void the_first_placement_has_a_deployment(void **state)
{
    (void)state;
    check("first");
}

static void a_placement_that_cannot_be_followed_is_named(void **state)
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

static void some_sites_are_enough_and_those_that_have_it_keep_it(void **state)
{
    (void)state;
    check("some");
    check("prefer");
    check("back");
}

static void what_is_placed_at_once_is_spread_by_what_is_left(void **state)
{
    (void)state;
    check("capacity");
}

static void the_rest_of_a_division_goes_round(void **state)
{
    (void)state;
    check("turns");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_site_has_all_and_what_it_names),
        cmocka_unit_test(replicas_are_divided_and_overrides_count_last),
        cmocka_unit_test(other_kinds_are_placed_when_the_placement_names_them),
        cmocka_unit_test(what_stacks_and_state_machines_name_goes_along),
        cmocka_unit_test(a_placement_stays_at_the_sites_that_it_names),
        cmocka_unit_test(one_that_names_its_sites_takes_no_work_from_others),
        cmocka_unit_test(the_first_placement_has_a_deployment),
        cmocka_unit_test(others_share_the_work_of_a_site_that_is_lost),
        cmocka_unit_test(some_sites_are_enough_and_those_that_have_it_keep_it),
        cmocka_unit_test(what_is_placed_at_once_is_spread_by_what_is_left),
        cmocka_unit_test(the_rest_of_a_division_goes_round),
        cmocka_unit_test(a_placement_that_cannot_be_followed_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
