/* Authorizes Schedules and ScalingBounds: a user may bound only what they could stop by hand.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_COST_SCALING_H
#define API_ADMISSION_PLUGINS_COST_SCALING_H

#include "api/admission/object.h"
#include "model/cost/instances.h"
#include "model/cost/scaling.h"

/* Checks that admission->subject, if any, may patch or update the object `name`, or every object of
 * the kind in `ns` if `name` is empty. For a kind with replicas, either verb on the scale
 * subresource is also sufficient. */
int tt_authorize_scaling(struct tt_admission *admission, const struct tt_scaling_kind *kind,
                         struct tt_str ns, struct tt_str name, struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject, if any, may stop and start a cloud instance. An AWS instance
 * requires permission to get the Secret instance->secret in `ns`. Any other requires patch or
 * update on its terraform.tutti.dev object, with the resource "*" if its kind is unknown. */
int tt_authorize_instance(struct tt_admission *admission, struct tt_str ns,
                          const struct tt_instance_ref *instance, struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject, if any, may get the ConfigMap of spec.holidaysFrom and, for each
 * of a Schedule's spec.targets, get its AWS credentials Secret and patch or update all objects in
 * `ns` of its providerField kind or of the kinds that it selects (tt_authorize_scaling). Skips a
 * providerField kind that is unknown. */
int tt_authorize_schedule(struct tt_admission *admission, struct tt_str ns, yyjson_val *spec,
                          struct tt_err *err) TT_MUST_USE;
/* Authorizes admission->subject, if there is one, to get the Secret `secret_name` of an IdlePolicy.
 * Passes if the name is empty. Does not authorize the policy's targets. */
int tt_authorize_idle_policy(struct tt_admission *admission, struct tt_str ns,
                             struct tt_str secret_name, struct tt_err *err) TT_MUST_USE;

#endif
