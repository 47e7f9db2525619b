/* Requests and prints the server's explanation of an object (model/view/why/why.h).
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: those of the request. */
#ifndef CTL_OBJECTS_WHY_H
#define CTL_OBJECTS_WHY_H

#include "ctl/common/targets.h"

/* Appends `why`, a response of the "why" subresource, as text: the chain of causes, the notes, the
 * owners, and what the user had no permission to read. `now_ms` is Unix time, for the ages of
 * Events. */
void ctl_why_format(yyjson_val *why, uint64_t now_ms, struct tt_buf *text);
/* Requests the "why" subresource of the Stack `name` in the namespace `ns`, which explains its
 * state, and appends it to `text` with ctl_why_format. Appends nothing on failure. */
int ctl_why_stack(struct ctl_session *session, struct tt_str ns, struct tt_str name,
                  struct tt_buf *text, struct tt_err *err) TT_MUST_USE;

#endif
