/* Tests that a Stack installs Software only on the Server that it declares. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#define RESOURCE(name, kind, spec)                                                                 \
    "{\"name\":\"" name "\",\"object\":{\"apiVersion\":\"" STACK "\",\"kind\":\"" kind             \
    "\",\"spec\":" spec "}}"
#define JOIN RESOURCE("join", "Software", "{\"server\":\"node\",\"playbook\":\"join\"}")
#define NODE RESOURCE("node", "Server", "{\"provider\":\"p${config.data.size}\"}")
#define SHOP                                                                                       \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" JOIN "," NODE "," CONFIG "]}}"

static struct tt_object_ref infra_ref(const char *resource, const char *name)
{
    return world_ref("infra.tutti.dev", resource, "default", name);
}

static void report_ready(struct tt_object *object)
{
    const struct tt_condition ready = {"Ready", "True", "Reported", TT_STR("")};
    assert_true(tt_object_set_condition(object, &ready, 0, false));
    assert_true(tt_json_set(object->doc, object->root, "status.observedGeneration",
                            yyjson_mut_sint(object->doc, 1)));
}

/* Changes the UID, as if a user had recreated the Server with the same spec and annotations. */
static void recreate(struct tt_object *server)
{
    assert_true(tt_json_set_str(server->doc, server->root, "metadata.uid", TT_STR("other")));
}

static void repair_installs_nothing_on_another_machine(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref node = infra_ref("servers", "node");
    const struct tt_object_ref join = infra_ref("software", "join");
    world_create(world, STACK, "Stack", "default", SHOP);
    world_settle(world);
    world_edit(world, node, report_ready);
    for (int i = 0; i < 2; i++) { /* the first deletion is repaired */
        world_edit(world, join, report_ready);
        world_settle(world);
        assert_string_equal(not_ready_reason(world), "");
        if (i == 1) {
            world_edit(world, node, recreate);
        }
        world_delete(world, join);
        world_settle(world);
        assert_int_equal(exists(world, join), i == 0);
    }
    world_delete(world, node);
    world_settle(world);
    world_edit(world, node, report_ready);
    world_settle(world);
    assert_true(exists(world, join));
}

static void forged_mark_does_not_make_a_server_trusted(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Server", "default",
                 "{\"metadata\":{\"name\":\"node\",\"annotations\":{\"infra.tutti.dev/stack\":"
                 "\"default/shop\"}},\"spec\":{\"provider\":\"p1\"}}");
    world_create(world, STACK, "Stack", "default", SHOP);
    world_settle(world);
    world_edit(world, infra_ref("servers", "node"), report_ready);
    world_settle(world);
    assert_string_equal(steps(world), "join:Waiting config:Ready node:Ready");
    assert_false(exists(world, infra_ref("software", "join")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(repair_installs_nothing_on_another_machine, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(forged_mark_does_not_make_a_server_trusted, setup,
                                        teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
