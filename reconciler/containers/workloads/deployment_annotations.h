/* Reads and writes the annotations of a Deployment's ReplicaSets.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: false if the document is full. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_DEPLOYMENT_ANNOTATIONS_H
#define RECONCILER_CONTAINERS_WORKLOADS_DEPLOYMENT_ANNOTATIONS_H

#include "reconciler/engine/pass.h"

#define REVISION_LABEL "deployment.kubernetes.io/revision"

/* The Deployment's size when the set was last scaled. A different value indicates a scaling
 * event. */
#define DESIRED_ANNOTATION "deployment.kubernetes.io/desired-replicas"
#define MAX_ANNOTATION     "deployment.kubernetes.io/max-replicas"

/* Copies the Deployment's annotations to `target`, those of a set, from which a rollback restores
 * them. */
bool deployment_copy_annotations(const struct tt_view *deployment, yyjson_mut_doc *doc,
                                 yyjson_mut_val *target) TT_MUST_USE;
/* Returns an annotation as an integer, or -1 if it is absent or invalid. */
int64_t deployment_int_annotation(const struct tt_view *set, const char *name);
/* Returns the size that an empty set had when a ScalingBound interrupted the rollout, or 0. */
int64_t deployment_stopped_replicas(const struct tt_view *set);
/* Records that size in a set's annotations, or removes the record if `replicas` is 0. */
bool deployment_put_stopped_replicas(yyjson_mut_doc *doc, yyjson_mut_val *annotations,
                                     int64_t replicas) TT_MUST_USE;

#endif
