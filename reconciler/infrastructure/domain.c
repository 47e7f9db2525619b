/* Registers the controllers of this folder. */
#include "reconciler/infrastructure/infrastructure.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_record_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_server_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_stack_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_balancer_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_backend_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_software_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_pool_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_firewall_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_bucket_controller_new},
};

const struct tt_domain tt_infrastructure_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
