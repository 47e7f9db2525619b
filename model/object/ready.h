/* Is an object ready for others to rely on, and if not, what is missing? The one answer for
 * roll-outs that are followed and for resources that wait for each other.
 *
 *   Deployment, DaemonSet, StatefulSet: all pods are of the newest template and available (with a
 *     StatefulSet: ready); those that a partition or OnDelete leaves as they are may be older
 *   ReplicaSet: all pods are ready
 *   Job, Execution: it has completed; a suspended Job, which nobody expects to run, at once
 *   a kind of ours: its condition Ready is true for the newest generation; those that no controller
 *     looks after, such as a StateMachine, as soon as they are there
 *   anything else with a condition Ready: that is true
 *   anything else: as soon as it is there
 *
 * Ownership: borrows. Thread: any. Errors: none. */
#ifndef MODEL_OBJECT_READY_H
#define MODEL_OBJECT_READY_H

#include "lib/json/json.h"

enum { TT_MISSING_SIZE = 256 };
/* group, kind: "apps", "Deployment"; root: the object. ret_missing: what is not there yet,
 * NUL-terminated; "" when it is ready. */
bool tt_object_is_ready(struct tt_str group, struct tt_str kind, yyjson_val *root,
                        char ret_missing[TT_MISSING_SIZE]);
/* A Job or an Execution: it ends, and has a limit of time of its own. */
bool tt_kind_is_work(struct tt_str group, struct tt_str kind);
/* It is such work, and has ended without success: waiting longer is no use. */
bool tt_object_has_failed(struct tt_str group, struct tt_str kind, yyjson_val *root);

/* The readiness hooks of a kind (model/kinds/area.h). */
struct tt_readiness {
    /* Implements tt_object_is_ready. NULL: the Ready condition decides. */
    bool (*is_ready)(yyjson_val *root, char missing[TT_MISSING_SIZE]);
    /* Returns the condition that reports a permanent failure, or NULL. Set only for kinds that run
     * to completion. */
    yyjson_val *(*find_failure)(yyjson_val *root);
    /* For kinds in *.tutti.dev: no controller writes a Ready condition, so none is awaited. */
    bool has_no_condition;
};

/* Returns whether the status of a condition is True. Accepts NULL. */
bool ready_is_true(yyjson_val *condition);
/* Returns whether the controller has observed the latest generation, and sets missing. */
bool ready_is_observed(yyjson_val *root, char missing[TT_MISSING_SIZE]);
/* Returns whether failure is NULL and the Complete condition is True, and sets missing. */
bool ready_is_complete(yyjson_val *root, yyjson_val *failure, char missing[TT_MISSING_SIZE]);

#endif
