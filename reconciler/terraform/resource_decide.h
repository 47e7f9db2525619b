/* Chooses the action for a managed resource from its desired state and its last run. The functions
 * are pure; golden cases are in tests/unit/reconciler/terraform.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_TERRAFORM_RESOURCE_DECIDE_H
#define RECONCILER_TERRAFORM_RESOURCE_DECIDE_H

#include "reconciler/engine/drift.h"

enum resource_run { RUN_NONE, RUN_REFRESH, RUN_APPLY, RUN_DELETE };
enum resource_pending { PENDING_NOTHING, PENDING_CREATE, PENDING_UPDATE, PENDING_REPLACE };

struct resource_state {
    bool is_deleting;
    bool is_retained;              /* a data source, or deletionPolicy is Retain */
    bool is_shared;                /* another object manages the resource */
    bool exists;                   /* the provider has returned a state */
    bool existed;                  /* it existed until a refresh, which may be wrong */
    bool must_find;                /* its Provider changed, so a deletion waits for a refresh */
    bool is_unconfirmed;           /* the outcome of a create is unknown */
    bool has_import;               /* an import is pending */
    bool may_repeat;               /* an unconfirmed create may be repeated */
    bool may_replace;              /* it may be deleted and recreated */
    bool has_stack;                /* its Stack performs replacements */
    bool is_repeating;             /* this spec was applied too often without converging */
    enum resource_run last;        /* the provider's last operation */
    bool has_succeeded;            /* the last run succeeded */
    bool is_same_request;          /* the last run was for the current desired state */
    bool is_recent;                /* the last run is not stale yet */
    enum resource_pending pending; /* the action that a successful run reported */
    bool is_applied;               /* the current spec was fully applied before */
    enum tt_drift_policy drift;    /* policy for external changes since then */
};
/* Returns TT_DRIFT_ACTION_NONE if the last run failed or nothing is pending, and
 * TT_DRIFT_ACTION_APPLY if the current spec was never fully applied. Otherwise the pending change
 * is drift, and the result is the action that the policy state->drift names. */
enum tt_drift_action resource_drift_action(const struct resource_state *state);

/* Reports whether the pending change is withheld because earlier applies did not remove the
 * difference: is_repeating is set, and an update or, with may_replace, a replacement is pending. */
bool resource_has_perpetual_diff(const struct resource_state *state);

enum resource_action {
    RESOURCE_REFRESH, /* read the resource and plan */
    RESOURCE_APPLY,   /* create or update */
    RESOURCE_DELETE,
    RESOURCE_REPORT,  /* only report the state */
    RESOURCE_RELEASE, /* remove the finalizer */
};
enum resource_action resource_decide(const struct resource_state *state);

#endif
