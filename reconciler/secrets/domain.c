/* Registers the controllers of this folder. */
#include "reconciler/secrets/credentials.h"
#include "reconciler/secrets/secrets.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_credential_source_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_credential_lease_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_credential_claim_controller_new},
    {TT_ENGINE_INFRASTRUCTURE, .create = tt_restart_controller_new},
};

const struct tt_domain tt_secrets_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
