/* Explains an object of the cluster as `tuttictl why` does (chain.h).
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: as in chain.h. */
#ifndef CTL_OBJECTS_WHY_H
#define CTL_OBJECTS_WHY_H

#include "ctl/common/targets.h"

/* Appends the explanation of the Stack `name` in the namespace `ns` to `text`. */
int ctl_why_stack(struct ctl_session *session, struct tt_str ns, struct tt_str name,
                  struct tt_buf *text, struct tt_err *err) TT_MUST_USE;

#endif
