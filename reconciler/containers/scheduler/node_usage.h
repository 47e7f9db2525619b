/* Sums the requests of a node's pods in the scheduler cache, in total and for each namespace.
 *
 * Ownership: the node owns the sums.
 * Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_NODE_USAGE_H
#define RECONCILER_CONTAINERS_SCHEDULER_NODE_USAGE_H

#include "reconciler/containers/scheduler/cache.h"

/* Returns the amounts in `res` of the resources that every node has. */
struct basic_amounts basic_amounts_of(const struct resources *res);
void basic_amounts_add(struct basic_amounts *sum, const struct resources *res);
void node_usage_add(struct node_info *node, const struct pod_info *pod);
/* Subtracts a pod that node_usage_add has added. */
void node_usage_subtract(struct node_info *node, const struct pod_info *pod);
/* Recomputes requested.pods after the node's allocatable pods have changed. */
void node_usage_recount_slots(struct node_info *node);
/* Counts the ignored extended resources that a shared node now offers. Skips a dedicated node,
 * because its tenant could cause unbounded work by changing the node's resources. */
void node_usage_restore_extras(struct node_info *node);
/* Returns the part of node->ordinary that the pods of `ns` request. */
struct basic_amounts node_usage_of(const struct node_info *node, struct tt_str ns);
/* Reports whether the pod is terminating, and its grace period has expired at Unix time now_ms. */
bool pod_info_is_expired(const struct pod_info *pod, uint64_t now_ms);
/* Returns the part of node_usage_of that expired pods request, or zeros if the node is ready. */
struct basic_amounts node_usage_stranded(const struct node_info *node, struct tt_str ns,
                                         uint64_t now_ms);

#endif
