/* The controllers of dynamic secrets, and the helpers that they share.
 *
 *   CredentialClaim ──owns──▶ CredentialLease ──owns──▶ the lease's Secret
 *          └──owns──▶ the claim's Secret, a copy of the current lease's
 *
 * Ownership: the caller owns a controller until tt_controller_free. Results live in the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_SECRETS_CREDENTIALS_H
#define RECONCILER_SECRETS_CREDENTIALS_H

#include "model/kinds/secrets/credential.h"
#include "reconciler/engine/controller.h"
#include "reconciler/engine/effects/effect.h"

#define CREDENTIAL_EFFECT "run"

struct tt_controller *tt_credential_source_controller_new(void);
struct tt_controller *tt_credential_lease_controller_new(void);
struct tt_controller *tt_credential_claim_controller_new(void);

/* Creates a controller whose passes may call credential_is_postdated. */
struct tt_controller *credential_controller_new(const struct tt_controller *declaration);
/* Reports whether `lease` was issued while the clock was ahead. Its certificate is then not valid
 * yet, and its lifetime is too long. Requeues the pass while that may still turn out to be so. */
bool credential_is_postdated(struct tt_controller *controller, struct tt_pass *pass,
                             const struct tt_view *lease);
/* Creates the controller that starts a rolling update of a workload when the data of a Secret or
 * ConfigMap that it uses changes, if its annotation secrets.tutti.dev/restart-on-change is
 * "true". */
struct tt_controller *tt_restart_controller_new(void);

/* Reads the CredentialSource that a claim or lease names. ret_source->root is NULL if it does not
 * exist. */
int credential_get_source(struct tt_pass *pass, const struct tt_view *request,
                          struct tt_view *ret_source, struct tt_err *err) TT_MUST_USE;
/* Checks that `source` exists, is not being deleted, is granted to the namespace of the claim or
 * lease `request`, and allows its spec.dnsNames. Returns NULL if so. Otherwise returns a reason for
 * a condition, such as "NotGranted", and sets *ret_message. */
const char *credential_check_request(struct tt_pass *pass, const struct tt_view *source,
                                     const struct tt_view *request, struct tt_str *ret_message);
/* Returns HOST:PORT of the database in a source's `spec`, or "" for another type of source. */
struct tt_str credential_address(struct tt_pass *pass, yyjson_val *spec);
/* An operation on the CredentialSource `source` for the object `about`. Each `action` and its
 * `input`, which belongs to `doc`, is described in reconciler/provider/provider.h. */
struct credential_call {
    const struct tt_view *about, *source;
    const char *action;
    yyjson_mut_doc *doc;
    yyjson_mut_val *input;
};
/* Adds the start of the effect CREDENTIAL_EFFECT of call->about to the pass. The effect later runs
 * call->action against the system of call->source, with a timeout of 30 seconds. */
int credential_begin(struct tt_pass *pass, const struct credential_call *call,
                     struct tt_err *err) TT_MUST_USE;
/* Returns the milliseconds until the failed effect `row` is retried: 0 if it has not failed, is due
 * or was made with another spec of `source`. */
uint64_t credential_retry_ms(const struct tt_pass *pass, const struct tt_effect_row *row,
                             const struct tt_view *source);
/* Adds the creation of the Secret `name` with `data`, which `owner` controls. Its type is
 * kubernetes.io/tls if `data` has tls.crt. It is immutable if `owner` is a CredentialLease. */
int credential_create_secret(struct tt_pass *pass, const struct tt_view *owner, struct tt_str name,
                             yyjson_val *data, struct tt_err *err) TT_MUST_USE;
/* Builds the ownerReferences that make `owner` the controller of an object. */
yyjson_mut_val *credential_owners(struct tt_pass *pass, yyjson_mut_doc *doc,
                                  const struct tt_view *owner);
bool credential_is_owned(const struct tt_view *object, const struct tt_view *owner);
/* Returns the timestamp at a dotted path in Unix milliseconds, or 0 if there is none. */
uint64_t credential_time_ms(const struct tt_view *view, const char *dotted);
bool credential_set_time(struct tt_object *object, const char *dotted,
                         uint64_t wall_ms) TT_MUST_USE;
/* Returns the Unix time in milliseconds at which two thirds of the interval between the timestamps
 * at the dotted paths `from` and `to` have passed. A missing timestamp counts as 0. */
uint64_t credential_due_ms(const struct tt_view *view, const char *from, const char *to);

#endif
