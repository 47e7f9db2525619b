/* The LimitRange check, for plugins that change a pod's resources.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the first violation. */
#ifndef API_ADMISSION_PLUGINS_LIMITS_H
#define API_ADMISSION_PLUGINS_LIMITS_H

#include "api/admission/object.h"

/* Checks the pod against the bounds of every LimitRange in its namespace. */
int admission_check_limits(struct tt_admission *admission, struct tt_object *pod,
                           struct tt_err *err) TT_MUST_USE;

#endif
