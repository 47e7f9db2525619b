/* Explains why the server rejected a manifest, with the source line of each cause.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: none. */
#ifndef CTL_COMMON_STATUS_ERROR_H
#define CTL_COMMON_STATUS_ERROR_H

#include "ctl/common/manifest.h"

/* Appends to `buf` why the server rejected a manifest object: one line "FILE:LINE: LABEL: message"
 * per cause (at most 100), or a single line if there are none, followed by a hint for common
 * errors. `label` is the object's display name. `status` is the response body and may be empty;
 * `err` is the request's error and must not be NULL. */
void ctl_explain_rejection(struct tt_buf *buf, const struct ctl_object *object, struct tt_str label,
                           struct tt_str status, const struct tt_err *err);
/* Appends to `buf` why the server would reject `change`, an entry of the plan for the manifest
 * `object`: one line "FILE:LINE: KIND/NAME: message" per cause in its `why` member (at most 100).
 * Appends no hint. */
void ctl_explain_change(struct tt_buf *buf, const struct ctl_object *object, yyjson_val *change);

#endif
