/* Requests a single repair of drift, whatever the driftPolicy, by annotating the drifted objects
 * (model/object/repair.h).
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: those of the session. */
#ifndef CTL_STACK_REPAIR_H
#define CTL_STACK_REPAIR_H

#include "ctl/stack/drift.h"

/* Requests a repair from each Stack that has changes in `plan`, which may be NULL, and from each
 * object in drift->list. Reports each request on standard error. Continues after a failed request,
 * and then returns the first failure's code, with the number of failures in `err`. */
int ctl_drift_repair(struct ctl_session *session, yyjson_val *plan, const struct ctl_drift *drift,
                     struct tt_err *err) TT_MUST_USE;

#endif
