/* What responses say about Schedules and about the objects that they stop.
 *
 * Ownership: borrows.
 * Thread: the worker's.
 * Errors: none; the information is omitted if it cannot be computed. */
#ifndef API_ROUTES_SCHEDULE_H
#define API_ROUTES_SCHEDULE_H

#include "api/admission/object.h"
#include "api/serve/request.h"

/* Computes a value for status.expectedSaving of a Schedule, in the object's document, without
 * setting it. Returns NULL for other kinds, on failure, or if the caller may not modify the
 * Schedule's targets (tt_authorize_schedule). Omits amounts unless a PriceBook exists and the
 * caller may get costreports.cost.tutti.dev in the namespace. */
yyjson_mut_val *api_schedule_saving(struct api_request *rq, const struct tt_admission *admission,
                                    const struct tt_object *object);
/* Sets status.expectedSaving to the result of api_schedule_saving unless that is NULL, and reports
 * whether it did. Otherwise the controller sets it later. */
bool api_schedule_set_saving(struct api_request *rq, const struct tt_admission *admission,
                             const struct tt_object *object);
/* Adds a warning if a ScalingBound keeps the workload `item` (of the group apps) below its
 * spec.replicas, for which `kubectl rollout status` waits. Does nothing if the request accepts only
 * application/json, as tuttictl's do. */
void api_schedule_warn_stopped(struct api_request *rq, const struct tt_item *item);

#endif
