/* The hooks of the kinds of secrets.tutti.dev; see model/kinds/area.h. */
#include "model/kinds/secrets/hooks.h"

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("secrets.tutti.dev", "CredentialLease", "credentialleases"),
     .stack_rejection = "it is deleted when it expires; use a CredentialClaim"},
};

static const struct tt_rule *const validators[] = {kinds_validate_credential, NULL};

const struct tt_area kinds_area_secrets = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
};
