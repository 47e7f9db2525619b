/* What a pod says of other pods: its affinity and anti-affinity to them, and over which parts of
 * the cluster pods like it are to be spread.
 *
 * Ownership: terms borrow from the pod's document; their texts are owned. Thread: one. Errors:
 * none; a term whose text would be too long has none, so that nothing is found for it. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_POD_TERMS_H
#define RECONCILER_CONTAINERS_SCHEDULER_POD_TERMS_H

#include "reconciler/containers/scheduler/selector_counts.h"

enum {
    POD_TERMS_MAX = 64, /* headcounts that a pod holds; who asks for more cannot be placed */
    POD_TERMS_SPREAD_WEIGHT = 100, /* of a constraint that need not hold */
};

enum pod_term_kind {
    POD_TERM_NEAR,    /* to be near to the pods it is about */
    POD_TERM_AWAY,    /* not to be near to them */
    POD_TERM_REFUSED, /* by pods that say AWAY of it; never read from a pod itself */
    POD_TERM_SPREAD,
};
struct pod_term {
    enum pod_term_kind kind;     /* says which of the others count */
    struct tt_str key;           /* its topologyKey */
    struct tt_str text;          /* of its headcount: resident_hold */
    struct tt_str refusal;       /* of that of pods that keep others away like this; "": none */
    int64_t weight;              /* of a wish; 0: it must hold */
    int64_t skew_max, parts_min; /* SPREAD: maxSkew, minDomains */
    bool skips_unselected;       /* SPREAD: nodes do not count that the pod does not select */
    bool skips_tainted;          /* SPREAD: nor those whose taints it does not tolerate */
};
struct pod_terms {
    struct pod_term *items; /* owned */
    size_t count;           /* of items */
    struct tt_arena *arena; /* owned; of texts; NULL: there are none */
};
void pod_terms_read(const struct tt_view *pod, struct pod_terms *ret_terms);
void pod_terms_fini(struct pod_terms *terms);

/* Holds the headcounts that the pod's terms are about, one more than POD_TERMS_MAX at most. False:
 * there are too few left for what must hold, so nobody can say where the pod may go, and it holds
 * none. */
bool pod_terms_hold(struct resident *resident, const struct census *census,
                    const struct tt_view *pod);

#endif
