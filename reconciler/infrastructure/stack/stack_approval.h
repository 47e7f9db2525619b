/* Requires an Approval before a Stack of a GitRepository, or one nested in it, replaces a stateful
 * object that the approved plan of the commit did not list (ADR 0712).
 *
 * Ownership: arguments are borrowed.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_APPROVAL_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_APPROVAL_H

#include "reconciler/infrastructure/stack/stack.h"

/* Starts the Ready message of a Stack that waits for the Approval of a PlanPolicy. */
#define STACK_POLICY_PREFIX "PlanPolicy "

/* Adds the creation of an Approval that the Stack owns, as a write of the controller itself. */
int stack_create_approval(struct stack_pass *stack, const struct tt_object_ref *ref,
                          yyjson_mut_doc *doc, yyjson_mut_val *spec,
                          struct tt_err *err) TT_MUST_USE;
/* Sets *ret_allowed unless the change is a replacement that lacks a required Approval. In that
 * case, requests the Approval and sets the resource's state. */
int stack_check_replacement(struct stack_pass *stack, const struct tt_stack_change *change,
                            bool *ret_allowed, struct tt_err *err) TT_MUST_USE;
/* Deletes the Approvals of replacements that no resource has used in this pass. */
int stack_prune_approvals(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Reports whether the Ready condition of the stored Stack shows a STACK_UNAPPROVED resource. */
bool stack_has_unapproved(yyjson_val *root);

#endif
