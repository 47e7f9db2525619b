/* The hooks of the auth kinds; see model/kinds/area.h. */
#include "model/kinds/auth/hooks.h"

#define NO_SIGNER "tutti does not sign these requests: nodes join with a join token"

static const struct tt_field_warning certificate_signing_request_warnings[] = {
    {"spec.signerName", "kubernetes.io/kube-apiserver-client-kubelet", NO_SIGNER},
    {.path = NULL},
};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("certificates.k8s.io", "CertificateSigningRequest", "certificatesigningrequests"),
     .warnings = certificate_signing_request_warnings,
     .stack_rejection = "create the request from the client that needs the certificate"},
};

static const struct tt_rule *const validators[] = {kinds_validate_rbac, kinds_validate_oidc, NULL};

const struct tt_area kinds_area_auth = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_auth,
};
