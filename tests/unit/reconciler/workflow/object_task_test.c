/* Tests tasks that write objects of the cluster. */
#include "tests/unit/reconciler/workflow/executions.h"

#include <inttypes.h>

#define RBAC "rbac.authorization.k8s.io/v1"

/* Sets what admission would reject for a write without a user. */
static void define(struct tt_object *machine)
{
    static const char definition[] =
        "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"End\":true,"
        "\"Resource\":\"object:apply\",\"Parameters\":{\"apiVersion\":\"v1\",\"kind\":\"Service\","
        "\"metadata\":{\"name\":\"s\"},\"spec\":{\"ports\":[{\"port\":80}]}}}}}";
    yyjson_mut_val *spec = yyjson_mut_obj_get(machine->root, "spec");
    assert_true(tt_json_set_str(machine->doc, spec, "definition", tt_str_c(definition)));
    assert_true(tt_json_set_str(machine->doc, spec, "serviceAccountName", TT_STR("flow")));
}

/* Creates an execution that applies a Service as a ServiceAccount. */
static void create_execution(struct world *world)
{
    world_create(world, "v1", "ServiceAccount", "shop", "{\"metadata\":{\"name\":\"flow\"}}");
    world_create(world, RBAC, "Role", "shop",
                 "{\"metadata\":{\"name\":\"flow\"},\"rules\":[{\"apiGroups\":[\"\"],"
                 "\"resources\":[\"services\"],\"verbs\":[\"*\"]}]}");
    world_create(world, RBAC, "RoleBinding", "shop",
                 "{\"metadata\":{\"name\":\"flow\"},\"roleRef\":{\"kind\":\"Role\",\"name\":"
                 "\"flow\"},\"subjects\":[{\"kind\":\"ServiceAccount\",\"name\":\"flow\"}]}");
    world_create(
        world, GROUP "/v1", "StateMachine", "shop",
        "{\"metadata\":{\"name\":\"m\"},\"spec\":{\"definition\":\"{\\\"StartAt\\\":\\\"A\\\","
        "\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":\\\"Succeed\\\"}}}\"}}");
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), define);
    world_create(world, GROUP "/v1", "Execution", "shop",
                 "{\"metadata\":{\"name\":\"e\"},\"spec\":{\"stateMachine\":\"m\"}}");
}

/* Records that the namespace has allocated for so long that it must pause. */
static void exhaust_turn(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 64);
    tt_buf_printf(&row, "shop %" PRIu64 " %" PRIu64 "\n", world->now_ms - 10000, world->now_ms);
    assert_int_equal(tt_pass_put_row(pass, TT_STR("network"), TT_STR("services"), &row, NULL),
                     TT_OK);
    world_commit(world, pass);
}

static void wait_for_an_allocation_is_reported_with_its_cause(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    int r = TT_OK;
    tt_err_init(&err);
    create_execution(world);
    exhaust_turn(world);
    for (int i = 0; r == TT_OK && i < 5; i++) {
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("shop/e"));
        r = tt_controller_reconcile(world->controllers[0], pass, pass->key, &err);
        pass->write_count = r == TT_OK ? pass->write_count : 0; /* as in the engine */
        world_commit(world, pass);
    }
    assert_int_equal(r, TT_EUNAVAILABLE);
    assert_true(world_has_event(world, "Execution/e Warning StepDelayed"));
    assert_true(world_has_event(world, "has allocated Service addresses"));
    world->now_ms += 1000;
    world_settle(world);
    assert_status(world, "status.phase", "\"Succeeded\"");
}

enum { PADDING_SIZE = 200 << 10 };

static void pad(struct tt_object *account)
{
    const char *text = tt_arena_printf(account->arena, "%0*d", (int)PADDING_SIZE, 0);
    assert_true(tt_json_set_str(account->doc, account->root, "metadata.annotations.padding",
                                tt_str_c(text)));
}

static void define_many(struct tt_object *machine)
{
    static const char definition[] =
        "{\"QueryLanguage\":\"JSONata\",\"StartAt\":\"M\",\"States\":{\"M\":{\"Type\":\"Map\","
        "\"End\":true,\"Items\":\"{% [1..50] %}\",\"ItemProcessor\":{\"StartAt\":\"A\",\"States\":"
        "{\"A\":{\"Type\":\"Task\",\"End\":true,\"Resource\":\"object:delete\",\"Arguments\":"
        "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"c\"}}}}}}}}";
    assert_true(
        tt_json_set_str(machine->doc, machine->root, "spec.definition", tt_str_c(definition)));
}

