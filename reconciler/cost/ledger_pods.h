/* The requests of the pods that each workload controls. The ledger controller maintains this index
 * from store changes, so that a workload's pass reads no pod (ADR 0549).
 *
 * Ownership: the index copies what it keeps.
 * Thread: the engine's loop.
 * Errors: an object that does not fit in the index has no owner here, so it is charged itself. */
#ifndef RECONCILER_COST_LEDGER_PODS_H
#define RECONCILER_COST_LEDGER_PODS_H

#include "reconciler/engine/engine.h"

/* The number of pods that hold resources on a node, and the sum of their requests. */
struct ledger_requests {
    int64_t count, millicores, memory_bytes;
};

struct ledger_pods;
struct ledger_pods *ledger_pods_new(void);
void ledger_pods_free(struct ledger_pods *pods); /* accepts NULL */

/* Indexes a change of a pod or workload, and enqueues the workloads whose requests it changes. If
 * it deletes a workload, also enqueues the objects that the workload covered. */
void ledger_pods_observe(struct ledger_pods *pods, const struct tt_change *change,
                         const struct tt_object_ref *ref, struct tt_observer *observer);
/* Returns the requests of a pod, or of the pods that a workload controls directly or through its
 * ReplicaSets or Jobs. */
struct ledger_requests ledger_pods_requests(const struct ledger_pods *pods,
                                            const struct tt_view *view);
/* Stores the reference and uid of the controller whose requests include those of the
 * object `ref`, or returns false. That controller need not exist. The results are valid until the
 * next change. */
bool ledger_pods_owner(const struct ledger_pods *pods, const struct tt_object_ref *ref,
                       struct tt_object_ref *ret_owner, struct tt_str *ret_uid);

/* Writes the ledger controller's key for an object, NAMESPACE/GROUP/RESOURCE/NAME, and returns
 * it. */
struct tt_str ledger_key_format(const struct tt_object_ref *ref, char out[TT_OBJECT_KEY_SIZE_MAX]);
/* Returns the parts of such a key, which they borrow. */
struct tt_object_ref ledger_key_parse(struct tt_str key);

#endif
