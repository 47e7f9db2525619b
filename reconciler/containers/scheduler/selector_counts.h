/* Counts, per node, the pods that each selector in use matches. Inter-pod affinity and topology
 * spreading are evaluated from these counts, which are updated from store changes.
 *
 *   pod ── counted_pod ── cohort: the pods of one namespace with equal labels
 *                            └── the selector counts that match it
 *
 * A selector matches all pods of a cohort or none, so it is evaluated once per cohort; most pods
 * only check an empty list. A selector count lives as long as a pod holds it. The number of counts
 * is limited, and one namespace can use an eighth of them, so eight hostile namespaces can exhaust
 * them. Pods that need a further count then wait; their terms are never ignored.
 *
 * Ownership: copies what it keeps; each counted_pod belongs to its pod.
 * Thread: one.
 * Errors: counted_pod_hold returns false at the limit. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_SELECTOR_COUNTS_H
#define RECONCILER_CONTAINERS_SCHEDULER_SELECTOR_COUNTS_H

#include "base/queue.h"
#include "reconciler/engine/pass.h"

#define CENSUS_NOWHERE UINT32_MAX /* the slot of a pod without a node */

struct census;
struct census_space; /* the state of one namespace */

/* The count on one node. */
struct here {
    int32_t pods;   /* matching pods */
    int32_t ending; /* those of them being deleted */
};
/* The per-node counts of the pods that match one selector. */
struct headcount {
    struct tt_str text;          /* borrowed; its identity (counted_pod_hold) */
    struct tt_arena *arena;      /* owned; holds the parsed text */
    struct census_scope *scopes; /* in the arena; a pod must match all */
    size_t scope_count;
    struct census_space *home;   /* the only namespace it can match; NULL: several */
    struct census_space *asker;  /* charged for it: the namespace of its first holder */
    struct tt_str topology_key;  /* if set, it counts the pods with this anti-affinity, and its scopes match the pods that they repel */
    size_t uses;                 /* pods that hold it */
    struct here *places;         /* owned; indexed by node slot */
    size_t place_count;          /* later slots have no pods */
    uint64_t changes;            /* number of updates so far */
};
struct headcounts {
    struct headcount **items; /* owned array; borrowed items */
    size_t count;
};
struct cohort {
    struct tt_list link;        /* in its namespace */
    struct census_space *space; /* borrowed */
    struct tt_str labels;       /* borrowed JSON; "": none */
    struct tt_str key;          /* borrowed; its key in the map */
    struct tt_list residents;   /* struct counted_pod by link */
    struct headcounts choosers; /* the counts that match its pods */
    size_t refuser_count;       /* matchers with a topology_key */
};
/* A pod's entry in the counts. A zeroed entry has not been added. */
struct resident {
    struct tt_list link;     /* in cohort->residents */
    struct cohort *cohort;   /* borrowed; NULL: not added */
    struct headcounts holds; /* owned array; the counts of its own terms */
    uint32_t place;          /* of its node, or NO_SLOT */
    bool is_ending;          /* it is being deleted */
};

struct census *census_new(void);
void census_free(struct census *census); /* requires that no pods remain; accepts NULL */
/* Applies a Namespace's labels; root is NULL if it was deleted. Returns true if selectors may now
 * match different pods. */
bool census_see_namespace(struct census *census, struct tt_str name, yyjson_val *root);

void resident_come(struct resident *resident, struct census *census, const struct tt_view *pod);
void resident_leave(struct resident *resident); /* accepts an entry that was never added */
void resident_move(struct resident *resident, uint32_t place);
void resident_end(struct resident *resident, bool is_ending);
/* Acquires the selector count that `text` describes, until the pod is removed:
 *
 *   {"key": K, "all": [{"in": [NAMESPACE, ...], "by": SELECTOR, "of": SELECTOR}, ...]}
 *
 * It counts the pods that match all scopes: the namespace is listed in "in" or matches "by", and
 * the labels match "of". For a non-empty key, see selector_count.topology_key. Equal texts share
 * one count. Returns false if the limit is reached. */
bool resident_hold(struct resident *resident, struct tt_str text);
/* Returns how many new selector counts the pod may still create. */
size_t resident_room(const struct resident *resident);

/* Returns the selector count with this text, or NULL if no pod holds it. */
const struct headcount *census_find(const struct census *census, struct tt_str text);
bool headcount_chooses(const struct headcount *headcount, const struct cohort *cohort);

#endif
