/* Preemption: whom a pod that fits nowhere may send away, and where.
 *
 * Of the nodes where it would fit without pods of lower priority, the one that loses least: first
 * the fewest pods that a PodDisruptionBudget wants to keep, then the least important, then the
 * fewest. Pods are kept as far as there is room for them, the most important ones first. Those of
 * DaemonSets stay: others would come in their place at once, whatever room there is. So do those
 * that the pod must be near to; and nobody goes because others are in the way of it but for their
 * room. Ownership: borrows what the placement has. Thread: one. Errors: none; pure. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_PREEMPT_H
#define RECONCILER_CONTAINERS_SCHEDULER_PREEMPT_H

#include "reconciler/containers/scheduler/ranking.h"

enum { PREEMPT_VICTIMS_MAX = 48, PREEMPT_NODES_MAX = 200 /* that are looked at closely */ };

struct preemption {
    struct placement_node *node;                        /* NULL: nobody would help */
    struct placement_pod *victims[PREEMPT_VICTIMS_MAX]; /* that have to go */
    size_t victim_count;                                /* of victims */
};
struct preempt_guard {
    /* Those who are asked about from here on go together. */
    void (*begin)(void *ctx);
    /* Does a budget want to keep the pod, now that those before it go? */
    bool (*is_guarded)(void *ctx, const struct placement_pod *pod);
    void *ctx; /* of both */
};
/* *judged grows by the number of pods looked at. */
void preempt_choose(const struct placement *placement, const struct demand *demand,
                    const struct preempt_guard *guard, struct preemption *ret_choice,
                    size_t *judged);
/* Others are on their way out of the node that was chosen for it: there is nothing to do but wait.
 */
bool preempt_is_awaited(const struct placement_pod *pod);

#endif
