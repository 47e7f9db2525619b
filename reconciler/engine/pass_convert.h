/* Calls conversion webhooks for the custom resources that a reconcile pass reads and writes.
 *
 * Ownership: as for the pass.
 * Thread: the engine's.
 * Errors: a read returns TT_EBUSY if the webhook must be called first. The controller returns that
 * code, and the engine repeats the pass with the response. TT_EINTERNAL if the webhook failed. */
#ifndef RECONCILER_ENGINE_PASS_CONVERT_H
#define RECONCILER_ENGINE_PASS_CONVERT_H

#include "reconciler/engine/pass.h"

/* Makes *text, a stored object, readable as `kind`, as tt_convert_stored does. */
int tt_pass_convert(struct tt_pass *pass, const struct tt_kind *kind, struct tt_arena *arena,
                    struct tt_str *text, struct tt_err *err) TT_MUST_USE;
/* Like tt_pass_edit, but converts a custom resource with a conversion webhook to `kind`. Without
 * that, tt_pass_edit returns such an object in any version that needs no webhook. */
int tt_pass_edit_as(struct tt_pass *pass, const struct tt_view *view, const struct tt_kind *kind,
                    struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Computes the other API versions of an object that replaces `stored` (NULL for a create), if its
 * kind uses a conversion webhook. */
int pass_convert_written(struct tt_pass *pass, const struct tt_item *stored,
                         struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Returns the kind as which an existing object can be read without a conversion, or NULL. */
const struct tt_kind *pass_stored_kind(const struct tt_pass *pass, const struct tt_view *view,
                                       struct tt_arena *arena);

#endif
