/* What responses say about Schedules and about the objects that they stop.
 *
 * Ownership: borrows.
 * Thread: the worker's.
 * Errors: none; the information is omitted if it cannot be computed. */
#ifndef API_ROUTES_SCHEDULE_H
#define API_ROUTES_SCHEDULE_H

#include "api/admission/object.h"
#include "api/serve/request.h"

/* Returns the status.expectedSaving of an admitted Schedule, in the object's document. Returns NULL
 * for other kinds. */
yyjson_mut_val *api_schedule_saving(struct api_request *rq, const struct tt_admission *admission,
                                    const struct tt_object *object);
/* Sets status.expectedSaving if `object` is an admitted Schedule, and reports whether it did.
 * Otherwise the controller sets it later. */
bool api_schedule_set_saving(struct api_request *rq, const struct tt_admission *admission,
                             const struct tt_object *object);
/* Adds a warning if `item` is a workload that runs fewer replicas than its spec.replicas, for which
 * `kubectl rollout status` waits. */
void api_schedule_warn_stopped(struct api_request *rq, const struct tt_item *item);

#endif
