/* Measures how long a pool member has been in its step, without downtime (ADR 0658). The pool
 * controller writes the checkpoints; it and the node autoscaler enforce the timeouts.
 *
 * Ownership: arguments are borrowed.
 * Thread: the reconciling thread.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_TIME_MEMBER_TIME_H
#define RECONCILER_ENGINE_TIME_MEMBER_TIME_H

#include "reconciler/engine/pass.h"

enum { TT_MEMBER_JOIN_TIMEOUT_MS = 900000 };

/* Returns the time in the step of `member`, an entry of status.members, or 0 for NULL. The time
 * restarts when a restored cluster resumes, because the step may have ended after the backup. */
uint64_t tt_member_active_ms(const struct tt_pass *pass, yyjson_val *member);

#endif
