/* Expressions about requests: conditions of webhooks, and what ValidatingAdmissionPolicies say. One
 * list of variables for whoever checks an expression when it is written and whoever works it out.
 *
 * Ownership: what is compiled lives in the arena. Thread: any. Errors: TT_EINVALID in the words of
 * Kubernetes, "compilation failed: …". */
#ifndef MODEL_KINDS_EXTENSIONS_EXPRESSION_H
#define MODEL_KINDS_EXTENSIONS_EXPRESSION_H

#include "lib/cel/cel.h"

/* An expression knows the variables before the one that its place is named by. */
enum tt_expression_variable {
    TT_EXPRESSION_OBJECT,                              /* null for deletions */
    TT_EXPRESSION_OLD_OBJECT,                          /* null for creations */
    TT_EXPRESSION_REQUEST,                             /* as webhooks get it, without the objects */
    TT_EXPRESSION_OF_WEBHOOK,                          /* place: matchConditions of a webhook */
    TT_EXPRESSION_PARAMS = TT_EXPRESSION_OF_WEBHOOK,   /* what the binding names; null */
    TT_EXPRESSION_OF_POLICY,                           /* place: matchConditions of a policy */
    TT_EXPRESSION_NAMESPACE = TT_EXPRESSION_OF_POLICY, /* "namespaceObject"; null */
    TT_EXPRESSION_VARIABLES,                           /* those of the policy, by name */
    TT_EXPRESSION_ALL,                                 /* place: everything else in a policy */
};
int tt_expression_compile(struct tt_arena *arena, struct tt_str text,
                          enum tt_expression_variable place, enum tt_cel_type wanted,
                          struct tt_cel **ret_cel, struct tt_err *err) TT_MUST_USE;

#endif
