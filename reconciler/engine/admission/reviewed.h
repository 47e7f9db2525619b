/* Submits the writes that a controller makes on its own behalf to the admission policies and
 * webhooks. Deletions and updates are submitted in rounds (round.h).
 *
 * A write is *blocked* if admission denies it, if a webhook call fails, or if it waits for a later
 * pass of the round. A blocked write is not an error: the pass continues, and its key is requeued.
 * The caller must treat the object as unchanged, and must not count it against its limit of writes
 * per pass. If no rule matches the kind and the operation, the write skips admission.
 *
 * Ownership: views are borrowed.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_ENGINE_ADMISSION_REVIEWED_H
#define RECONCILER_ENGINE_ADMISSION_REVIEWED_H

#include "reconciler/engine/admission/round.h"

/* Creates a controller like tt_controller_new, whose passes have pass->round. The other functions
 * of this file require that. The declaration must set reconcile_object, and no finalizer. */
struct tt_controller *tt_reviewed_controller_new(const struct tt_controller *declaration);

/* Fails if `owner` would not recognize `admitted`, its new object in the form to be stored. The
 * controller would create such an object again in every pass. `requested` is the object's metadata
 * before admission. */
typedef int tt_created_check_fn(struct tt_pass *pass, const struct tt_view *owner,
                                yyjson_mut_val *requested, yyjson_val *admitted,
                                struct tt_err *err);
/* Calls tt_pass_create in the namespace of `owner`, and discards the write if `check`, which may be
 * NULL, fails. Returns TT_EFORBIDDEN and the cause for every rejection, whatever status a policy or
 * webhook chose, and for a failed webhook call. */
int tt_reviewed_create(struct tt_pass *pass, const struct tt_view *owner,
                       const struct tt_kind *kind, yyjson_mut_doc *doc, tt_created_check_fn *check,
                       struct tt_err *err) TT_MUST_USE;
/* Reviews the deletion of an existing object. Returns TT_ECONFLICT and the reason for a denial, and
 * TT_EPENDING if the object must wait for another pass. */
int tt_reviewed_check_delete(struct tt_pass *pass, const struct tt_view *view,
                             struct tt_err *err) TT_MUST_USE;
/* Reports whether the attempts of a pending pass have made more webhook calls than its deletions
 * need, which means that an object changes between the attempts. */
bool tt_reviewed_has_excess_calls(const struct tt_pass *pass);
/* Calls tt_pass_delete with the default grace period, unless the deletion is blocked. Reports a
 * denial in a FailedDelete Event about `owner`. */
int tt_reviewed_delete(struct tt_pass *pass, const struct tt_view *owner,
                       const struct tt_view *view, bool *ret_is_blocked,
                       struct tt_err *err) TT_MUST_USE;
/* Adds an update of the object, except its status, unless the update is blocked. An update that a
 * mutation reverts is blocked too. Reports a denial in a FailedUpdate Event about `owner`. A
 * protected object keeps its Stack annotation. */
int tt_reviewed_update(struct tt_pass *pass, const struct tt_view *owner,
                       const struct tt_view *view, struct tt_object *object, bool *ret_is_blocked,
                       struct tt_err *err) TT_MUST_USE;

#endif
