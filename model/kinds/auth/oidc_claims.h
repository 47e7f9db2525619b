/* Maps the verified claims of an ID token to a user and groups, as an OIDCIssuer specifies.
 *
 * Every name gets the prefix "ISSUER:". A provider therefore cannot name a user or group of another
 * provider, of a certificate or of the system.
 *
 * Ownership: results live in the arena.
 * Thread: any.
 * Errors: TT_EUNAUTHORIZED, with the rule or expression that failed. */
#ifndef MODEL_KINDS_AUTH_OIDC_CLAIMS_H
#define MODEL_KINDS_AUTH_OIDC_CLAIMS_H

#include "lib/json/json.h"

struct tt_oidc_identity {
    struct tt_str user; /* NUL-terminated */
    const struct tt_str *groups;
    size_t group_count;
};
/* Checks `claims` against spec.claimValidationRules of the OIDCIssuer `issuer`, then evaluates
 * spec.username (default: claims.sub) and spec.groups into *ret_identity. Fails if a rule is not
 * true, a name is not a non-empty string, or spec.username contains "email" and the claim
 * email_verified is present but not true. Does not verify the token itself. */
int tt_oidc_map_claims(struct tt_arena *arena, yyjson_mut_val *issuer, yyjson_mut_val *claims,
                       struct tt_oidc_identity *ret_identity, struct tt_err *err) TT_MUST_USE;

#endif
