/* Calls conversion webhooks for the custom resources that a reconcile pass reads and writes.
 *
 * Ownership: as for the pass.
 * Thread: the engine's.
 * Errors: a read returns TT_EBUSY if the webhook must be called first. The controller returns that
 * code, and the engine repeats the pass with the response. TT_EINTERNAL if the webhook failed. */
#ifndef RECONCILER_ENGINE_PASS_CONVERT_H
#define RECONCILER_ENGINE_PASS_CONVERT_H

#include "reconciler/engine/pass.h"

/* Replaces *text, a stored object, with its conversion to the API version `kind`, in `arena`.
 * Leaves it unchanged if that needs no webhook. Marks the pass as pending and returns TT_EBUSY if
 * the webhook must be called first. */
int tt_pass_convert(struct tt_pass *pass, const struct tt_kind *kind, struct tt_arena *arena,
                    struct tt_str *text, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_object to a mutable copy of the object in the API version `kind`, which must need no
 * webhook. If `kind` is NULL, chooses such a version. */
int pass_copy_as(struct tt_pass *pass, const struct tt_view *view, const struct tt_kind *kind,
                 struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_object to a mutable copy of the object in the API version `kind`, whereas tt_pass_edit
 * returns it in any version that needs no webhook. */
int tt_pass_edit_as(struct tt_pass *pass, const struct tt_view *view, const struct tt_kind *kind,
                    struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Sets object->versions to the other API versions of an object that replaces `stored` (NULL for a
 * create), if its kind uses a conversion webhook. If the webhook must be called first, returns
 * TT_OK but marks the pass as pending, which discards its writes. */
int pass_convert_written(struct tt_pass *pass, const struct tt_item *stored,
                         struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Returns the kind as which an existing object can be read without a conversion, or NULL. */
const struct tt_kind *pass_stored_kind(const struct tt_pass *pass, const struct tt_view *view,
                                       struct tt_arena *arena);

#endif
