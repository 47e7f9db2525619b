/* Compiles CEL expressions over admission requests: webhook matchConditions and the expressions of
 * ValidatingAdmissionPolicies. Validation and evaluation share this one list of variables.
 *
 * Ownership: the compiled expression lives in the arena.
 * Thread: any.
 * Errors: TT_EINVALID in Kubernetes' wording, "compilation failed: ...". */
#ifndef MODEL_KINDS_EXTENSIONS_EXPRESSION_H
#define MODEL_KINDS_EXTENSIONS_EXPRESSION_H

#include "lib/cel/cel.h"

/* Variables and scopes. An expression can use the variables that are listed before its scope. */
enum tt_expression_variable {
    TT_EXPRESSION_OBJECT,                            /* null on delete */
    TT_EXPRESSION_OLD_OBJECT,                        /* null on create */
    TT_EXPRESSION_REQUEST,                           /* as sent to webhooks, without the objects */
    TT_EXPRESSION_AUTHORIZER,                        /* checks permissions (lib/cel/authorizer.h) */
    TT_EXPRESSION_OF_WEBHOOK,                        /* scope: matchConditions of a webhook */
    TT_EXPRESSION_PARAMS = TT_EXPRESSION_OF_WEBHOOK, /* the binding's parameters, or null */
    TT_EXPRESSION_OF_POLICY,                         /* scope: matchConditions of a policy */
    TT_EXPRESSION_NAMESPACE = TT_EXPRESSION_OF_POLICY, /* "namespaceObject", or null */
    TT_EXPRESSION_VARIABLES,                           /* the policy's variables, by name */
    TT_EXPRESSION_ALL,                                 /* scope: everything else in a policy */
};
/* Compiles the CEL expression `text` into the arena, with the variables that precede `scope` in the
 * enum. Returns TT_EINVALID if it does not compile or cannot have the type `expected`;
 * TT_CEL_FAILED accepts any type. */
int tt_expression_compile(struct tt_arena *arena, struct tt_str text,
                          enum tt_expression_variable scope, enum tt_cel_type expected,
                          struct tt_cel **ret_cel, struct tt_err *err) TT_MUST_USE;

#endif
