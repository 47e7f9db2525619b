/* Authorizes writes of ScalingBounds and Schedules and records their authors, and keeps clients
 * from changing status.scaling. Failure: 403 names the missing permission. */
#include "api/admission/plugins/cost/scaling.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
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

static int authorize_bound(struct tt_admission *admission, const struct tt_object *object,
                           struct tt_err *err)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    const struct tt_scaling_kind *kind =
        tt_scaling_kind(tt_json_mut_get_str(spec, "targetRef.kind"));
    if (tt_str_eq_c(tt_json_mut_get_str(spec, "source"), "Safety") && admission->subject != NULL &&
        !admission_is_superuser(admission)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "only cluster administrators may use the source Safety; use Override");
    }
    const struct tt_instance_ref target = {.kind = tt_json_mut_get_str(spec, "targetRef.kind"),
                                           .name = tt_json_mut_get_str(spec, "targetRef.name"),
                                           .secret =
                                               tt_json_mut_get_str(spec, "targetRef.secretName")};
    struct tt_str ns = tt_object_namespace(object);
    return kind != NULL ? tt_authorize_scaling(admission, kind, ns, target.name, err)
                        : tt_authorize_instance(admission, ns, &target, err);
}

static int bound_removal(struct tt_admission *admission, const struct tt_object_ref *ref,
                         struct tt_err *err)
{
    yyjson_val *stored = NULL;
    int r = admission_find(admission, ref, &stored, err);
    if (r != TT_OK || stored == NULL) {
        return r;
    }
    struct tt_object bound = {.doc = tt_json_new(admission->arena)};
    bound.root = yyjson_val_mut_copy(bound.doc, stored);
    return bound.root != NULL ? admission_authorize_deputy(admission, &bound, authorize_bound, err)
                              : TT_TOO_LARGE(err, "the request");
}

static int bound_create(struct tt_admission *admission, struct tt_object *bound, struct tt_err *err)
{
    return admission_authorize_author(admission, bound, authorize_bound, err);
}

static int bound_update(struct tt_admission *admission, struct tt_object *bound,
                        const struct tt_object *old, struct tt_err *err)
{
    int r = admission_authorize_deputy(admission, old, authorize_bound, err);
    return r != TT_OK ? r : bound_create(admission, bound, err);
}

const struct tt_admission_plugin admission_scaling_bound_plugin = {
    .name = "ScalingBound",
    .resources = {ADMISSION_RESOURCE(TT_COST_GROUP, TT_SCALING_BOUNDS)},
    .on_create = bound_create,
    .on_update = bound_update,
    .check_unused = bound_removal,
};

static int authorize_schedule(struct tt_admission *admission, const struct tt_object *object,
                              struct tt_err *err)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    const struct tt_object_ref reports = {TT_STR(TT_COST_GROUP), TT_STR("costreports"),
                                          tt_object_namespace(object), TT_STR("")};
    if (tt_str_eq_c(object->kind->kind, "Budget") && admission->subject != NULL &&
        !admission_allows_verb(admission, "get", &reports)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "a Budget shows spending, which requires permission to get "
                       "costreports.cost.tutti.dev in %.*s",
                       TT_STR_ARG(reports.ns));
    }
    yyjson_val *frozen = spec != NULL ? admission_freeze(admission, spec) : NULL;
    return spec != NULL && frozen == NULL
               ? TT_TOO_LARGE(err, "the request")
               : tt_authorize_schedule(admission, tt_object_namespace(object), frozen, err);
}

static int schedule_create(struct tt_admission *admission, struct tt_object *schedule,
                           struct tt_err *err)
{
    return admission_authorize_author(admission, schedule, authorize_schedule, err);
}

static int schedule_update(struct tt_admission *admission, struct tt_object *schedule,
                           const struct tt_object *old, struct tt_err *err)
{
    return admission_keeps_author(admission, schedule, old)
               ? TT_OK
               : schedule_create(admission, schedule, err);
}

const struct tt_admission_plugin admission_schedule_plugin = {
    .name = "Schedule",
    .resources = {ADMISSION_RESOURCE(TT_COST_GROUP, "schedules"),
                  ADMISSION_RESOURCE(TT_COST_GROUP, "budgets") /* has the same targets */},
    .on_create = schedule_create,
    .on_update = schedule_update,
};

static int keep_scaling(struct tt_admission *admission, struct tt_object *object,
                        const struct tt_object *old, struct tt_err *err)
{
    (void)admission;
    return admission_keep_field(object, old, "status.scaling", err);
}

/* Clients cannot write a Stack's status at all. */
const struct tt_admission_plugin admission_scaling_status_plugin = {
    .name = "ScalingStatus",
    .resources = {ADMISSION_RESOURCE("apps", "deployments"),
                  ADMISSION_RESOURCE("apps", "statefulsets"),
                  ADMISSION_RESOURCE("batch", "cronjobs"),
                  ADMISSION_RESOURCE("infra.tutti.dev", "servers"),
                  ADMISSION_RESOURCE("infra.tutti.dev", "serverpools")},
    .on_status_update = keep_scaling,
};
