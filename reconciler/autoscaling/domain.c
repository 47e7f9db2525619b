/* Registers the controllers of this folder. */
#include "reconciler/autoscaling/autoscaling.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_MAIN, .create_with_env = tt_hpa_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create_with_env = tt_metric_source_controller_new},
    {TT_ENGINE_MAIN, .create_with_env = tt_vpa_controller_new},
};

const struct tt_domain tt_autoscaling_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
