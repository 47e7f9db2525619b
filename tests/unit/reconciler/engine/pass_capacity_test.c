/* Tests the bounds on the writes that are exempt from a namespace's share of the store. */
#include "reconciler/engine/pass_capacity.h"

#include "api/admission/capacity.h"
#include "tests/unit/reconciler/capacity.h"

enum { MIB = 1 << 20 };

static int setup(void **state)
{
    struct world *world = world_new();
    world_create(world, "v1", "ConfigMap", "shop",
                 "{\"metadata\":{\"name\":\"held\",\"finalizers\":[\"a.dev/b\"]}}");
    world_exceed_ceiling(world, "shop");
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static struct tt_pass *shop_pass(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    pass->ns = TT_STR("shop");
    return pass;
}

static struct tt_view get_map(struct tt_pass *pass, const char *name)
{
    const struct tt_object_ref ref = world_ref("", "configmaps", "shop", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return view;
}

/* Adds an update of the ConfigMap `name` that sets an annotation of `size` bytes. */
static void annotate(struct tt_pass *pass, const char *name, int size)
{
    const struct tt_view view = get_map(pass, name);
    const char *text = tt_arena_printf(pass->arena, "%*s", size, "");
    struct tt_object object;
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    assert_int_equal(tt_object_annotate(&object, TT_STR("a"), tt_str_c(text), NULL), TT_OK);
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), TT_OK);
}

static int check(const struct tt_pass *pass)
{
    struct tt_bytes *command = NULL;
    int r = tt_pass_encode(pass, TT_STR("test"), &command, NULL);
    tt_bytes_unref(command);
    return r;
}

static void essential_pass_stops_at_the_ceiling(void **state)
{
    struct world *world = *state;
    TT_AUTO(tt_pass) pass = shop_pass(world);
    annotate(pass, "held", 1);
    pass->is_essential = true;
    assert_int_equal(check(pass), TT_EFORBIDDEN);
    pass->is_bounded = true;
    assert_int_equal(check(pass), TT_OK);
    pass->is_bounded = false;
    tt_store_set_limits(world->store, (struct tt_store_limits){100 * MIB, 1});
    assert_int_equal(check(pass), TT_OK); /* a larger store has a higher ceiling */
    tt_store_set_limits(world->store, (struct tt_store_limits){1, 1});
    const struct tt_view large = get_map(pass, "m0");
    assert_int_equal(tt_pass_remove(pass, &large, NULL), TT_OK);
    assert_int_equal(check(pass), TT_OK);
}

static void teardown_adds_little_above_the_ceiling(void **state)
{
    for (int size = 500; size < 2000; size += 1000) {
        TT_AUTO(tt_pass) pass = shop_pass(*state);
        annotate(pass, "held", size);
        pass->is_essential = pass->is_teardown = true;
        assert_int_equal(check(pass), size == 500 ? TT_OK : TT_EFORBIDDEN);
    }
}

static void object_is_exempt_only_when_it_is_marked(void **state)
{
    struct tt_pass *marking = shop_pass(*state);
    const struct tt_view held = get_map(marking, "held");
    assert_int_equal(tt_pass_delete(marking, &held, -1, NULL), TT_OK);
    annotate(marking, "m0", 100);
    world_commit(*state, marking);

    TT_AUTO(tt_pass) pass = shop_pass(*state);
    annotate(pass, "held", 100);
    assert_int_equal(check(pass), TT_EFORBIDDEN);
}

static bool is_metered(const struct tt_pass *pass)
{
    struct tt_bytes *command = NULL;
    assert_int_equal(tt_pass_encode(pass, TT_STR("test"), &command, NULL), TT_OK);
    bool is_found = tt_str_find_str(tt_bytes_view(command), TT_STR(TT_TXN_VERB_METERED)) >= 0;
    tt_bytes_unref(command);
    return is_found;
}

static void only_repeatable_passes_are_metered(void **state)
{
    struct world *world = *state;
    tt_store_set_limits(world->store, (struct tt_store_limits){0, 0});
    TT_AUTO(tt_pass) pass = shop_pass(world);
    annotate(pass, "m0", 1);
    pass->is_essential = true;
    assert_true(is_metered(pass));
    pass->is_bounded = true;
    assert_false(is_metered(pass));
    pass->is_teardown = true; /* the holder of the teardown slot retries its failures */
    assert_true(is_metered(pass));
    const struct tt_view held = get_map(pass, "held");
    assert_int_equal(tt_pass_delete(pass, &held, -1, NULL), TT_OK);
    assert_false(is_metered(pass));
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 8);
    tt_buf_str(&row, TT_STR("{}"));
    assert_int_equal(tt_pass_put_row(pass, TT_STR("a"), TT_STR("b"), &row, NULL), TT_OK);
    assert_true(is_metered(pass));
}

static void excess_does_not_count_against_other_namespaces(void **state)
{
    struct world *world = *state;
    struct tt_capacity_request request = {TT_STR("other"), 7 * MIB, TT_WRITE_NEW};
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    tt_store_set_limits(world->store, (struct tt_store_limits){16 * MIB, 8 * MIB});
    assert_int_equal(tt_capacity_check(version, &request, NULL), TT_ENOSPACE);
    tt_store_set_excess(world->store, tt_capacity_excess(version));
    assert_int_equal(tt_capacity_check(version, &request, NULL), TT_OK);
    request.ns = TT_STR("shop");
    assert_int_equal(tt_capacity_check(version, &request, NULL), TT_EFORBIDDEN);
    tt_store_set_limits(world->store, (struct tt_store_limits){16 * MIB, 1});
    assert_int_equal(tt_capacity_excess(version), 14 * MIB);
}

static void note_message_size(struct tt_effect_call *call, const struct tt_effect_end *end)
{
    assert_int_equal(end->code, TT_EINVALID);
    *(size_t *)call->work = end->message.len;
}

static void long_errors_are_not_stored_above_the_hard_limit(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *text = tt_xasprintf("%*s", 4096, "");
    const struct tt_effect_end end = {.code = TT_EINVALID, .message = tt_str_c(text)};
    const struct tt_effects_config config = {.store = world->store};
    size_t size = 0;
    struct tt_effect_call call = {
        .ns = TT_STR("shop"), .work = &size, .config = &config, .done = note_message_size};
    tt_effect_done(&call, &end);
    assert_in_range(size, 1, 128);
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 8 * MIB});
    tt_effect_done(&call, &end);
    assert_int_equal(size, end.message.len);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(essential_pass_stops_at_the_ceiling),
        TEST(teardown_adds_little_above_the_ceiling),
        TEST(object_is_exempt_only_when_it_is_marked),
        TEST(only_repeatable_passes_are_metered),
        TEST(excess_does_not_count_against_other_namespaces),
        TEST(long_errors_are_not_stored_above_the_hard_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
