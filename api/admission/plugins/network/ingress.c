/* Gives an Ingress that specifies no class the default IngressClass, and authorizes its wildcard
 * hosts, which keep other namespaces from claiming any host below them (ADR 0438). */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/site/hub_tenants.h"
#include "base/map.h"
#include "lib/json/find.h"
#include "model/kinds/network/virtual_host.h"

#define LEGACY_CLASS "kubernetes.io/ingress.class"
enum { HOST_SIZE_MAX = 253, WILDCARDS_MAX = 1 << 16 };

/* Returns the host of a rule, which is "*" if the rule has none or is NULL. */
static struct tt_str host_of(yyjson_mut_val *rule)
{
    struct tt_str host = tt_json_mut_get_str(rule, "host");
    return host.len > 0 ? host : TT_STR("*");
}

/* Adds the distinct wildcards of an Ingress to `wildcards`. Returns false if they do not fit. */
static bool collect_wildcards(const struct tt_object *ingress, struct tt_map *wildcards)
{
    yyjson_mut_arr_iter rules =
        yyjson_mut_arr_iter_with(tt_json_mut_get(ingress->root, "spec.rules"));
    yyjson_mut_val *rule = yyjson_mut_arr_iter_next(&rules);
    do { /* an Ingress without rules has the host "*" */
        struct tt_str host = host_of(rule);
        if (host.ptr[0] == '*' && tt_map_set(wildcards, host, wildcards, NULL) != TT_OK) {
            return false;
        }
    } while ((rule = yyjson_mut_arr_iter_next(&rules)) != NULL);
    return true;
}

static struct tt_str class_of(const struct tt_object *ingress)
{
    struct tt_str name = tt_json_mut_get_str(ingress->root, "spec.ingressClassName");
    yyjson_mut_val *annotations = tt_json_mut_get(ingress->root, "metadata.annotations");
    return name.len > 0 ? name
                        : tt_json_mut_str_of(tt_json_member(annotations, TT_STR(LEGACY_CLASS)));
}

/* Reports whether the Ingress names an existing class of another controller. */
static bool has_foreign_class(struct tt_admission *admission, const struct tt_object *ingress)
{
    const struct tt_object_ref ref = {TT_STR("networking.k8s.io"), TT_STR("ingressclasses"),
                                      TT_STR(""), class_of(ingress)};
    struct tt_str key = ref.name.len > 0 ? admission_key(admission, &ref) : TT_STR("");
    const struct tt_item *class = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    return class != NULL &&
           !tt_str_eq_c(tt_json_find_str(class->value.bytes, TT_STR("spec"), TT_STR("controller")),
                        TT_INGRESS_CONTROLLER);
}

static int authorize_wildcard(struct tt_admission *admission, const struct tt_object *ingress,
                              struct tt_str host, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR("network.tutti.dev"), TT_STR("wildcardhosts"),
                                      tt_object_namespace(ingress), host};
    return admission_writer_may(admission, "use", &ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: a wildcard or a rule without a host affects the whole "
                         "cluster: name each host, or get permission to use "
                         "wildcardhosts.network.tutti.dev \"%.*s\" in the namespace %.*s",
                         admission_title(ingress, admission->arena),
                         TT_STR_ARG(tt_utf8_head(host, HOST_SIZE_MAX)), TT_STR_ARG(ref.ns));
}

/* Authorizes the wildcards that `old`, which may be NULL, does not have in the same class. */
static int authorize_wildcards(struct tt_admission *admission, struct tt_object *ingress,
                               const struct tt_object *old, struct tt_err *err)
{
    if (!admission_has_tenants(admission, ingress) || has_foreign_class(admission, ingress)) {
        return TT_OK;
    }
    struct tt_map *before = tt_map_new(WILDCARDS_MAX, NULL);
    struct tt_map *after = tt_map_new(WILDCARDS_MAX, NULL);
    if (old != NULL && tt_str_eq(class_of(old), class_of(ingress))) {
        (void)collect_wildcards(old, before); /* an omitted one needs the permission */
    }
    int r = collect_wildcards(ingress, after) ? TT_OK : TT_TOO_LARGE(err, "the request");
    struct tt_str host;
    void *value;
    for (size_t cursor = 0; r == TT_OK && tt_map_next(after, &cursor, &host, &value);) {
        if (tt_map_get(before, host) == NULL) {
            r = authorize_wildcard(admission, ingress, host, err);
        }
    }
    tt_map_free(before);
    tt_map_free(after);
    return r;
}

static int set_default_class(struct tt_admission *admission, struct tt_object *ingress,
                             struct tt_err *err)
{
    const struct tt_object_ref classes = {.group = TT_STR("networking.k8s.io"),
                                          .resource = TT_STR("ingressclasses")};
    struct tt_str name = TT_STR("");
    bool has_legacy_class = tt_json_member(tt_json_mut_get(ingress->root, "metadata.annotations"),
                                           TT_STR(LEGACY_CLASS)) != NULL;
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
    int r = set_default_class(admission, ingress, err);
    return r == TT_OK ? authorize_wildcards(admission, ingress, NULL, err) : r;
}

const struct tt_admission_plugin admission_ingress_plugin = {
    .name = "Ingress",
    .resources = {ADMISSION_RESOURCE("networking.k8s.io", "ingresses")},
    .on_create = ingress_create,
    .on_update = authorize_wildcards,
};
