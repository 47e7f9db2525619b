/* Evaluates a pod's nodeSelector, node affinity and tolerations against a node. Source: the
 * Kubernetes NodeSelector API.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none; an invalid term matches no node. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_AFFINITY_H
#define RECONCILER_CONTAINERS_SCHEDULER_AFFINITY_H

#include "reconciler/containers/pods.h"

/* A pod's node constraints, looked up once for all nodes. Each member is NULL if absent. */
struct affinity {
    yyjson_val *selector;  /* spec.nodeSelector */
    yyjson_val *required;  /* required node affinity */
    yyjson_val *preferred; /* preferred node affinity */
};
/* Returns the nodeSelector and node affinity of a pod or pod template, borrowed from its
 * document. */
struct affinity affinity_of(const struct tt_view *pod);
/* Reports whether a Node satisfies the nodeSelector and the required affinity. */
bool affinity_allows(const struct affinity *affinity, yyjson_val *node);
/* Returns the weighted fraction (0 to 1) of the preferred node affinity terms that the node
 * matches, or 0 if there are none. */
double affinity_score(const struct affinity *affinity, yyjson_val *node);
/* Reports whether the pod tolerates all of a node's taints, ignoring PreferNoSchedule. */
bool affinity_tolerates(const struct tt_view *pod, yyjson_val *taints);

enum { AFFINITY_COST_MAX = 512 };
/* Returns the cost of evaluating one node for the pod: 1 for each toleration, node affinity term
 * and requirement, and for every 32 values of a requirement. */
size_t affinity_cost(const struct tt_view *pod);

#endif
