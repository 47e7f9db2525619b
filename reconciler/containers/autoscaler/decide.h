/* The decisions of the node autoscaler. The functions are pure; golden cases are in
 * tests/unit/reconciler/containers/autoscaler.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_AUTOSCALER_DECIDE_H
#define RECONCILER_CONTAINERS_AUTOSCALER_DECIDE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { AUTOSCALER_UNPRICED = -1 };

/* The result of packing the unschedulable pods onto new nodes of one location. */
struct growth_option {
    int64_t rate;      /* price of one node per hour, or AUTOSCALER_UNPRICED */
    int64_t cpu_milli; /* allocatable on one node */
    bool is_spot;
    int64_t nodes; /* to add */
    int64_t pods;  /* that fit on them */
};
/* Reports whether `a` is preferable to `b`: it costs less per placed pod. A priced option beats an
 * unpriced one. Among unpriced options, spot capacity wins, and then the least CPU per pod. An
 * option that places no pod is never preferable. */
bool growth_is_better(const struct growth_option *a, const struct growth_option *b);

/* A node that the pool could remove. */
struct consolidation {
    int64_t rate, pool_rate; /* of the node and of all the pool's nodes; 0: unpriced */
    int64_t pool_nodes;
    int64_t pods, pool_pods;    /* without DaemonSet pods */
    bool is_last_on_demand;     /* the pool would be left with spot capacity only */
    bool has_pinned_pod;        /* a pod must not be evicted */
    bool has_disrupted_pod;     /* a pod's workload was consolidated in the last day */
    bool is_budget_exhausted;   /* a PodDisruptionBudget forbids an eviction */
    bool lacks_room;            /* a pod fits on no other node */
    bool has_volume;            /* it stores the data of a persistent volume */
    bool lacks_serving_members; /* too few other members serve */
};
enum consolidation_verdict {
    CONSOLIDATE,
    KEEP_ON_DEMAND,
    KEEP_PINNED,
    KEEP_RECENT,
    KEEP_BUDGET,
    KEEP_NO_ROOM,
    KEEP_SMALL_SAVING,
    KEEP_VOLUME,
    KEEP_AVAILABILITY,
};
/* Returns CONSOLIDATE if the node should be drained and removed, or else the first reason to keep
 * it. None of the flags may be set, and the share of the pool's cost that is saved must be at least
 * half the share of its pods that is disrupted. */
enum consolidation_verdict consolidation_decide(const struct consolidation *node);
/* Reports whether `a` is removed before `b`: it saves more per disrupted pod. */
bool consolidation_is_better(const struct consolidation *a, const struct consolidation *b);
/* Returns the reason for a verdict, worded to follow the node's name. */
const char *consolidation_reason(enum consolidation_verdict verdict);

#endif
