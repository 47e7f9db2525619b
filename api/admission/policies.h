/* The active admission policies: CEL expressions that validate or mutate written objects. They
 * are evaluated in process during admission, without network calls.
 *
 * Ownership: policies belong to a struct tt_webhooks and live in its arena.
 * Thread: the thread of that struct tt_webhooks.
 * Errors: loading fails as described in webhooks.h.
 * Source: Kubernetes 1.32, admissionregistration.k8s.io/v1. */
#ifndef API_ADMISSION_POLICIES_H
#define API_ADMISSION_POLICIES_H

#include "api/admission/conditions.h"

struct tt_policy_rule {
    yyjson_val *root;          /* source JSON */
    struct tt_cel *expression; /* must be true; for a mutation, produces the patch */
    struct tt_cel *message;    /* messageExpression; NULL: use the message in root */
};
struct tt_policy {
    struct tt_policy *next;
    struct tt_str name;              /* for messages */
    yyjson_val *spec;                /* source JSON */
    struct tt_review_filter filter;  /* matchConstraints */
    struct tt_conditions conditions; /* matchConditions */
    struct tt_policy_rule *rules;    /* validations or mutations */
    size_t rule_count;
    struct tt_cel **variables; /* in the order of spec.variables */
    size_t variable_count;
    uint32_t reads; /* the variables of all its expressions, as tt_cel_variables returns them */
    yyjson_val *param_kind; /* may be NULL */
    const char *problem;    /* why the stored expressions do not compile, or NULL */
};
struct tt_policy_binding {
    struct tt_policy_binding *next; /* sorted by name */
    struct tt_str name;             /* for messages */
    yyjson_val *spec;               /* source JSON */
    const struct tt_policy *policy; /* never NULL */
    struct tt_review_filter filter; /* narrows the policy's filter */
    size_t index;                   /* in the list */
};
/* A validation that is false or cannot be evaluated. */
struct tt_policy_failure {
    const struct tt_policy_binding *binding;
    struct tt_str message; /* borrowed */
    bool is_error;
    bool is_excepted; /* by a PolicyException */
};
struct tt_policies {
    struct tt_policy *items;            /* NULL if none */
    struct tt_policy_binding *bindings; /* only bindings whose policy exists */
    struct tt_policy_binding *last;     /* tail of bindings */
    size_t binding_count;
};
/* Reports whether the binding lists the validation action `name`, such as "Deny". */
bool admission_binding_has_action(const struct tt_policy_binding *binding, const char *name);
/* Reports whether the store key belongs to an admission policy or to a binding of one. */
bool tt_policies_is_key(struct tt_str key);
/* Compiles the admission policy or binding `root`, stored under `key`, and adds it to `policies`,
 * which borrows `root` from then on. Call it in key order, so that policies precede their bindings:
 * a binding whose policy has not been added is ignored. An invalid expression is not an error here;
 * it sets the policy's `problem`. */
int tt_policies_read(struct tt_policies *policies, struct tt_arena *arena, struct tt_str key,
                     yyjson_val *root, struct tt_err *err) TT_MUST_USE;

/* Evaluates the bound ValidatingAdmissionPolicies that match a request. A failed validation returns
 * an error for the action Deny, adds a warning for Warn, and is recorded for Audit, unless a
 * PolicyException covers it or reviews->collect is set. An evaluation error counts as a failed
 * validation unless failurePolicy is Ignore. admission->reviews must not be NULL. */
int admission_policies(struct tt_admission *admission, const struct tt_review *review,
                       struct tt_err *err) TT_MUST_USE;
/* Matches a request against the policy's matchConstraints and the binding's matchResources. Sets
 * *ret_as to the version of the kind that the policy expects, or to NULL unless both match. Does
 * not evaluate matchConditions or PolicyExceptions. */
int admission_policy_match(struct tt_admission *admission, const struct tt_policy_binding *binding,
                           const struct tt_review *review, const struct tt_kind **ret_as,
                           struct tt_err *err) TT_MUST_USE;
/* Completes `evaluation`, after tt_evaluation_begin: loads the parameters and the Namespace,
 * evaluates the match conditions and, if the policy applies, evaluates its variables. Sets
 * *ret_applies to false if a condition is false, or if the parameters are missing and the binding
 * allows that. Returns TT_EINVALID if it does not allow that, or if the policy has a `problem`. */
int admission_policy_prepare(struct tt_admission *admission,
                             const struct tt_policy_binding *binding,
                             const struct tt_review *review, struct tt_evaluation *evaluation,
                             bool *ret_applies, struct tt_err *err) TT_MUST_USE;
/* Evaluates the policy's spec.variables in order against the current object in `evaluation`, and
 * stores the results there. A variable that fails is not an error here; it fails the expressions
 * that use it. */
int admission_policy_variables(const struct tt_policy *policy, struct tt_evaluation *evaluation,
                               struct tt_err *err) TT_MUST_USE;
/* Reports whether the binding's object selectors, match conditions or rules may depend on a value
 * that is known only after apply. `planned` is an object of a Stack's plan, with placeholders for
 * such values. Returns false if it is NULL. */
bool admission_policy_reads_unknown(const struct tt_policy_binding *binding,
                                    yyjson_mut_val *planned);
/* Reports whether a PolicyException exempts the request's object from `policy`. */
bool admission_policy_is_excepted(const struct tt_admission *admission,
                                  const struct tt_policy *policy, const struct tt_review *review);
/* Checks that the user who writes a policy or binding may get all objects of its paramKind in all
 * namespaces, or of all kinds if the paramKind is unknown; returns TT_EFORBIDDEN otherwise. Accepts
 * an object without parameters and any write by the control plane. */
int admission_policy_authorize(struct tt_admission *admission, const struct tt_object *object,
                               struct tt_err *err) TT_MUST_USE;

#endif
