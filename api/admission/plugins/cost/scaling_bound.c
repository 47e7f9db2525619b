/* Authorizes writes and deletions of ScalingBounds, and records their authors. Failure: 403 names
 * the missing permission. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/cost/scaling.h"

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
    return r != TT_OK || admission_keeps_author(admission, bound, old)
               ? r
               : bound_create(admission, bound, err);
}

const struct tt_admission_plugin admission_scaling_bound_plugin = {
    .name = "ScalingBound",
    .resources = {ADMISSION_RESOURCE(TT_COST_GROUP, TT_SCALING_BOUNDS)},
    .on_create = bound_create,
    .on_update = bound_update,
    .check_unused = bound_removal,
};
