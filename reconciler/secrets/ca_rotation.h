/* Decides when a CredentialSource accepts a changed CA bundle, and which claims must then rotate
 * (ADR 0730). Two bundles conflict unless each trusts the certificates that the other signs.
 *
 * Ownership: arguments are borrowed; results live in the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_SECRETS_CA_ROTATION_H
#define RECONCILER_SECRETS_CA_ROTATION_H

#include "reconciler/engine/condition.h"

/* Records `ca`, the CredentialCA in the Secret of `source`, in the status of its copy `object`. If
 * the change must be held, sets *ready to the explanation instead. Does nothing if `ca` is NULL. */
int ca_rotation_accept(struct tt_pass *pass, const struct tt_view *source, struct tt_object *object,
                       yyjson_val *ca, struct tt_condition *ready, struct tt_err *err) TT_MUST_USE;
/* Reports whether the source's accepted CA requires a claim to replace its issued `lease` now. */
bool ca_rotation_is_due(const struct tt_view *source, const struct tt_view *lease);

#endif
