/* Evaluates PlanPolicies on the changes of one Stack, including its nested Stacks. Plans and the
 * Stack controller share this code (ADR 0412).
 *
 * Ownership: results live in the subject's arena.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE if the arena is full. An expression that fails counts as a violation. */
#ifndef MODEL_STACK_POLICY_PLAN_POLICY_H
#define MODEL_STACK_POLICY_PLAN_POLICY_H

#include "model/stack/plan_output.h"

struct tt_plan_subject {
    struct tt_version *version; /* borrowed */
    struct tt_arena *arena;     /* borrowed */
    struct tt_stack_id stack;
    yyjson_val *labels; /* of the Stack; may be NULL */
    uint64_t now_ms;    /* wall clock */
    /* Only for tt_plan_policies_evaluate. */
    yyjson_mut_val *changes;        /* the lines of the plan that tt_plan_is_change accepts */
    yyjson_mut_val *monthly_change; /* a number; NULL: 0 */
    bool is_destroy;
};
struct tt_plan_policy {
    struct tt_plan_policy *next; /* by name */
    yyjson_val *root;
    struct tt_str violation; /* the messages of the failed validations, or "" */
};

/* Sets *ret_is_exempt to whether a PolicyException exempts the Stack from the policy. */
int tt_plan_is_exempt(const struct tt_plan_subject *subject, yyjson_val *policy,
                      bool *ret_is_exempt, struct tt_err *err) TT_MUST_USE;
/* Lists the PlanPolicies that select the Stack's namespace, except those from which a
 * PolicyException exempts the Stack. A missing or invalid namespaceSelector selects all. *ret_first
 * is NULL if there are none. */
int tt_plan_policies_select(const struct tt_plan_subject *subject,
                            struct tt_plan_policy **ret_first, struct tt_err *err) TT_MUST_USE;
/* Evaluates each policy in the list `first` on subject->changes, and sets its `violation` to the
 * messages of the failed validations, or "". A violation is not an error. */
int tt_plan_policies_evaluate(const struct tt_plan_subject *subject, struct tt_plan_policy *first,
                              struct tt_err *err) TT_MUST_USE;
/* Reports whether spec.action of the policy is `action`. */
bool tt_plan_policy_does(const struct tt_plan_policy *policy, const char *action);
/* Reports whether a line of a plan changes a resource of a Stack: it has the member "stack", and
 * its action is neither "unchanged" nor "refuse". */
bool tt_plan_is_change(yyjson_mut_val *line);
/* Evaluates the policies on the lines added to `output` since the last call, if they change a
 * resource of a Stack: the manifest `object`, or the stored Stack that the string `object` names.
 * Lists the violations in output->violations. A Deny policy also adds a "refuse" line, except for a
 * stored Stack without is_destroy. Evaluates nothing unless the source has checks_policies. Call it
 * after every input object, whatever its kind. */
int tt_plan_policies_report(struct tt_plan_output *output, yyjson_val *object,
                            struct tt_err *err) TT_MUST_USE;

#endif