/* Each resolution parses the ServiceAccount into the pass's arena. */
static void identity_is_resolved_once_for_all_tasks(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    create_execution(world);
    world_edit(world, world_ref("", "serviceaccounts", "shop", "flow"), pad);
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), define_many);
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("shop/e"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, &err), TT_OK);
    size_t used = tt_arena_used(pass->arena);
    world_commit(world, pass);
    assert_true(world_has_event(world, "delete configmaps"));
    assert_in_range(used, PADDING_SIZE, 40 * PADDING_SIZE);
}

static void define_named(struct tt_object *machine)
{
    static const char definition[] =
        "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"End\":true,"
        "\"Resource\":\"object:delete\",\"Parameters\":{\"apiVersion\":\"v1\",\"kind\":\"Service\","
        "\"metadata\":{\"name\":\"a/b\"}}}}}";
    assert_true(
        tt_json_set_str(machine->doc, machine->root, "spec.definition", tt_str_c(definition)));
}

static void unusable_name_fails_the_task(void **state)
{
    struct world *world = *state;
    create_execution(world);
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), define_named);
    world_settle(world);
    assert_status(world, "status.error", "\"States.TaskFailed\"");
    assert_true(world_has_event(world, "cannot be part of a key"));
}

static void create_large_service(struct world *world)
{
    world_create(world, "v1", "Service", "shop",
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"ports\":[{\"port\":81}]}}");
    world_edit(world, world_ref("", "services", "shop", "s"), pad);
}

static void task_that_exhausts_the_memory_fails(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    create_large_service(world);
    create_execution(world);
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("shop/e"));
    assert_non_null(tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX - 2 * PADDING_SIZE));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, &err), TT_OK);
    world_commit(world, pass);
    world_settle(world);
    assert_status(world, "status.error", "\"States.TaskFailed\"");
    assert_true(world_has_event(world, "memory limit"));
}

static void define_creates(struct tt_object *machine)
{
    static const char definition[] =
        "{\"QueryLanguage\":\"JSONata\",\"StartAt\":\"M\",\"States\":{\"M\":{\"Type\":\"Map\","
        "\"End\":true,\"Items\":\"{% [1..400] %}\",\"ItemProcessor\":{\"StartAt\":\"A\",\"States\":"
        "{\"A\":{\"Type\":\"Task\",\"End\":true,\"Resource\":\"object:create\",\"Arguments\":"
        "{\"apiVersion\":\"v1\",\"kind\":\"Service\",\"metadata\":{\"name\":\"s\"}}}}}}}}";
    assert_true(
        tt_json_set_str(machine->doc, machine->root, "spec.definition", tt_str_c(definition)));
}

static void tasks_that_write_nothing_are_spread_over_passes(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    create_large_service(world);
    create_execution(world);
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), define_creates);
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("shop/e"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, &err), TT_OK);
    world_commit(world, pass);
    world_settle(world);
    assert_true(world_has_event(world, "already exists"));
}

static void long_error_name_is_truncated(void **state)
{
    struct world *world = *state;
    char expected[1024 + 3];
    (void)snprintf(expected, sizeof expected, "\"%01024d\"", 0);
    run(world,
        "{'QueryLanguage':'JSONata','StartAt':'F','States':{'F':{'Type':'Fail',"
        "'Error':'{% $pad($string(0), 2000, $string(0)) %}'}}}",
        "\"stateMachine\":\"m\"");
    assert_status(world, "status.error", expected);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(wait_for_an_allocation_is_reported_with_its_cause, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(identity_is_resolved_once_for_all_tasks, setup, teardown),
        cmocka_unit_test_setup_teardown(unusable_name_fails_the_task, setup, teardown),
        cmocka_unit_test_setup_teardown(task_that_exhausts_the_memory_fails, setup, teardown),
        cmocka_unit_test_setup_teardown(tasks_that_write_nothing_are_spread_over_passes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(long_error_name_is_truncated, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
