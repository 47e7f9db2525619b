/* Checks the permissions to stop and start the targets of ScalingBounds and Schedules, for plugins
 * and controllers. Failure: 403 names the missing permission. */
#include "api/admission/plugins/cost/scaling.h"

#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "model/cost/schedule.h"

/* Validation has a lower limit, but follows the permission checks of each target. */
enum { UNVALIDATED_TARGETS_MAX = 256 };

static bool may_write(struct tt_admission *admission, struct tt_rbac_request request)
{
    request.verb = TT_STR("patch");
    if (tt_admission_allows(admission, &request)) {
        return true;
    }
    request.verb = TT_STR("update");
    return tt_admission_allows(admission, &request);
}

int tt_authorize_scaling(struct tt_admission *admission, const struct tt_scaling_kind *kind,
                         struct tt_str ns, struct tt_str name, struct tt_err *err)
{
    const struct tt_rbac_request object = {
        .group = tt_str_c(kind->group), .resource = tt_str_c(kind->plural), .ns = ns, .name = name};
    struct tt_rbac_request scale = object;
    scale.subresource = TT_STR("scale");
    if (admission->subject == NULL || may_write(admission, object) ||
        (kind->has_replicas && may_write(admission, scale))) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "stopping and starting requires permission to %supdate %s%s%.*s in %.*s",
                   kind->has_replicas ? "scale or " : "", kind->plural, name.len > 0 ? "/" : "",
                   TT_STR_ARG(name), TT_STR_ARG(ns));
}

int tt_authorize_instance(struct tt_admission *admission, struct tt_str ns,
                          const struct tt_instance_ref *instance, struct tt_err *err)
{
    const struct tt_object_ref secret = {TT_STR(""), TT_STR("secrets"), ns, instance->secret};
    if (admission->subject == NULL) {
        return TT_OK;
    }
    if (tt_instance_is_aws(instance->kind)) {
        return admission_allows_verb(admission, "get", &secret)
                   ? TT_OK
                   : TT_FAIL(
                         err, TT_EFORBIDDEN,
                         "stopping and starting requires permission to get secrets/%.*s in %.*s",
                         TT_STR_ARG(secret.name), TT_STR_ARG(ns));
    }
    /* A kind that does not exist yet may be defined later, so it needs the whole group. */
    const struct tt_kind *kind =
        tt_kinds_kind(admission->kinds, TT_STR(TT_INSTANCE_PROVIDER_VERSION), instance->kind);
    const struct tt_rbac_request request = {.group = TT_STR("terraform.tutti.dev"),
                                            .resource = kind != NULL ? kind->plural : TT_STR("*"),
                                            .ns = ns,
                                            .name = instance->name};
    return may_write(admission, request)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "stopping and starting requires permission to update %.*s %.*s in %.*s",
                         TT_STR_ARG(instance->kind), TT_STR_ARG(instance->name), TT_STR_ARG(ns));
}

/* Authorizes an `aws` or a `providerField` target. A kind that does not exist yet selects nothing;
 * the controller repeats this check in every pass. */
static int authorize_instances(struct tt_admission *admission, struct tt_str ns, yyjson_val *target,
                               struct tt_err *err)
{
    const struct tt_object_ref secret = {TT_STR(""), TT_STR("secrets"), ns,
                                         tt_json_get_str(target, "aws.credentialsSecretRef.name")};
    const struct tt_kind *kind = tt_kinds_kind(admission->kinds, TT_STR("terraform.tutti.dev/v1"),
                                               tt_json_get_str(target, "providerField.kind"));
    if (admission->subject == NULL) {
        return TT_OK;
    }
    if (secret.name.len > 0 && !admission_allows_verb(admission, "get", &secret)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "aws requires permission to get secrets/%.*s",
                       TT_STR_ARG(secret.name));
    }
    return kind == NULL || may_write(admission, (struct tt_rbac_request){.group = kind->group,
                                                                         .resource = kind->plural,
                                                                         .ns = ns})
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "providerField requires permission to update %.*s in %.*s",
                         TT_STR_ARG(kind->plural), TT_STR_ARG(ns));
}

int tt_authorize_schedule(struct tt_admission *admission, struct tt_str ns, yyjson_val *spec,
                          struct tt_err *err)
{
    const struct tt_object_ref calendar = {TT_STR(""), TT_STR("configmaps"), ns,
                                           tt_json_get_str(spec, "holidaysFrom.configMapName")};
    yyjson_val *targets = yyjson_obj_get(spec, "targets"), *target;
    size_t i, count;
    if (yyjson_arr_size(targets) > UNVALIDATED_TARGETS_MAX) {
        return TT_FAIL(err, TT_EINVALID, "spec.targets has too many items: split the object");
    }
    if (admission->subject != NULL && calendar.name.len > 0 &&
        !admission_allows_verb(admission, "get", &calendar)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "spec.holidaysFrom requires permission to get configmaps/%.*s",
                       TT_STR_ARG(calendar.name));
    }
    yyjson_arr_foreach(targets, i, count, target)
    {
        int r = authorize_instances(admission, ns, target, err);
        if (r != TT_OK) {
            return TT_WRAP(err, r, "spec.targets[%zu]", i);
        }
        for (size_t k = 0; k < TT_SCALING_KIND_COUNT; k++) {
            r = tt_schedule_selects_kind(target, tt_scaling_kinds[k].kind)
                    ? tt_authorize_scaling(admission, &tt_scaling_kinds[k], ns, TT_STR(""), err)
                    : TT_OK;
            if (r != TT_OK) {
                return TT_WRAP(err, r, "spec.targets[%zu].kinds", i);
            }
        }
    }
    return TT_OK;
}
