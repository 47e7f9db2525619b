/* Preemption: selects the node and the victims for an unschedulable pod.
 *
 * Among the nodes where the pod would fit without lower-priority pods, it picks the one with the
 * fewest PodDisruptionBudget violations, then the lowest victim priorities, then the fewest
 * victims. Pods that still fit are reprieved, highest priority first. Pods that the preemptor's
 * required affinity needs are never victims. DaemonSet pods, which would be recreated immediately,
 * and terminating pods are victims only if they are untrusted (victim.h). Only a lack of resources
 * causes preemption.
 *
 * Ownership: borrows from the scheduler cache.
 * Thread: one.
 * Errors: none; the functions are pure. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_PREEMPT_H
#define RECONCILER_CONTAINERS_SCHEDULER_PREEMPT_H

#include "reconciler/containers/scheduler/ranking.h"

enum { PREEMPT_VICTIMS_MAX = 48, PREEMPT_NODES_MAX = 200 /* candidates examined in detail */ };

struct preemption {
    struct node_info *node; /* NULL: preemption would not help */
    struct pod_info *victims[PREEMPT_VICTIMS_MAX];
    size_t victim_count;   /* 0: the pod only waits for terminating pods */
    size_t deferred_count; /* further victims, for later batches */
    bool has_slow;         /* a trusted pod of lower priority has a long grace period left */
    bool has_untrusted;    /* among the victims or the terminating pods */
};
struct preempt_guard {
    const struct tt_pass *pass; /* borrowed; for the time and the namespaces */
    /* Starts a new set of victims. */
    void (*begin)(void *ctx);
    /* Reports whether adding the pod to the current set of victims violates a budget. */
    bool (*violates_budget)(void *ctx, const struct pod_info *pod);
    void *ctx;
};
/* Selects a node and the next batch of lower-priority pods to evict from it so that the pod in
 * `demand` fits. Tries the first PREEMPT_NODES_MAX nodes that pass ranking_allows; ret_choice->node
 * is NULL if preemption would help on none of them. A nominated pod keeps its node while pods
 * terminate there, or while untrusted pods are in its way. `guard` checks disruption budgets, which
 * only rank the nodes, so victims may violate them. Adds the number of pods and nodes examined to
 * *work. */
void preempt_choose(const struct sched_cache *cache, const struct demand *demand,
                    const struct preempt_guard *guard, struct preemption *ret_choice, size_t *work);
/* Force-deletes the overdue untrusted pods (victim.h) whose resources the nominees of
 * the nominated node of `preemptor` need. Call it periodically. */
int preempt_remove_overdue(struct tt_pass *pass, const struct pod_info *preemptor,
                           struct tt_err *err) TT_MUST_USE;

#endif
