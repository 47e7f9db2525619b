/* Counts, per node, the pods that each selector in use matches. Inter-pod affinity and topology
 * spreading are evaluated from these counts, which are updated from store changes.
 *
 *   pod ── counted_pod ── cohort: the pods of one namespace with equal labels
 *                            └── the selector counts that match it
 *
 * A selector matches all pods of a cohort or none, so it is evaluated once per cohort; most pods
 * only check an empty list. A selector count lives as long as a pod holds it. The number of counts
 * is limited, and one namespace can use an eighth of them, so eight hostile namespaces can exhaust
 * them. Pods that need a further count then wait. The matches between the counts and the cohorts of
 * one namespace are limited too, because their number grows with the product of the two.
 *
 * For the same reason, a store change matches nothing. Matching is deferred until a pod needs the
 * result, and then proceeds in bounded steps (counted_pod_match, ADR 0535).
 *
 * Ownership: copies what it keeps; each counted_pod belongs to its pod.
 * Thread: one.
 * Errors: counted_pod_hold returns false at the limit. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_SELECTOR_COUNTS_H
#define RECONCILER_CONTAINERS_SCHEDULER_SELECTOR_COUNTS_H

#include "base/queue.h"
#include "reconciler/engine/pass.h"

#define NO_SLOT UINT32_MAX /* the slot of a pod without a node */

enum { MATCH_STEP_BUDGET = 1 << 20 }; /* for counted_pod_match: about 4,000 ordinary matches */

struct selector_counts;
struct ns_counts; /* the state of one namespace */

/* The count on one node. */
struct node_tally {
    int32_t pods;     /* matching pods */
    int32_t deleting; /* those of them being deleted */
};
/* The per-node counts of the pods that match one selector. */
struct selector_count {
    struct tt_str text;            /* borrowed; its identity (counted_pod_hold) */
    struct tt_arena *arena;        /* owned; holds the parsed text */
    struct selector_scope *scopes; /* in the arena; a pod must match all */
    size_t scope_count;
    struct ns_counts *only_ns;  /* the only namespace it can match; NULL: several */
    struct ns_counts *quota_ns; /* charged for it: the namespace of its first holder */
    /* If set, it counts the pods with this anti-affinity, and its scopes match the pods that they
     * repel. */
    struct tt_str topology_key;
    size_t uses;              /* pods that hold it */
    struct node_tally *slots; /* owned; indexed by node slot */
    size_t slot_count;        /* later slots have no pods */
    uint64_t changes;         /* number of updates so far */
    bool is_incomplete;       /* it missed a cohort at the namespace's limit of matches */
    uint64_t serial;          /* its position in the order of creation */
    uint64_t matched_serial;  /* of the last cohort that it was matched against */
    struct match *matches;    /* owned; the cohorts that have it among their matchers */
    size_t match_count;
};
struct counter_list {
    struct selector_count **items; /* owned array; borrowed items */
    size_t count;
};
struct cohort {
    struct tt_list link;          /* in its namespace */
    struct tt_list in_all;        /* among the cohorts of all namespaces */
    struct ns_counts *space;      /* borrowed */
    struct tt_str labels;         /* borrowed JSON; "": none */
    struct tt_str key;            /* borrowed; its key in the map */
    struct tt_list pods;          /* struct counted_pod by link */
    struct counter_list matchers; /* the counts that are known to match its pods */
    uint32_t *positions;          /* owned; its index in the `matches` of each matcher */
    size_t anti_affinity_count;   /* matchers with a topology_key */
    uint64_t serial;              /* its position in the order of creation */
    uint64_t matched_serials[2];  /* of the last local and cross-namespace count visited */
};
/* A pod's entry in the counts. A zeroed entry has not been added. */
struct counted_pod {
    struct tt_list link;       /* in cohort->pods */
    struct cohort *cohort;     /* borrowed; NULL: not added */
    struct counter_list holds; /* owned array; the counts of its own terms */
    uint32_t slot;             /* of its node, or NO_SLOT */
    bool is_deleting;          /* it is being deleted */
};

struct selector_counts *selector_counts_new(void);
/* Frees the per-selector pod counts, from which all pods must have been removed. Accepts NULL. */
void selector_counts_free(struct selector_counts *counts);
/* Updates the per-selector pod counts for the labels of the Namespace `root`, which is NULL if it
 * was deleted. Returns true if selectors may now match different pods. */
bool selector_counts_update_namespace(struct selector_counts *counts, struct tt_str name,
                                      yyjson_val *root);

/* Registers a pod's namespace and labels in `counted`, a zeroed entry. The pod is counted on no
 * node until counted_pod_move. */
void counted_pod_add(struct counted_pod *counted, struct selector_counts *counts,
                     const struct tt_view *pod);
/* Removes a pod from the per-selector pod counts and releases those that it acquired with
 * counted_pod_hold. Accepts an entry that was never added. */
void counted_pod_remove(struct counted_pod *counted);
/* Counts the pod on the node with this slot (node_info.slot) from now on, or on none for
 * NO_SLOT. */
void counted_pod_move(struct counted_pod *counted, uint32_t slot);
void counted_pod_set_deleting(struct counted_pod *counted, bool is_deleting);
/* Acquires a selector count (per-node counters of matching pods) until the pod is removed. `text`
 * describes the selector:
 *
 *   {"key": K, "all": [{"in": [NAMESPACE, ...], "by": SELECTOR, "of": SELECTOR}, ...]}
 *
 * It counts the pods that match all scopes: the namespace is listed in "in" or matches "by", and
 * the labels match "of". For a non-empty key, see selector_count.topology_key. Equal texts share
 * one count. Returns false if the limit is reached. The pod must have been added
 * (counted_pod_add) and must not be on a node yet. */
bool counted_pod_hold(struct counted_pod *counted, struct tt_str text);
/* Continues to match the counts that the pod holds against new cohorts, and its cohort against new
 * anti-affinity terms, until that is complete or has used up *budget. Returns whether it is
 * complete, which the evaluation of the pod's terms requires. */
bool counted_pod_match(struct counted_pod *counted, size_t *budget) TT_MUST_USE;
/* Reports whether any selector count can match the pod. */
bool counted_pod_may_match(const struct counted_pod *counted);
/* Returns the quota that the selector count for `text` uses: 1, plus 1 per 512 bytes of text or
 * per 32 values, whichever is more. That bounds both its memory and the time to match a pod. */
size_t selector_count_cost(struct tt_str text);
/* Returns the quota that is left for the pod's new selector counts (per-node counters of matching
 * pods) within the global limit and its namespace's limit. */
size_t counted_pod_quota_left(const struct counted_pod *counted);

/* Returns the per-node counts of the pods that match the selector described by `text` (see
 * counted_pod_hold), or NULL if no pod uses that selector or the count is incomplete. */
const struct selector_count *selector_counts_find(const struct selector_counts *counts,
                                                  struct tt_str text);
bool selector_count_matches(const struct selector_count *counter, const struct cohort *cohort);

#endif
