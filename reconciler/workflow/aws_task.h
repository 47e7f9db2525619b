/* Selects the AWSAccounts with which a task may call AWS.
 *
 * Ownership: results are in the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass (engine/pass.h). */
#ifndef RECONCILER_WORKFLOW_AWS_TASK_H
#define RECONCILER_WORKFLOW_AWS_TASK_H

#include "reconciler/workflow/step.h"

/* Finds an AWSAccount; ret_account->item is NULL if it does not exist. */
int aws_find_account(struct tt_pass *pass, struct tt_str ns, struct tt_str name,
                     struct tt_view *ret_account, struct tt_err *err) TT_MUST_USE;
/* Finds the first account in a Task's spec.awsAccounts that exists; ret_account->item is NULL if
 * none does. */
int aws_task_account(struct tt_pass *pass, const struct tt_view *task, struct tt_view *ret_account,
                     struct tt_err *err) TT_MUST_USE;
/* Reports whether `task`, an entry of step->tasks that is about to start, calls an AWS service. */
bool aws_is_task(yyjson_mut_val *task);
/* Records in `task`, an entry of step->tasks, the AWSAccounts for its Task's spec.awsAccounts: the
 * one named after the service and, if that does not exist, the default one, each only if `identity`
 * has the `use` permission on it. Returns TT_EFORBIDDEN if that is denied for the first account
 * that exists, except for a Lambda function task. Does nothing unless aws_is_task is true. */
int aws_grant_accounts(const struct execution_step *step, yyjson_mut_val *task,
                       struct tt_identity *identity, struct tt_err *err) TT_MUST_USE;
/* Reports whether a Task calls AWS but lists no account that exists in its namespace. Returns false
 * for a function task and if the lookup fails. */
bool aws_lacks_grant(struct tt_pass *pass, const struct tt_view *task);

#endif
