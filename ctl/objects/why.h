/* Requests and prints the server's explanation of an object (model/view/why/why.h).
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: those of the request. */
#ifndef CTL_OBJECTS_WHY_H
#define CTL_OBJECTS_WHY_H

#include "ctl/common/targets.h"

/* Appends the document `why` as text. `now_ms` is the wall clock, for the ages of Events. */
void ctl_why_format(yyjson_val *why, uint64_t now_ms, struct tt_buf *text);
/* Appends the explanation of the Stack `name` in the namespace `ns` to `text`. */
int ctl_why_stack(struct ctl_session *session, struct tt_str ns, struct tt_str name,
                  struct tt_buf *text, struct tt_err *err) TT_MUST_USE;

#endif
