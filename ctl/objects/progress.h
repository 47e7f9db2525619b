/* Following what was applied until it is ready: a line for each step on the way, with the time
 * since it was applied, for a stack those of its resources.
 *
 * Ownership: borrows. Thread: one. Errors: TT_ETIMEOUT at the deadline, with what is missing;
 * TT_EINVALID when a stack has gone back to what it was before. */
#ifndef CTL_OBJECTS_PROGRESS_H
#define CTL_OBJECTS_PROGRESS_H

#include "ctl/common/watch.h"

struct ctl_progress {
    struct ctl_session *session; /* borrowed */
    uint64_t began_ms;           /* monotonic; as the next */
    uint64_t deadline_ms;        /* of all that is followed */
};
/* target: one object, in the namespace ns. */
int ctl_progress_follow(const struct ctl_progress *progress, const struct ctl_target *target,
                        struct tt_str ns, struct tt_err *err) TT_MUST_USE;

#endif
