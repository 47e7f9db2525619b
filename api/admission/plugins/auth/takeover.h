/* Keeps an edit from raising the permissions with which another user's spec runs (ADR 0651).
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN explains how to take the object over. */
#ifndef API_ADMISSION_PLUGINS_AUTH_TAKEOVER_H
#define API_ADMISSION_PLUGINS_AUTH_TAKEOVER_H

#include "api/admission/object.h"

/* Checks an update after the plugins have run. If they have replaced the identity of `old` with a
 * more privileged writer who has not sent tt_takeover_token, restores the author for a cluster
 * administrator or an operational change, and otherwise rejects the update. Replaces a token with
 * a counter. Rejects a controller's token unless its deputy has may_take_over. */
int admission_check_takeover(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Removes TT_RESTORE_ANNOTATION from a Stack, and rejects the update if the revision that it names
 * could gain permissions (ADR 0679). Call it once the author is final. `old` is NULL on create. */
int admission_check_restore(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

#endif
