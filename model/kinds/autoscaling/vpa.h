/* The parts of a VerticalPodAutoscaler that its controller and pod admission share.
 *
 * Ownership: results borrow from the arguments.
 * Thread: any.
 * Errors: as documented per function. */
#ifndef MODEL_KINDS_AUTOSCALING_VPA_H
#define MODEL_KINDS_AUTOSCALING_VPA_H

#include "model/kinds/autoscaling/pod_size.h"

#define TT_VPA_GROUP    "autoscaling.k8s.io"
#define TT_VPA_RESOURCE "verticalpodautoscalers"

/* Reports whether the updateMode is other than Off. */
bool tt_vpa_is_active(yyjson_val *vpa);
/* Returns the entry of a list whose containerName is `name`, or NULL. */
yyjson_val *tt_vpa_entry(yyjson_val *list, struct tt_str name);
/* Returns the container's policy, else the policy "*", else NULL. */
yyjson_val *tt_vpa_policy(yyjson_val *vpa, struct tt_str container);
/* Reports whether a container policy, which may be NULL, controls the resource: its mode is not
 * Off, and controlledResources is absent or lists the resource. */
bool tt_vpa_controls(yyjson_val *policy, enum tt_resource resource);
/* Reports whether the controller owner in a pod's `metadata` is the VPA's spec.targetRef or,
 * judging by its name, a ReplicaSet or Job of that Deployment or CronJob. Does not compare
 * namespaces. Ownership decides rather than labels, because selectors may overlap. */
bool tt_vpa_owns(yyjson_val *vpa, yyjson_val *metadata);
/* Returns `base` with its requests replaced by `requests`, in which 0 means unchanged. Limits scale
 * in proportion or, if the container policy has controlledValues RequestsOnly, stay unchanged and
 * cap the requests. Resources that `policy` does not control are unchanged. */
struct tt_size tt_vpa_size(yyjson_val *policy, const struct tt_size *base,
                           const int64_t requests[TT_RESOURCES]);
/* Sets the CPU and memory requests and limits of a container to `size`. Skips amounts that are 0 or
 * that the container already has, so it removes nothing. Returns false if the arena is full. */
bool tt_vpa_set_size(yyjson_mut_doc *doc, yyjson_mut_val *container,
                     const struct tt_size *size) TT_MUST_USE;

#endif
