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

/* Reports whether the pod has inter-pod affinity, anti-affinity or topology spread terms, or
 * matches another pod's required anti-affinity. Call sched_cache_count_terms and complete
 * counted_pod_match for the pod first. The check is cheap and usually false. */
bool topology_applies(const struct counted_pod *counted);
struct topology;
/* Builds the state for evaluating the pod's inter-pod affinity and spread terms against nodes. Pods
 * with the same namespace, labels and terms can share it. Call topology_count before using it, and
 * free it with topology_free. */
struct topology *topology_new(const struct sched_cache *cache, const struct tt_view *pod,
                              const struct counted_pod *counted);
void topology_free(struct topology *topology); /* accepts NULL */
/* Recounts the matching pods in each topology domain (such as a zone). Call it once per pod, before
 * topology_filter and topology_score. */
void topology_count(struct topology *topology);
/* Checks the pod's required inter-pod affinity, anti-affinity and spread terms, and the required
 * anti-affinity of existing pods, against the node with this index in cache->nodes. Returns
 * TOPOLOGY_FITS or the first violation. */
enum topology_result topology_filter(const struct topology *topology, size_t node);
/* Scores the node with this index in cache->nodes by the pod's preferred inter-pod terms; higher is
 * better. Each term contributes its weight, scaled so that the largest is 2000, times the matching
 * pods in the node's domain relative to an even share: positive for affinity, negative for
 * anti-affinity and spreading. A node outside a spread term's domains counts as holding all
 * pods. */
double topology_score(const struct topology *topology, size_t node);
/* Reports whether the pod has required pod affinity terms and `other` matches all of them, so that
 * `other` must not be preempted. */
bool topology_needs(const struct topology *topology, const struct counted_pod *other);

#endif
