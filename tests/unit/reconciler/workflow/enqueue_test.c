/* Tests which changes of a Task and its Execution cause a pass, and when. */
#include "tests/unit/reconciler/workflow/executions.h"

static const char concurrent[] =
    "{'StartAt':'M','States':{'M':{'Type':'Map','ItemProcessor':{'StartAt':'T','States':{'T':{"
    "'Type':'Task','Resource':'w','End':true}}},'End':true}}}";
static const char single[] =
    "{'StartAt':'A','States':{'A':{'Type':'Task','Resource':'w','End':true}}}";

static int copy_name(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    (void)err;
    tt_buf_reset(ctx);
    tt_buf_str(ctx, view->ref.name);
    return 0;
}

/* Applies `how` to the last Task. */
static void edit_task(struct world *world, void (*how)(struct tt_object *object))
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref all = world_ref(GROUP, "tasks", "shop", "");
    TT_AUTO_BUF struct tt_buf name;
    tt_buf_init(&name, 300);
    assert_int_equal(tt_pass_each(pass, &all, copy_name, &name, NULL), 0);
    tt_pass_free(pass);
    assert_true(name.len > 0);
    world_edit(world, world_ref(GROUP, "tasks", "shop", name.ptr), how);
}

static void succeed(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Succeeded")));
}

static void stop(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "spec.stop", yyjson_mut_true(object->doc)));
}

static void claim(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Running")));
    assert_true(tt_json_set_str(object->doc, object->root, "status.worker", TT_STR("one")));
}

/* Claims a Task and runs the passes that are due. */
static void claim_task(struct world *world)
{
    edit_task(world, claim);
    world_run(world);
}

static void prompt_result_shares_a_commit_with_its_claim(void **state)
{
    struct world *world = *state;
    run(world, single, "\"stateMachine\":\"m\"");
    uint64_t before = world->index;
    claim_task(world);
    edit_task(world, succeed);
    world_settle(world);
    assert_status(world, "status.phase", "\"Succeeded\"");
    assert_status(world, "status.eventCount", "7");
    assert_int_equal(world->index - before, 3); /* the worker's two writes, and one pass */
}

static void claim_is_recorded_within_50_ms(void **state)
{
    struct world *world = *state;
    run(world, single, "\"stateMachine\":\"m\"");
    claim_task(world);
    assert_status(world, "status.eventCount", "3");
    world->now_ms += 50;
    world_run(world);
    assert_status(world, "status.eventCount", "4");
}

static void claim_is_recorded_before_a_stop(void **state)
{
    struct world *world = *state;
    run(world, single, "\"stateMachine\":\"m\"");
    claim_task(world);
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), stop);
    world_settle(world);
    assert_status(world, "status.phase", "\"Aborted\"");
    assert_status(world, "status.eventCount", "5");
}

/* A delay could reorder the events of concurrent tasks. */
static void claim_of_a_concurrent_task_is_recorded_immediately(void **state)
{
    struct world *world = *state;
    run(world, concurrent, "\"stateMachine\":\"m\",\"input\":[1,2]");
    uint64_t before = world->index;
    claim_task(world);
    assert_int_equal(world->index - before, 2);
}

/* The delayed pass after the Task's creation must arm the timer of the condition. */
static void unclaimed_task_is_reported_without_further_changes(void **state)
{
    struct world *world = *state;
    run(world, single, "\"stateMachine\":\"m\"");
    world_create(world, GROUP "/v1", "Execution", "shop",
                 "{\"metadata\":{\"name\":\"waits\"},\"spec\":{\"stateMachine\":\"m\"}}");
    for (int second = 0; second <= 4; second++) {
        assert_false(world_has_event(world, "TaskUnserved"));
        world_run(world); /* unlike world_settle, does not replay the objects */
        world->now_ms += 1000;
    }
    assert_true(world_has_event(world, "Execution/waits Warning TaskUnserved"));
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(prompt_result_shares_a_commit_with_its_claim, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(claim_is_recorded_within_50_ms, setup, teardown),
        cmocka_unit_test_setup_teardown(claim_is_recorded_before_a_stop, setup, teardown),
        cmocka_unit_test_setup_teardown(claim_of_a_concurrent_task_is_recorded_immediately, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(unclaimed_task_is_reported_without_further_changes, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
