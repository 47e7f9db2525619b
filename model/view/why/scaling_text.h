/* Describes the scaling arbiter's decision about an object, from its status.scaling.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_VIEW_WHY_SCALING_TEXT_H
#define MODEL_VIEW_WHY_SCALING_TEXT_H

#include "model/cost/scaling.h"

/* Appends the scaling phase, the effective and requested replica counts if the kind has replicas,
 * and one line for each of status.scaling.bounds, marked "wins", "loses" or "holds". Appends
 * nothing if the object has no bounds or its kind is not scalable. */
void tt_scaling_write(yyjson_val *object, struct tt_buf *text);
/* Appends the current and desired state of an entry of a Schedule's status.instances, and one line
 * for each of its bounds, if any. */
void tt_scaling_write_instance(yyjson_val *entry, struct tt_buf *text);
/* Appends the desired, minimum and maximum size of a ServerPool, and one line for each draining or
 * underused member. Appends nothing and returns false unless `object`, which may be NULL, is a
 * ServerPool with spec.nodeAutoscaling. */
bool tt_node_autoscaling_write(yyjson_val *object, struct tt_buf *text);

#endif
