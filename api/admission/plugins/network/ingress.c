/* Gives an Ingress that specifies no class the default IngressClass. */
#include "api/admission/plugin.h"

static int ingress_create(struct tt_admission *admission, struct tt_object *ingress,
                          struct tt_err *err)
{
    const struct tt_object_ref classes = {.group = TT_STR("networking.k8s.io"),
                                          .resource = TT_STR("ingressclasses")};
    struct tt_str name = TT_STR("");
    bool has_legacy_class = tt_json_member(tt_json_mut_get(ingress->root, "metadata.annotations"),
                                           TT_STR("kubernetes.io/ingress.class")) != NULL;
    if (has_legacy_class || tt_json_mut_get(ingress->root, "spec.ingressClassName") != NULL) {
        return TT_OK;
    }
    int r = admission_default_class(admission, &classes,
                                    "ingressclass.kubernetes.io/is-default-class", &name, err);
    if (r != TT_OK || name.len == 0) {
        return r;
    }
    return tt_json_set_str(ingress->doc, ingress->root, "spec.ingressClassName", name)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

const struct tt_admission_plugin admission_ingress_plugin = {
    .name = "DefaultIngressClass",
    .resources = {ADMISSION_RESOURCE("networking.k8s.io", "ingresses")},
    .on_create = ingress_create,
};
