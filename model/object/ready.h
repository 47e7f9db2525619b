/* Determines whether an object is ready and, if not, what is missing. Rollout tracking and
 * dependencies between resources both use this.
 * - Deployment, DaemonSet, StatefulSet: all pods are up to date and available (for a StatefulSet,
 *   ready). Pods held back by a partition or OnDelete may be older.
 * - ReplicaSet: all pods are ready.
 * - Job, Execution: it has completed. A suspended Job is ready immediately.
 * - tutti's own kinds: the Ready condition is True for the latest generation. Kinds without a
 *   controller, such as StateMachine, are ready as soon as they exist.
 * - Other objects: the Ready condition is True, or there is no such condition.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_READY_H
#define MODEL_OBJECT_READY_H

#include "lib/json/json.h"

enum { TT_MISSING_SIZE = 256 };
/* Reports whether root, an object of this group and kind ("apps", "Deployment"), is ready by the
 * rules above. A kind without its own check needs a Ready condition that is True or absent. For a
 * *.tutti.dev kind that reports the condition, it must be present, and status.observedGeneration,
 * if set, must be current. Sets ret_missing to a NUL-terminated description of what is missing,
 * which may be truncated, or to "" if the object is ready. */
bool tt_object_is_ready(struct tt_str group, struct tt_str kind, yyjson_val *root,
                        char ret_missing[TT_MISSING_SIZE]);
/* Reports whether the kind is Job or Execution, whose objects run to completion and have their own
 * deadline. */
bool tt_kind_runs_to_completion(struct tt_str group, struct tt_str kind);
/* Reports whether `root` is a Job whose Failed condition is True, or an Execution that has ended
 * without succeeding, so that it will not become ready. Returns false for all other kinds. */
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
/* Reports whether the Ready condition is True or, unless needs_condition is set, absent. With
 * needs_condition, status.observedGeneration must also be current if it is present. Writes the
 * reason to `missing` if not, and "" otherwise. */
bool ready_by_condition(bool needs_condition, yyjson_val *root, char missing[TT_MISSING_SIZE]);
/* Reports whether status.observedGeneration has reached metadata.generation. Writes the reason to
 * `missing` if not, and "" otherwise. */
bool ready_is_observed(yyjson_val *root, char missing[TT_MISSING_SIZE]);
/* Reports whether the object's Complete condition is True and `failure` is NULL. `failure` is the
 * condition that reports its permanent failure, as found by the caller, or NULL. Writes the reason
 * to `missing` if the result is false, and "" otherwise. */
bool ready_is_complete(yyjson_val *root, yyjson_val *failure, char missing[TT_MISSING_SIZE]);

#endif
