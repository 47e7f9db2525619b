/* Registers the controllers of this folder. */
#include "reconciler/workflow/workflow.h"

static struct tt_controller *create_expiry(const struct tt_domain_env *env)
{
    return tt_expiry_controller_new(tt_executions_kept_max(env->memory));
}

static struct tt_controller *create_event_log(const struct tt_domain_env *env)
{
    return tt_event_log_controller_new(env->data_dir);
}

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_WORKFLOWS, .create = tt_execution_controller_new},
    {TT_ENGINE_WORKFLOWS, .create_with_env = create_expiry},
    {TT_ENGINE_WORKFLOWS, .create = tt_put_events_controller_new},
    {TT_ENGINE_WORKFLOWS, .create = tt_state_machine_controller_new},
    {TT_ENGINE_WORKFLOWS, .create = tt_machine_pause_controller_new},
    {TT_ENGINE_WORKFLOWS, .create_with_env = create_event_log},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_http_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_aws_task_controller_new},
};

const struct tt_domain tt_workflow_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
