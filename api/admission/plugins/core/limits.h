/* The LimitRange check, for plugins that change a pod's resources.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the first violation. */
#ifndef API_ADMISSION_PLUGINS_CORE_LIMITS_H
#define API_ADMISSION_PLUGINS_CORE_LIMITS_H

#include "api/admission/object.h"

/* Checks the requests and limits of the pod and of its containers and init containers against min,
 * max and maxLimitRequestRatio of every LimitRange in its namespace. Applies no defaults: a missing
 * request violates a min, and a missing limit violates a max. */
int admission_check_limits(struct tt_admission *admission, struct tt_object *pod,
                           struct tt_err *err) TT_MUST_USE;
/* Reports whether the container limits the resource `name`. Nodes treat 0 as no limit. */
bool admission_has_limit(yyjson_val *container, struct tt_str name);

#endif
