/* Gives an Ingress that specifies no class the default IngressClass, and authorizes its wildcard
 * hosts, which keep other namespaces from claiming any host below them (ADR 0438). */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/site/hub_tenants.h"

enum { HOST_SIZE_MAX = 253 };

static bool names_host(const struct tt_object *ingress, struct tt_str host)
{
    yyjson_mut_arr_iter rules =
        yyjson_mut_arr_iter_with(tt_json_mut_get(ingress->root, "spec.rules"));
    for (yyjson_mut_val *rule; (rule = yyjson_mut_arr_iter_next(&rules)) != NULL;) {
        if (tt_str_eq(tt_json_mut_get_str(rule, "host"), host)) {
            return true;
        }
    }
    return false;
}

/* Authorizes the wildcards that `old`, which may be NULL, lacks. Ignores the class, because it can
 * change later. */
static int authorize_wildcards(struct tt_admission *admission, struct tt_object *ingress,
                               const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_arr_iter rules =
        yyjson_mut_arr_iter_with(tt_json_mut_get(ingress->root, "spec.rules"));
    if (!admission_has_tenants(admission, ingress)) {
        return TT_OK;
    }
    for (yyjson_mut_val *rule; (rule = yyjson_mut_arr_iter_next(&rules)) != NULL;) {
        const struct tt_object_ref ref = {TT_STR("network.tutti.dev"), TT_STR("wildcardhosts"),
                                          tt_object_namespace(ingress),
                                          tt_json_mut_get_str(rule, "host")};
        if (tt_str_starts(ref.name, TT_STR("*.")) &&
            !admission_writer_may(admission, "use", &ref) &&
            (old == NULL || !names_host(old, ref.name))) {
            return TT_FAIL(
                err, TT_EFORBIDDEN,
                "%s is forbidden: a wildcard reserves its hosts in the whole cluster, so "
                "the user needs permission to use wildcardhosts.network.tutti.dev "
                "\"%.*s\" in the namespace %.*s",
                admission_title(ingress, admission->arena),
                TT_STR_ARG(tt_utf8_head(ref.name, HOST_SIZE_MAX)), TT_STR_ARG(ref.ns));
        }
    }
    return TT_OK;
}

static int set_default_class(struct tt_admission *admission, struct tt_object *ingress,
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

static int ingress_create(struct tt_admission *admission, struct tt_object *ingress,
                          struct tt_err *err)
{
    int r = authorize_wildcards(admission, ingress, NULL, err);
    return r == TT_OK ? set_default_class(admission, ingress, err) : r;
}

const struct tt_admission_plugin admission_ingress_plugin = {
    .name = "Ingress",
    .resources = {ADMISSION_RESOURCE("networking.k8s.io", "ingresses")},
    .on_create = ingress_create,
    .on_update = authorize_wildcards,
};
