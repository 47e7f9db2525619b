/* Creates the scheduler with a clock that measures its work.
 *
 * Ownership: the caller owns the controller; the clock is borrowed.
 * Thread: the engine's.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_SCHEDULER_H
#define RECONCILER_CONTAINERS_SCHEDULER_SCHEDULER_H

#include "reconciler/engine/engine.h"

/* Creates a scheduler that measures its CPU time with `clock` and divides it among namespaces
 * (shares.h). With a NULL clock, as in tt_scheduler_controller_new, no namespace is throttled, so
 * the order of pods is deterministic. */
struct tt_controller *scheduler_new_metered(const struct tt_clock *clock);

#endif
