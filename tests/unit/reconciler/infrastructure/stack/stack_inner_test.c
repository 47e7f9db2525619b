/* Stacks in stacks: what becomes of the inner ones when the outer one changes, or goes back. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#define INNER_OF(more)                                                                             \
    "{\"name\":\"inner\",\"object\":{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"spec\":{"   \
    "\"resources\":[" LINK("own", "1") more "]}}}"
#define OLD                                                                                        \
    ",{\"name\":\"old\",\"adopt\":true,\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}"
#define SAFE                                                                                       \
    ",{\"name\":\"safe\",\"protect\":true,\"object\":{\"apiVersion\":\"v1\",\"kind\":"             \
    "\"ConfigMap\"}}"

/* The outer stack takes the inner one back to what it was, or to nothing. */
static void what_an_inner_stack_took_over_stays_when_the_outer_one_goes_back(void **state)
{
    static const char *const before[] = {WEB "," CONFIG, WEB "," CONFIG "," INNER_OF("")};
    struct world *world = *state;
    char spec[4096];
    bring_up(world);
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    for (size_t i = 0; i < 2; i++) {
        world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"old\"}}");
        (void)snprintf(spec, sizeof spec, "{\"spec\":{\"resources\":[%s]}}", before[i]);
        respec(world, spec);
        assert_string_equal(complaint(world), "");
        (void)snprintf(spec, sizeof spec,
                       "{\"spec\":{\"failurePolicy\":\"Rollback\",\"progressDeadlineSeconds\":10,"
                       "\"resources\":[%s]}}",
                       WEB "," CONFIG "," INNER_OF(OLD) "," LINK("last", "${config.data.never}"));
        respec(world, spec);
        assert_true(strstr(text_at(world, map_ref("old"), "metadata.name"), "old") != NULL);
        world->now_ms += 20000; /* a value does not come */
        world_settle(world);
        assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "config.data.never") !=
                    NULL);
        assert_int_equal(exists(world, map_ref("own")), i == 1);
        assert_true(exists(world, map_ref("old")));
        world_delete(world, map_ref("old"));
        if (i == 0) {
            finish_deletion(world, world_ref("infra.tutti.dev", "stacks", "default", "inner"));
        }
    }
}

/* It is new, and so it would go; what is in it must not. */
static void an_inner_stack_with_something_protected_stays_on_the_way_back(void **state)
{
    struct world *world = *state;
    bring_up(world);
    respec(world, "{\"spec\":{\"failurePolicy\":\"Rollback\",\"progressDeadlineSeconds\":10,"
                  "\"resources\":[" WEB "," CONFIG
                  "," INNER_OF(SAFE) "," LINK("late", "${config.data.never}") "]}}");
    world->now_ms += 20000;
    world_settle(world);
    assert_true(text_at(world, stack_ref(), "status.failure")[0] != '\0');
    assert_true(exists(world, map_ref("safe")));
    assert_true(strstr(steps(world), "inner:Ready") != NULL);
}

#define GOES_BACK(resources)                                                                       \
    "{\"spec\":{\"failurePolicy\":\"Rollback\",\"progressDeadlineSeconds\":10,\"resources\":"      \
    "[" resources "]}}"
#define NEVER LINK("never", "${config.data.never}")

static struct tt_object_ref inner_ref(const char *name)
{
    return world_ref("infra.tutti.dev", "stacks", "default", name);
}

/* Made anew it would be empty. */
static void what_left_an_inner_stack_stays_until_the_outer_one_is_up(void **state)
{
    struct world *world = *state;
    char uid[64];
    bring_up(world);
    respec(world, GOES_BACK(WEB "," CONFIG "," INNER_OF("," LINK("more", "1"))));
    assert_string_equal(complaint(world), "");
    (void)snprintf(uid, sizeof uid, "%.63s", text_at(world, map_ref("more"), "metadata.uid"));
    assert_true(uid[0] != '\0');
    respec(world, GOES_BACK(WEB "," CONFIG "," INNER_OF("") "," NEVER));
    assert_string_equal(text_at(world, map_ref("more"), "metadata.uid"), uid);
    world->now_ms += 20000;
    world_settle(world);
    assert_true(text_at(world, stack_ref(), "status.failure")[0] != '\0');
    world->now_ms += 20000;
    world_settle(world);
    assert_string_equal(text_at(world, map_ref("more"), "metadata.uid"), uid);
    respec(world, GOES_BACK(WEB "," CONFIG "," INNER_OF("")));
    assert_string_equal(complaint(world), "");
    world->now_ms += 5000; /* it looks again */
    world_settle(world);
    assert_false(exists(world, map_ref("more")));
}

/* Also those whose own spec is the same all the time. */
static void every_stack_inside_knows_of_a_way_back_and_of_its_end(void **state)
{
#define DEEP                                                                                       \
    "{\"name\":\"outer\",\"object\":{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"spec\":{"   \
    "\"resources\":[" INNER_OF("") "]}}}"
    struct world *world = *state;
    struct tt_str mark = TT_STR("infra.tutti.dev/rolling-back");
    bring_up(world);
    respec(world, GOES_BACK(WEB "," CONFIG "," DEEP));
    assert_string_equal(complaint(world), "");
    for (int i = 0; i < 2; i++) {
        respec(world, i == 0 ? GOES_BACK(WEB "," CONFIG "," DEEP "," NEVER)
                             : GOES_BACK(WEB "," CONFIG "," DEEP));
        world->now_ms += 20000;
        world_settle(world);
        assert_int_equal(text_at(world, stack_ref(), "status.failure")[0] != '\0', i == 0);
        struct tt_pass *pass = world_pass(world);
        const struct tt_object_ref ref = inner_ref("inner");
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        yyjson_val *notes = tt_json_get(view.root, "metadata.annotations");
        assert_int_equal(yyjson_obj_getn(notes, mark.ptr, mark.len) != NULL, i == 0);
        tt_pass_free(pass);
    }
#undef DEEP
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            what_an_inner_stack_took_over_stays_when_the_outer_one_goes_back, setup, teardown),
        cmocka_unit_test_setup_teardown(
            an_inner_stack_with_something_protected_stays_on_the_way_back, setup, teardown),
        cmocka_unit_test_setup_teardown(what_left_an_inner_stack_stays_until_the_outer_one_is_up,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(every_stack_inside_knows_of_a_way_back_and_of_its_end,
                                        setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
