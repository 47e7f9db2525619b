/* The hooks of the workflow kinds; see model/kinds/area.h. */
#include "model/kinds/workflow/hooks.h"

#include "model/object/condition.h"

/* An Execution has the Complete condition only after it has ended; False means that it failed. */
static yyjson_val *execution_failure(yyjson_val *execution)
{
    yyjson_val *complete = tt_condition_find(execution, "Complete");
    return ready_is_true(complete) ? NULL : complete;
}

static bool execution_is_ready(yyjson_val *execution, char missing[TT_MISSING_SIZE])
{
    return ready_is_complete(execution, execution_failure(execution), missing);
}

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("workflow.tutti.dev", "Activity", "activities"), .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "Approval", "approvals"), .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "Execution", "executions"),
     .readiness = {.is_ready = execution_is_ready, .find_failure = execution_failure}},
    {TT_KIND("workflow.tutti.dev", "Function", "functions"), .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "StateMachine", "statemachines"), .strategy.has_tags = true,
     .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "StateMachineAlias", "statemachinealiases"),
     .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "StateMachineVersion", "statemachineversions"),
     .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "Task", "tasks"), .readiness.has_no_condition = true},
};

static const struct tt_rule *const validators[] = {kinds_validate_workflow, NULL};

const struct tt_area kinds_area_workflow = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_workflow,
};
