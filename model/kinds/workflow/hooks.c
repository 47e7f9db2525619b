/* The hooks of the workflow kinds; see model/kinds/area.h. */
#include "model/kinds/workflow/hooks.h"

#include "model/kinds/workflow/lookup.h"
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

/* Warns if the Step Functions API would look for spec.title under another object name. */
static void warn_title(struct tt_issues *issues, yyjson_mut_val *root)
{
    struct tt_str title = tt_json_mut_get_str(root, "spec.title");
    struct tt_str name = tt_json_mut_get_str(root, "metadata.name");
    if (title.len == 0 || tt_str_eq(title, name)) {
        return;
    }
    struct tt_str derived = tt_workflow_object_name(issues->arena, title, TT_STR(""));
    if (!tt_str_eq(derived, name)) {
        tt_issues_add(issues, TT_ISSUE_NOT_SUPPORTED, TT_STR("spec.title"),
                      "spec.title: the Step Functions API finds this title only in an object named "
                      "%.*s; use that name, or remove spec.title",
                      TT_STR_ARG(derived));
    }
}

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("workflow.tutti.dev", "Activity", "activities"), .warn = warn_title,
     .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "Approval", "approvals"), .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "AWSAccount", "awsaccounts"),
     .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "Execution", "executions"),
     .readiness = {.is_ready = execution_is_ready, .find_failure = execution_failure}},
    {TT_KIND("workflow.tutti.dev", "Function", "functions"), .readiness.has_no_condition = true},
    {TT_KIND("workflow.tutti.dev", "StateMachine", "statemachines"), .warn = warn_title,
     .strategy.has_tags = true, .readiness.has_no_condition = true},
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
