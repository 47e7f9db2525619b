/* Registers the controllers of this folder. */
#include "reconciler/kpi/kpi.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_kpi_rollout_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_kpi_cleanup_controller_new},
    /* That engine parses every changed Execution anyway. */
    {TT_ENGINE_WORKFLOWS, .create = tt_kpi_workflow_controller_new},
};

const struct tt_domain tt_kpi_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
