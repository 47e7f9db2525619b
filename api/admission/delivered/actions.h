/* Authorizes in advance the actions that a controller authorizes only when it performs them. A name
 * that is computed at run time requires the permission for all names.
 *
 * Ownership: allocates in the arena of the struct tt_admission.
 * Thread: any.
 * Errors: as in delivered.h. */
#ifndef API_ADMISSION_DELIVERED_ACTIONS_H
#define API_ADMISSION_DELIVERED_ACTIONS_H

#include "api/admission/object.h"

/* Reports whether the content of this resource's objects requires authorization. */
typedef bool delivered_has_rule_fn(struct tt_str group, struct tt_str plural);

/* Checks that admission->subject may perform the tasks in spec.definition of a StateMachine or
 * Execution: write objects, start executions, publish events, read connection Secrets and use
 * AWSAccounts. An Execution also requires permission to create StateMachines. Rejects a task that
 * creates or updates a resource for which `has_rule` returns true. Accepts a manifest without a
 * definition. */
int delivered_authorize_workflow(struct tt_admission *admission, yyjson_val *manifest,
                                 delivered_has_rule_fn *has_rule, struct tt_err *err) TT_MUST_USE;

/* Checks that admission->subject may read what a MetricSource queries: its tasks, executions, pod
 * or Service proxies and Secrets. For any other kind, requires permission to update or patch the
 * spec.scaleTargetRef of `manifest` or its scale subresource. */
int delivered_authorize_autoscaling(struct tt_admission *admission, yyjson_val *manifest,
                                    struct tt_err *err) TT_MUST_USE;

/* Checks that admission->subject may create tokens for all ServiceAccounts in the namespace, if
 * `manifest` is a token Secret or an access key. Accepts other Secrets. */
int delivered_authorize_secret(struct tt_admission *admission, yyjson_val *manifest,
                               struct tt_err *err) TT_MUST_USE;

#endif
