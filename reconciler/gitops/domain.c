/* Registers the controller of this folder. */
#include "reconciler/gitops/gitops.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_INFRASTRUCTURE, .create_with_env = tt_git_repository_controller_new},
};

const struct tt_domain tt_gitops_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
