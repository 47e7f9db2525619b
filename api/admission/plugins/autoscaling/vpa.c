/* Records and authorizes the author of a VerticalPodAutoscaler. Failure: 403 names the missing
 * permission. */
#include "api/admission/plugins/autoscaling/vpa.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/kinds/autoscaling/vpa.h"

int tt_authorize_vpa(struct tt_admission *admission, struct tt_str ns, yyjson_val *target,
                     struct tt_err *err)
{
    const struct tt_rbac_request pods = {.verb = TT_STR("patch"),
                                         .group = TT_STR(""),
                                         .resource = TT_STR("pods"),
                                         .subresource = TT_STR("resize"),
                                         .ns = ns};
    const struct tt_rbac_request server = {.verb = TT_STR("patch"),
                                           .group = TT_STR("infra.tutti.dev"),
                                           .resource = TT_STR("servers"),
                                           .ns = ns,
                                           .name = tt_json_get_str(target, "name")};
    bool is_server = tt_str_eq_c(tt_json_get_str(target, "kind"), "Server");
    return admission->subject == NULL || tt_admission_allows(admission, is_server ? &server : &pods)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "an updateMode other than Off requires permission to patch %s in %.*s",
                         is_server ? "the Server" : "pods/resize", TT_STR_ARG(ns));
}

static int authorize_write(struct tt_admission *admission, const struct tt_object *object,
                           struct tt_err *err)
{
    yyjson_val *vpa = admission_freeze(admission, object->root);
    if (vpa == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    return tt_vpa_is_active(vpa) ? tt_authorize_vpa(admission, tt_object_namespace(object),
                                                    tt_json_get(vpa, "spec.targetRef"), err)
                                 : TT_OK;
}

static int vpa_update(struct tt_admission *admission, struct tt_object *vpa,
                      const struct tt_object *old, struct tt_err *err)
{
    if (admission_keeps_author(admission, vpa, old)) {
        return TT_OK;
    }
    if (old != NULL && !tt_json_equal(tt_json_mut_get(vpa->root, "spec.targetRef"),
                                      tt_json_mut_get(old->root, "spec.targetRef"))) {
        (void)tt_json_remove(vpa->root, TT_STR("status")); /* it describes the former target */
    }
    return admission_authorize_author(admission, vpa, authorize_write, err);
}

static int vpa_create(struct tt_admission *admission, struct tt_object *vpa, struct tt_err *err)
{
    return vpa_update(admission, vpa, NULL, err);
}

const struct tt_admission_plugin admission_vpa_plugin = {
    .name = "VerticalPodAutoscaler",
    .resources = {ADMISSION_RESOURCE(TT_VPA_GROUP, TT_VPA_RESOURCE)},
    .on_create = vpa_create,
    .on_update = vpa_update,
};
