/* Which nodes a pod says it may go to, and which it prefers: its nodeSelector, its node affinity
 * and the taints that it tolerates.
 *
 * Ownership: borrows. Thread: any. Errors: none; a term that cannot be understood chooses no node.
 * Source: Kubernetes API, NodeSelector. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_AFFINITY_H
#define RECONCILER_CONTAINERS_SCHEDULER_AFFINITY_H

#include "reconciler/containers/pods.h"

/* What a pod says of nodes' labels and names: looked up once, for however many nodes. */
struct affinity {
    yyjson_val *selector;  /* of the pod, as all here; NULL: it has none */
    yyjson_val *required;  /* likewise: its required node affinity */
    yyjson_val *preferred; /* and what it prefers */
};
struct affinity affinity_of(const struct tt_view *pod); /* or the template of one */
/* node: the Node. */
bool affinity_allows(const struct affinity *affinity, yyjson_val *node);
/* Of what is preferred the part that the node has, by weight: 0 to 1. */
double affinity_wish(const struct affinity *affinity, yyjson_val *node);
/* taints: the node's; those that are only preferences are no matter. */
bool affinity_tolerates(const struct tt_view *pod, yyjson_val *taints);

#endif
