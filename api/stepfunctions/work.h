/* An index of unclaimed Tasks by namespace and resource, maintained from store changes, so that a
 * poll reads only its own Tasks.
 *
 * Ownership: copies names.
 * Thread: one.
 * Errors: none; if the index overflows, it is rebuilt when a poll finds no Task. */
#ifndef API_STEPFUNCTIONS_WORK_H
#define API_STEPFUNCTIONS_WORK_H

#include "base/mem.h"
#include "store/version.h"

enum { STATES_RESERVATION_MS = 100 };

struct states_work;
struct states_work *states_work_new(void);
void states_work_free(struct states_work *work); /* accepts NULL */
/* Updates the index of unclaimed Tasks towards the store snapshot `version` by one bounded step.
 * Returns false if it has not caught up; call again soon. Resets `scratch`. */
bool states_work_sync(struct states_work *work, struct tt_version *version,
                      struct tt_arena *scratch);
/* Returns the name of an unclaimed Task for `resource` in `ns`: the one at position `choices`
 * (counted from 1, in no particular order), the last one if there are fewer, or "" if there is
 * none. `choices` must be at least 1. Does not claim the Task. If there is none and the index has
 * overflowed, schedules a relist. The name is valid until the next states_work_sync.
 *
 * A Task that is returned for the first time is skipped for STATES_RESERVATION_MS, so that waiting
 * polls do not all try to claim it. That happens only once, so a client that never claims cannot
 * withhold it. *ret_has_reserved reports whether a Task was skipped. `now_ms` is monotonic. */
struct tt_str states_work_find(struct states_work *work, struct tt_str ns, struct tt_str resource,
                               size_t choices, uint64_t now_ms, bool *ret_has_reserved);

#endif
