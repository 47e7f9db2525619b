/* Tests the timeouts of an execution after downtime of the control plane. */
#include "tests/unit/reconciler/workflow/executions.h"

#include "reconciler/engine/condition.h"
#include "reconciler/engine/time/downtime.h"

static void advance(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_settle(world);
}

static void timeouts_after_downtime(void **state)
{
    static const struct {
        const char *fields;
        bool has_downtime;
        uint64_t grace_ms;
    } cases[] = {
        {"'Resource':'work','TimeoutSeconds':600", false, 0},
        {"'Resource':'work','TimeoutSeconds':600", true, TT_DOWNTIME_GRACE_MS},
        {"'Resource':'work','TimeoutSeconds':5", true, 5000},
        {"'Resource':'work','TimeoutSeconds':600,'HeartbeatSeconds':20", true, 20000},
        {"'Resource':'approval','TimeoutSeconds':600", true, 0},
        {"'Resource':'work.waitForTaskToken','TimeoutSeconds':600", true, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_FREE char *definition = tt_xasprintf(
            "{'StartAt':'A','States':{'A':{'Type':'Task',%s,'End':true}}}", cases[i].fields);
        assert_int_equal(setup(state), 0);
        struct world *world = *state;
        world->active_since_ms = world_wall(world);
        run(world, definition, "\"stateMachine\":\"m\"");
        world->active_since_ms += cases[i].has_downtime ? 3600000 : 0;
        advance(world, 3600000);
        if (cases[i].grace_ms > 0) {
            advance(world, cases[i].grace_ms - 1000);
            assert_status(world, "status.phase", "\"Running\"");
            advance(world, 1000);
        }
        assert_status(world, "status.error", "\"States.Timeout\"");

        struct tt_pass *pass = world_pass(world);
        const struct tt_object_ref ref = world_ref(GROUP, "executions", "shop", "e");
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        assert_int_equal(tt_condition_is_true(view.root, TT_CONDITION_INTERRUPTED),
                         cases[i].has_downtime);
        tt_pass_free(pass);
        world_free(world);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(timeouts_after_downtime)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
