/* Registers the controllers and effectors of this folder. */
#include "reconciler/terraform/terraform.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_provider_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_resource_controller_new},
};

static const struct tt_effector_entry effectors[] = {
    {.class = "terraform", .create = tt_terraform_effector_new},
};

const struct tt_domain tt_terraform_domain = {TT_DOMAIN_CONTROLLERS(controllers),
                                              TT_DOMAIN_EFFECTORS(effectors)};
