/* Authorizes writes of IdlePolicies and records their authors. The controller authorizes each stop
 * and deletion separately. Failure: 403 names the missing permission. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/cost/scaling.h"

int tt_authorize_idle_policy(struct tt_admission *admission, struct tt_str ns,
                             struct tt_str secret_name, struct tt_err *err)
{
    const struct tt_object_ref secret = {TT_STR(""), TT_STR("secrets"), ns, secret_name};
    if (admission->subject != NULL && secret_name.len > 0 &&
        !admission_allows_verb(admission, "get", &secret)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "spec.aws.credentialsSecretRef requires permission to get secrets/%.*s",
                       TT_STR_ARG(secret_name));
    }
    return TT_OK;
}

static int authorize(struct tt_admission *admission, const struct tt_object *policy,
                     struct tt_err *err)
{
    return tt_authorize_idle_policy(
        admission, tt_object_namespace(policy),
        tt_json_mut_get_str(policy->root, "spec.aws.credentialsSecretRef.name"), err);
}

static int policy_create(struct tt_admission *admission, struct tt_object *policy,
                         struct tt_err *err)
{
    return admission_authorize_author(admission, policy, authorize, err);
}

static int policy_update(struct tt_admission *admission, struct tt_object *policy,
                         const struct tt_object *old, struct tt_err *err)
{
    return admission_keeps_author(admission, policy, old) ? TT_OK
                                                          : policy_create(admission, policy, err);
}

const struct tt_admission_plugin admission_idle_policy_plugin = {
    .name = "IdlePolicy",
    .resources = {ADMISSION_RESOURCE(TT_COST_GROUP, "idlepolicies")},
    .on_create = policy_create,
    .on_update = policy_update,
};
