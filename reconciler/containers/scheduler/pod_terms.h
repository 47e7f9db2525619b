/* Reads a pod's inter-pod terms: pod affinity, pod anti-affinity and topology spread constraints.
 *
 * Ownership: terms borrow from the pod's document and own their texts.
 * Thread: one.
 * Errors: none; a term whose text would be too long gets none and finds no selector count. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_POD_TERMS_H
#define RECONCILER_CONTAINERS_SCHEDULER_POD_TERMS_H

#include "reconciler/containers/scheduler/selector_counts.h"

enum {
    POD_TERMS_MAX = 64,            /* selector counts per pod; more make it unschedulable */
    POD_TERMS_SPREAD_WEIGHT = 100, /* of a ScheduleAnyway constraint */
};

enum pod_term_kind {
    POD_TERM_AFFINITY,
    POD_TERM_ANTI_AFFINITY,
    POD_TERM_EXISTING_ANTI, /* another pod's anti-affinity; never read from this pod */
    POD_TERM_SPREAD,
};
struct pod_term {
    enum pod_term_kind kind;
    struct tt_str key;       /* topologyKey */
    struct tt_str text;      /* identifies its selector count (counted_pod_hold) */
    struct tt_str anti_text; /* identifies the count of pods with this anti-affinity; "": none */
    int64_t weight;          /* of a preferred term; 0: required */
    int64_t skew_max, domains_min; /* SPREAD: maxSkew, minDomains */
    bool skips_unselected;         /* SPREAD: nodeAffinityPolicy is Honor */
    bool skips_tainted;            /* SPREAD: nodeTaintsPolicy is Honor */
};
struct pod_terms {
    struct pod_term *items; /* owned */
    size_t count;
    struct tt_arena *arena; /* owned; holds the texts; NULL: no terms */
};
/* Reads the pod's inter-pod affinity, anti-affinity and topology spread terms into *ret_terms,
 * which borrows from the pod. The caller frees it with pod_terms_fini. */
void pod_terms_read(const struct tt_view *pod, struct pod_terms *ret_terms);
void pod_terms_fini(struct pod_terms *terms);
/* Reports whether the pod has podAffinity, podAntiAffinity or topologySpreadConstraints, and none
 * of its required anti-affinity terms lists another namespace or has a namespaceSelector. Its other
 * terms may still select other namespaces. */
bool pod_terms_are_local(const struct tt_view *pod);

/* Acquires the per-node counters of matching pods for the pod's inter-pod affinity and spread
 * terms, and stops once the pod holds more than POD_TERMS_MAX. Returns false and acquires none if
 * too few counters are left for its required terms or one of those terms is too large. Preferred
 * terms are skipped when few counters are left. Call it after counted_pod_add and before the pod is
 * placed on a node (counted_pod_move). */
bool pod_terms_hold(struct counted_pod *counted, const struct selector_counts *counts,
                    const struct tt_view *pod);

#endif
