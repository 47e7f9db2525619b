/* Gives an Ingress that specifies no class the default IngressClass, and authorizes its wildcard
 * hosts, which keep other namespaces from claiming any host below them (ADR 0438). */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/site/hub_tenants.h"
#include "api/admission/plugins/site/withdrawal.h"
#include "api/auth/scope.h"
#include "base/map.h"
#include "lib/json/find.h"
#include "model/kinds/network/virtual_host.h"

#define LEGACY_CLASS  "kubernetes.io/ingress.class"
#define DEFAULT_CLASS "ingressclass.kubernetes.io/is-default-class"
#define CLASSES                                                                                    \
    ((const struct tt_object_ref){.group = TT_STR("networking.k8s.io"),                            \
                                  .resource = TT_STR("ingressclasses")})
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

/* The controllers of the classes that an Ingress selects. Several classes can be the default. */
struct controllers {
    struct tt_str class; /* empty: the default */
    bool has_own, has_foreign;
};

static int visit_class(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct controllers *found = ctx;
    struct tt_str metadata = tt_json_find_value(item->value.bytes, TT_STR("metadata"));
    struct tt_str mark = tt_json_find_str(metadata, TT_STR("annotations"), TT_STR(DEFAULT_CLASS));
    struct tt_object_ref ref;
    (void)err; /* cannot fail */
    if (found->class.len == 0
            ? tt_str_eq_c(mark, "true")
            : tt_key_parse(item->key, &ref) && tt_str_eq(ref.name, found->class)) {
        bool is_own =
            tt_str_eq_c(tt_json_find_str(item->value.bytes, TT_STR("spec"), TT_STR("controller")),
                        TT_INGRESS_CONTROLLER);
        found->has_own |= is_own;
        found->has_foreign |= !is_own;
    }
    return TT_OK;
}

/* Finds no controller after an error, so that the wildcards need the permission. */
static struct controllers controllers_of(struct tt_admission *admission,
                                         const struct tt_object *ingress)
{
    struct controllers none = {.class = class_of(ingress)}, found = none;
    return admission_each(admission, &CLASSES, visit_class, &found, NULL) == TT_OK ? found : none;
}

static int authorize_wildcard(struct tt_admission *admission, const struct tt_object *ingress,
                              struct tt_str host, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR("network.tutti.dev"), TT_STR("wildcardhosts"),
                                      tt_object_namespace(ingress), host};
    /* A scope includes every request in its namespaces, but a wildcard affects all of them. */
    const struct tt_rbac_request everywhere = {
        .verb = TT_STR("use"), .group = ref.group, .resource = ref.resource};
    const struct tt_subject *writer = admission_writer(admission);
    bool is_in_scope = writer == NULL || tt_scope_includes(writer->scope, &everywhere);
    if (writer == NULL || (is_in_scope && admission_writer_may(admission, "use", &ref))) {
        return TT_OK;
    }
    return TT_FAIL(
        err, TT_EFORBIDDEN,
        "%s is forbidden: a wildcard or a rule without a host affects the whole "
        "cluster: name each host, or permit the user \"%.*s\" to use "
        "wildcardhosts.network.tutti.dev \"%.*s\" in the namespace %.*s%s",
        admission_title(ingress, admission->arena), TT_STR_ARG(writer->user),
        TT_STR_ARG(tt_utf8_head(host, HOST_SIZE_MAX)), TT_STR_ARG(ref.ns),
        is_in_scope ? "" : ", which is outside the scope of its author: set serviceAccountName");
}

/* Authorizes the wildcards that `old`, which may be NULL, has neither in the same class nor in one
 * of tutti's. Clients remove and restore the class that an Ingress has received by default.
 * Another controller's class exempts new wildcards except on a hub, because a site can serve the
 * same Ingress with tutti's controller, and authorizes only its agent. */
static int authorize_wildcards(struct tt_admission *admission, struct tt_object *ingress,
                               const struct tt_object *old, struct tt_err *err)
{
    if (!admission_has_tenants(admission, ingress)) {
        return TT_OK;
    }
    const struct controllers controllers = controllers_of(admission, ingress);
    bool is_foreign = controllers.has_foreign && !controllers.has_own;
    if (is_foreign && !admission_is_hub(admission)) {
        return TT_OK;
    }
    struct tt_map *before = tt_map_new(WILDCARDS_MAX, NULL);
    struct tt_map *after = tt_map_new(WILDCARDS_MAX, NULL);
    if (old != NULL && (is_foreign || tt_str_eq(class_of(old), controllers.class) ||
                        controllers_of(admission, old).has_own)) {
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
    struct tt_str name = TT_STR("");
    bool has_legacy_class = tt_json_member(tt_json_mut_get(ingress->root, "metadata.annotations"),
                                           TT_STR(LEGACY_CLASS)) != NULL;
    if (has_legacy_class || tt_json_mut_get(ingress->root, "spec.ingressClassName") != NULL) {
        return TT_OK;
    }
    int r = admission_default_class(admission, &CLASSES, DEFAULT_CLASS, &name, err);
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
