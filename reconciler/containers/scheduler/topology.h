/* Evaluates inter-pod terms for a pod: its affinity and anti-affinity, the anti-affinity of
 * existing pods, and topology spread constraints.
 *
 * Each term partitions the nodes into domains by a label (such as zone or host name) and sums a
 * selector count per domain. Required terms are evaluated as in kube-scheduler. A preferred term
 * scores a domain by its matching pods relative to an even share.
 *
 * Ownership: borrows nodes, selector counts and the pod's document during the pass.
 * Thread: one.
 * Errors: none; a required term without a selector count is not satisfied. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_TOPOLOGY_H
#define RECONCILER_CONTAINERS_SCHEDULER_TOPOLOGY_H

#include "reconciler/containers/scheduler/cache.h"

enum topology_result {
    TOPOLOGY_FITS,
    TOPOLOGY_AFFINITY,      /* required pod affinity */
    TOPOLOGY_ANTI_AFFINITY, /* required pod anti-affinity */
    TOPOLOGY_EXISTING_ANTI, /* an existing pod's anti-affinity */
    TOPOLOGY_SKEW,          /* maxSkew of a spread constraint */
    TOPOLOGY_UNLABELLED,    /* the node lacks a spread constraint's topology key */
};

/* Reports whether any inter-pod term applies to the pod. The check is cheap and usually false. */
bool topology_applies(const struct counted_pod *counted);
struct topology;
/* Builds the topology for the pods of one cohort that have the same terms. */
struct topology *topology_new(const struct sched_cache *cache, const struct tt_view *pod,
                              const struct counted_pod *counted);
void topology_free(struct topology *topology); /* accepts NULL */
/* Updates the per-domain counts. Call it before evaluating nodes for the next pod. */
void topology_count(struct topology *topology);
/* Evaluates the required terms for the node with this index in cache->nodes. */
enum topology_result topology_filter(const struct topology *topology, size_t node);
/* Returns the node's score from the preferred terms, in thousandths of an even share. */
double topology_score(const struct topology *topology, size_t node);
/* Reports whether `other` matches the pod's required affinity, so that it must not be preempted. */
bool topology_needs(const struct topology *topology, const struct counted_pod *other);

#endif
