/* The parts of the IdlePolicy controller. A pass computes the findings and stores them if they have
 * changed. Otherwise it carries out the stored steps, so that no action precedes its record.
 *
 * Ownership: everything borrows from the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_COST_IDLE_H
#define RECONCILER_COST_IDLE_H

#include "model/cost/price.h"
#include "reconciler/cost/idle_decide.h"
#include "reconciler/engine/admission/round.h"
#include "reconciler/engine/effects/effect.h"

#define IDLE_APPROVAL_GROUP "workflow.tutti.dev"
enum { IDLE_FINDINGS_MAX = 100, IDLE_CANDIDATES_MAX = 1000, IDLE_KIND_COUNT = 4 };

struct idle_kind {
    const char *kind, *group, *plural;
};
extern const struct idle_kind idle_kinds[IDLE_KIND_COUNT];
extern const char *const idle_steps[IDLE_KEPT + 1];

struct idle_pass {
    struct tt_pass *pass;
    struct tt_view view;     /* the policy */
    struct tt_object object; /* its mutable copy */
    struct tt_identity identity;
    const struct tt_prices *prices;
    struct tt_metric_store *metrics; /* may be NULL */
    struct tt_effect_row scan;       /* the last search in AWS */
    yyjson_val *resources;           /* its result; NULL unless it is current */
    yyjson_mut_val *findings;        /* the new list */
    size_t new_count;                /* candidates that need a new finding */
    bool needs_scan;                 /* a due stop waits for a new search in AWS */
    bool is_truncated;               /* a limit hid some resources */
    struct tt_rounds *rounds;        /* the controller's, for deletions */
    struct tt_map *nodes; /* during idle_find: address → node name; NULL: not read yet */
    /* During idle_find: the UIDs of workloads with a ready pod that has no samples, or NULL. */
    struct tt_map *unmeasured;
};

/* A resource that the policy selects. */
struct idle_candidate {
    struct tt_str kind, name, uid, owner;
    const struct tt_view *view; /* NULL for an AWS resource */
    int64_t generation;
    const char *reason;
    enum idle_activity activity;
    bool is_orphan, is_compute, is_stop_observed, is_priced;
    bool is_idle_now;    /* recent measurements confirm IDLE_UNUSED, which a stop requires */
    bool has_stale_scan; /* only a new search in AWS can confirm it */
    int64_t rate;        /* money per hour, if is_priced */
    const char *stop_block, *delete_block; /* why that step is impossible; NULL: it is not */
};

/* Returns the entry of the policy's stored status.findings for the resource with this uid, or
 * NULL. */
yyjson_val *idle_finding(const struct idle_pass *idle, struct tt_str uid);
enum idle_step idle_step_of(yyjson_val *finding);
/* Decides the candidate's step, and appends its finding to idle->findings if it has one. Records an
 * Event if the step advances. Beyond IDLE_FINDINGS_MAX, drops a new finding and sets
 * idle->is_truncated. */
int idle_record(struct idle_pass *idle, const struct idle_candidate *candidate,
                struct tt_err *err) TT_MUST_USE;
/* Calls idle_record for the scanned AWS resources and for up to IDLE_CANDIDATES_MAX selected
 * objects per kind. Skips objects that are in use, being deleted, labelled cost.tutti.dev/keep or
 * controlled by anything but a Stack, and kinds that the policy's identity may not list. Without a
 * current AWS scan, keeps the stored findings of AWS resources. */
int idle_find(struct idle_pass *idle, struct tt_err *err) TT_MUST_USE;
/* Reads the Approval that a finding, which may be NULL, names. ret_view->item is NULL if there is
 * none, the policy does not own it, it is for another generation of the policy, or its assignees
 * differ from a non-empty spec.approvers. */
int idle_approval(struct idle_pass *idle, yyjson_val *finding, struct tt_view *ret_view,
                  struct tt_err *err) TT_MUST_USE;
/* Carries out the stored findings: creates a ScalingBound with max 0 for each workload or Server
 * past the step Reported and an Approval for each finding that awaits one, and deletes the objects
 * in the step Deleting. Deletes the policy's obsolete bounds and Approvals. Does not stop or delete
 * AWS resources that no object represents. */
int idle_act(struct idle_pass *idle, struct tt_err *err) TT_MUST_USE;

#endif
