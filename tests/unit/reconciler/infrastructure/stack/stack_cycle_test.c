/* Tests the pruning of inventory rows whose dependencies form a cycle. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#define MAP(name, object, needs, metadata)                                                         \
    "{\"name\":\"" name "\",\"dependsOn\":[\"config\"" needs                                       \
    "],\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"" object  \
    "\"" metadata "}}}"
#define HOLD ",\"finalizers\":[\"test.dev/hold\"]"
#define TOP  MAP("top", "top", ",\"s\"", HOLD)
#define ONLY(resources)                                                                            \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"failurePolicy\":\"Keep\",\"resources\":"        \
    "[" resources "]}}"
#define BEFORE      MAP("s", "s", "", HOLD) "," MAP("p", "p1", ",\"s\"", "")
#define AFTER(gate) MAP("s", "s", ",\"p\"", HOLD) "," MAP("p", "p2", gate, "")

/* Reverses the dependency of p on s, while the row of p still describes its old object. */
static void create_cycle(struct world *world)
{
    world_create(world, STACK, "Stack", "default", ONLY(CONFIG "," TOP "," BEFORE));
    world_settle(world);
    update_spec(world, ONLY(CONFIG "," TOP "," WEB "," AFTER(",\"web\"")));
}

/* Checks that the cycle is deleted after its dependent and before its dependency. */
static void check_order(struct world *world)
{
    world_settle(world);
    finish_deletion(world, web_ref());
    assert_true(exists(world, map_ref("p1")));
    assert_string_equal(text_at(world, map_ref("s"), "metadata.deletionTimestamp"), "");
    finish_deletion(world, map_ref("top"));
    assert_false(exists(world, map_ref("p1")));
    assert_true(exists(world, map_ref("config")));
    finish_deletion(world, map_ref("s"));
    assert_false(exists(world, map_ref("config")));
}

static void cycle_does_not_block_deletion(void **state)
{
    create_cycle(*state);
    world_delete(*state, stack_ref());
    check_order(*state);
    assert_false(exists(*state, stack_ref()));
}

static void cycle_through_a_former_object_does_not_block_deletion(void **state)
{
    create_cycle(*state);
    update_spec(*state, ONLY(CONFIG "," TOP "," WEB "," AFTER("")));
    world_delete(*state, stack_ref());
    check_order(*state);
    assert_false(exists(*state, stack_ref()));
}

static void cycle_does_not_block_pruning(void **state)
{
    create_cycle(*state);
    update_spec(*state, ONLY(LINK("other", "1")));
    check_order(*state);
}

#define PROTECTED                                                                                  \
    "{\"name\":\"s\",\"dependsOn\":[\"p\"],\"protect\":true,\"object\":{\"apiVersion\":\"v1\","    \
    "\"kind\":\"ConfigMap\"}}"

/* Removes all resources, as the rollback of an outer Stack can. */
static void roll_back(struct tt_object *stack)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(stack->doc);
    assert_true(yyjson_mut_obj_add_str(stack->doc, annotations, TT_STACK_ROLLBACK, "true"));
    assert_true(tt_json_set(stack->doc, stack->root, "metadata.annotations", annotations));
    assert_true(yyjson_mut_arr_clear(tt_json_mut_get(stack->root, "spec.resources")));
    assert_true(tt_json_set(stack->doc, stack->root, "metadata.generation",
                            yyjson_mut_sint(stack->doc, 9)));
}

static void protected_object_keeps_its_cycle(void **state)
{
    struct world *world = *state;
    create_cycle(world);
    update_spec(world,
                ONLY(CONFIG "," TOP "," WEB "," PROTECTED "," MAP("p", "p2", ",\"web\"", "")));
    world_edit(world, stack_ref(), roll_back);
    world_settle(world);
    finish_deletion(world, map_ref("top"));
    assert_true(exists(world, map_ref("p1")));
    assert_true(exists(world, map_ref("s")));
    assert_string_equal(text_at(world, map_ref("s"), "metadata.deletionTimestamp"), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(protected_object_keeps_its_cycle, setup, teardown),
        cmocka_unit_test_setup_teardown(cycle_does_not_block_pruning, setup, teardown),
        cmocka_unit_test_setup_teardown(cycle_through_a_former_object_does_not_block_deletion,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(cycle_does_not_block_deletion, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
