/* Tests the unapplied retention settings of a Stack whose spec cannot be read. */
#include "model/stack/retention.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#define MAP(name, more)                                                                            \
    "{\"name\":\"" name "\"" more ",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}"
#define LOOP         MAP("b", ",\"forEach\":[\"x\"]")
#define RESOURCES    MAP("a", "") "," LOOP "," MAP("c", "") "," MAP("d", "") "," MAP("e", "")
#define RECORD(name) "retain/configmaps//default/" name "/"

static void create(struct world *world)
{
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" RESOURCES "]}}");
    world_settle(world);
}

/* Retains a, b and the renamed c, protects d, and makes the spec invalid. */
static void edit_settings(struct tt_object *stack)
{
    yyjson_mut_val *list = tt_json_mut_get(stack->root, "spec.resources");
    for (size_t i = 0; i < 3; i++) {
        assert_true(tt_json_set_str(stack->doc, yyjson_mut_arr_get(list, i), "deletionPolicy",
                                    TT_STR("Retain")));
    }
    yyjson_mut_val *c = yyjson_mut_arr_get(list, 2), *d = yyjson_mut_arr_get(list, 3);
    assert_true(tt_json_set_str(stack->doc, c, "name", TT_STR("renamed")));
    assert_true(tt_json_set_str(stack->doc, c, "object.metadata.name", TT_STR("c")));
    assert_true(tt_json_set(stack->doc, d, "protect", yyjson_mut_true(stack->doc)));
    assert_true(tt_json_set_str(stack->doc, stack->root, "spec.locals.a", TT_STR("${1 +}")));
}

static void deletion_records_the_settings_of_an_oversized_spec(void **state)
{
    create(*state);
    struct tt_pass *pass = world_pass(*state);
    const struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    struct tt_object stack;
    TT_AUTO_FREE char *text = tt_xasprintf("%*s", TT_OBJECT_GROWN_MAX, "");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &stack, NULL), TT_OK);
    edit_settings(&stack);
    assert_true(tt_json_set_str(stack.doc, stack.root, "spec.locals.a", tt_str_c(text)));
    assert_int_equal(tt_retention_record_deletion(pass->version, pass->kinds, &stack, NULL), TT_OK);
    yyjson_mut_val *annotations = tt_json_mut_get(stack.root, "metadata.annotations");
    assert_true(yyjson_mut_equals_str(yyjson_mut_obj_get(annotations, TT_STACK_RETAINED),
                                      RECORD("a") RECORD("b-x") RECORD("c") RECORD("d")));
    tt_pass_free(pass);
}

static void edit_honors_the_settings_of_an_invalid_spec(void **state)
{
    struct world *world = *state;
    create(world);
    world_edit(world, stack_ref(), edit_settings);
    update_spec(world, "{\"spec\":{\"resources\":[" MAP("a", "") "]}}");
    assert_string_equal(steps(world), "a:Ready");
    assert_true(exists(world, map_ref("b-x")));
    assert_true(exists(world, map_ref("c")));
    assert_true(exists(world, map_ref("d")));
    assert_false(exists(world, map_ref("e")));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(deletion_records_the_settings_of_an_oversized_spec),
        TEST(edit_honors_the_settings_of_an_invalid_spec),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
