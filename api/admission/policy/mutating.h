/* Runs the bound MutatingAdmissionPolicies on an object.
 *
 * Ownership: borrows; results live in the admission's arena.
 * Thread: any.
 * Errors: TT_EFORBIDDEN if a policy fails and its failurePolicy is Fail.
 * Source: Kubernetes 1.34. */
#ifndef API_ADMISSION_POLICY_MUTATING_H
#define API_ADMISSION_POLICY_MUTATING_H

#include "api/admission/review.h"

/* The mutation of one object. The caller sets the first seven members and zeroes the rest. */
struct tt_mutating {
    struct tt_admission *admission; /* `reviews` must not be NULL */
    struct tt_review *review;       /* its object follows `object` */
    struct tt_object *object;       /* a change replaces its root */
    /* For plans: the object with its values known after apply, or NULL. A policy that may read such
     * a value is skipped. */
    yyjson_mut_val *planned;
    bool notes_changes; /* names each policy that changes the object in a warning */
    bool can_wait;      /* a conversion webhook may be called, which returns TT_EPENDING */
    bool is_prediction; /* a policy that needs a conversion webhook gets the unconverted object */
    bool is_incomplete; /* a policy was skipped because of `planned` or `can_wait` */
    size_t changes;     /* by policies; the caller adds those of webhooks */
    size_t *seen;       /* `changes` after each binding; NULL before the first round */
};
/* Runs the matching policies in the order of their bindings' names. A second call runs only those
 * with reinvocationPolicy IfNeeded after whose turn the object has changed. A policy has no effect
 * if a PolicyException covers the object. Does nothing for a record that a controller writes and
 * later compares with its source, such as a Deployment's ReplicaSet. */
int tt_mutating_round(struct tt_mutating *mutating, struct tt_err *err) TT_MUST_USE;
/* Applies the mutating policies to `object` as if it were created or, if `old` is not NULL,
 * updated. Replaces object->root but leaves the former root intact, and adds the CEL steps to
 * *cost. Calls no webhook. Returns false if the policies do not change the object, or if they
 * reject it, in which case object->root may be partly mutated. */
bool tt_mutating_predict(const struct tt_admission *context, const struct tt_webhooks *webhooks,
                         struct tt_object *object, const struct tt_object *old, uint64_t *cost);

#endif
