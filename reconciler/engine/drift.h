/* Drift: a change to an external resource that was not requested through its object.
 *
 * Every controller of an external resource chooses its action with tt_drift_decide, reports
 * differences in status.drift (shown by `tuttictl drift`) and limits concurrent repairs with
 * tt_drift_acquire_slot. status.repairTime records when the current repair began.
 *
 * Ownership: arguments are borrowed; reported values are copied into the object's document.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h); false when the pass's arena is full. */
#ifndef RECONCILER_ENGINE_DRIFT_H
#define RECONCILER_ENGINE_DRIFT_H

#include "reconciler/engine/pass.h"

enum {
    TT_DRIFT_LIMIT = 10,           /* concurrent repairs per kind and namespace */
    TT_DRIFT_LIMIT_ALL = 50,       /* concurrent repairs per kind in all namespaces */
    TT_DRIFT_DIFFERENCES_MAX = 20, /* reported per object */
};

enum tt_drift_policy { TT_DRIFT_REPAIR, TT_DRIFT_REPORT, TT_DRIFT_IGNORE };
/* Parses a drift policy: "Report" or "Ignore". Any other text yields TT_DRIFT_REPAIR. */
enum tt_drift_policy tt_drift_policy_from(struct tt_str text);
/* Returns the object's spec.driftPolicy, which defaults to TT_DRIFT_REPAIR. Returns TT_DRIFT_REPAIR
 * regardless of the policy while an annotation requests a repair (tt_repair_is_requested). */
enum tt_drift_policy tt_drift_policy_of(yyjson_val *root);

/* Returns a hash of the desired external state as 16 hex digits in the pass's arena, or "" if the
 * arena is full. It covers `with` (further inputs; may be NULL) and the spec except driftPolicy and
 * deletionPolicy, which do not affect the resource. */
struct tt_str tt_drift_desired_hash(struct tt_pass *pass, const struct tt_view *view,
                                    yyjson_val *with);
/* Reports whether the object's desired state has already been applied: status.appliedHash equals
 * tt_drift_desired_hash for `with` or, if there is no hash yet, status.appliedGeneration equals
 * metadata.generation. */
bool tt_drift_is_applied(struct tt_pass *pass, const struct tt_view *view, yyjson_val *with);
/* Records in the status of `object` that the current desired state (the spec and the optional
 * further inputs `with`) has been applied. Returns false if the arena is full. */
bool tt_drift_set_applied(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, yyjson_val *with) TT_MUST_USE;
/* Records in the status of `object` that a change of the resource begins, so that no desired state
 * counts as applied. Otherwise, a revert of the spec would make an unconfirmed or partial change
 * look like drift. Returns false if the arena is full. */
bool tt_drift_invalidate_applied(struct tt_object *object) TT_MUST_USE;
/* Removes status.appliedHash and status.appliedGeneration from `object`. */
void tt_drift_clear_applied(struct tt_object *object);

struct tt_drift_state {
    bool differs;    /* the actual state is not the desired state */
    bool is_changed; /* the desired state changed since the last sync */
    enum tt_drift_policy policy;
};
enum tt_drift_action {
    TT_DRIFT_ACTION_NONE,   /* in sync */
    TT_DRIFT_ACTION_APPLY,  /* the user changed the spec; the policy does not matter */
    TT_DRIFT_ACTION_REPAIR, /* repair once a slot is free */
    TT_DRIFT_ACTION_REPORT, /* report the drift without repairing it */
    TT_DRIFT_ACTION_IGNORE, /* neither repair nor report */
};
/* Returns NONE if the states do not differ, APPLY if the desired state has changed, and otherwise
 * the action that the drift policy names. */
enum tt_drift_action tt_drift_decide(const struct tt_drift_state *state);

/* Collects differences. Initialize it with the document of the edited object. */
struct tt_drift {
    yyjson_mut_doc *doc;         /* borrowed */
    yyjson_mut_val *differences; /* in doc; NULL: none */
};
/* Formats a value for display: a string as it is, NULL as "", and anything else as JSON, or as
 * "(long)" if the JSON exceeds 64 KiB. The result borrows from `value` or the pass's arena, and is
 * "" if the arena is full. */
struct tt_str tt_drift_text(struct tt_pass *pass, yyjson_val *value);
/* Adds a field whose desired and actual (`found`) values differ to the drift report; "" means that
 * a value is absent. Truncates values to 300 bytes and ignores fields beyond
 * TT_DRIFT_DIFFERENCES_MAX. Returns false if the arena is full. Never pass a secret, because
 * everyone who can read the object can read its status. */
bool tt_drift_add(struct tt_drift *drift, struct tt_str field, struct tt_str desired,
                  struct tt_str found) TT_MUST_USE;
/* Sets status.drift in `object` to the collected differences and the time when the drift was first
 * seen. If there are none, removes status.drift and releases the object's slot among the concurrent
 * repairs. Returns false if the arena is full. */
bool tt_drift_write(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                    const struct tt_drift *drift) TT_MUST_USE;

/* Reports whether the object holds one of the limited slots for concurrent drift repairs: its
 * status.repairTime is less than ten minutes before the Unix time now_ms. */
bool tt_drift_has_slot(const struct tt_view *view, uint64_t now_ms);
#define TT_DRIFT_QUEUED_MESSAGE "waiting for other repairs to finish"
/* Tries to acquire one of the limited slots for concurrent drift repairs, and sets *ret_acquired to
 * whether the object now holds one. For a new slot, also adds a write of the list of holders (so
 * acquire at most one per pass), sets status.repairTime in `object` and records an Event that
 * begins with `what`. The caller must commit `object` in the same pass as the repair. If all slots
 * are taken, requeues the key instead. */
int tt_drift_acquire_slot(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, struct tt_str what, bool *ret_acquired,
                          struct tt_err *err) TT_MUST_USE;

#endif
