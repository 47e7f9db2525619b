/* Registers the controllers of this folder. */
#include "reconciler/cost/cost.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_INFRASTRUCTURE, .create_with_env = tt_idle_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_arbiter_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_schedule_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_ledger_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_budget_controller_new},
};

const struct tt_domain tt_cost_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
