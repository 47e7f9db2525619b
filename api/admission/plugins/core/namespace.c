/* Gives a new Namespace the finalizer that keeps it until its content is deleted, and a label with
 * its name, for namespace selectors. Protects the annotation that sets its share of the store, and
 * validates and keeps those that describe its tenants and the cluster's defaults. */
#include "api/admission/capacity.h"
#include "api/admission/plugin.h"
#include "base/networks.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"
#include "model/object/selector.h"
#include "model/object/strategy.h"

static bool set_name_label(struct tt_object *ns)
{
    yyjson_mut_val *metadata = tt_json_mut_get(ns->root, "metadata");
    yyjson_mut_val *labels = tt_json_member(metadata, TT_STR("labels"));
    if (!labels || !yyjson_mut_is_obj(labels)) {
        labels = yyjson_mut_obj(ns->doc);
        if (!labels || !tt_json_put(ns->doc, metadata, TT_STR("labels"), labels)) {
            return false;
        }
    }
    return tt_json_put_str(ns->doc, labels, TT_STR("kubernetes.io/metadata.name"),
                           tt_object_name(ns));
}

static yyjson_mut_val *annotation_of(const struct tt_object *ns, const char *name)
{
    return ns != NULL
               ? tt_json_member(tt_json_mut_get(ns->root, "metadata.annotations"), tt_str_c(name))
               : NULL;
}

/* Allows only those who may change the ResourceQuotas of all namespaces to change a share. A Stack
 * or a workflow has no subject here and cannot change it. */
static int check_store_limit(struct tt_admission *admission, struct tt_object *ns,
                             const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *limit = annotation_of(ns, TT_STORE_LIMIT_ANNOTATION);
    uint64_t bytes;
    if (tt_json_equal(limit, annotation_of(old, TT_STORE_LIMIT_ANNOTATION))) {
        return TT_OK;
    }
    if (admission->subject == NULL || !tt_capacity_is_administrator(admission)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "namespaces \"%.*s\" is forbidden: only a user who may update "
                       "resourcequotas in all namespaces can change the annotation %s",
                       TT_STR_ARG(tt_object_name(ns)), TT_STORE_LIMIT_ANNOTATION);
    }
    if (limit != NULL && !tt_capacity_parse(tt_json_mut_str_of(limit), &bytes)) {
        return TT_FAIL(err, TT_EINVALID,
                       "Namespace \"%.*s\" is invalid: the annotation %s must be a size of at "
                       "least 1Mi, such as 2Gi",
                       TT_STR_ARG(tt_object_name(ns)), TT_STORE_LIMIT_ANNOTATION);
    }
    return TT_OK;
}

/* Keeps an annotation that an update omits, so that replacing the Namespace with a plain manifest
 * does not turn enforcement off. */
static int keep_annotation(struct tt_object *ns, const struct tt_object *old, const char *name,
                           struct tt_err *err)
{
    struct tt_str text = tt_json_mut_str_of(annotation_of(old, name));
    return annotation_of(ns, name) == NULL && text.len > 0
               ? tt_object_annotate(ns, tt_str_c(name), text, err)
               : TT_OK;
}

static int check_cluster_defaults(struct tt_object *ns, const struct tt_object *old,
                                  struct tt_err *err)
{
    yyjson_mut_val *level = annotation_of(ns, TT_DEFAULT_POD_SECURITY_ANNOTATION);
    struct tt_str text = tt_json_mut_str_of(level);
    if (level != NULL && !tt_str_eq_c(text, tt_pod_security_name(tt_pod_security_level(text)))) {
        return TT_FAIL(err, TT_EINVALID,
                       "Namespace \"" TT_SYSTEM_NAMESPACE "\" is invalid: the annotation "
                       "%s must be privileged, baseline or restricted",
                       TT_DEFAULT_POD_SECURITY_ANNOTATION);
    }
    int r = keep_annotation(ns, old, TT_DEFAULT_POD_SECURITY_ANNOTATION, err);
    r = r ? r : keep_annotation(ns, old, TT_NETWORKS_ANNOTATION, err);
    return r != TT_OK ? r : keep_annotation(ns, old, TT_DEFAULT_QUOTA_ANNOTATION, err);
}

/* Checks that an annotation is absent or has one of two values. */
static int check_switch(const struct tt_object *ns, const char *name, const char *on,
                        const char *off, struct tt_err *err)
{
    yyjson_mut_val *value = annotation_of(ns, name);
    if (value == NULL || yyjson_mut_equals_str(value, on) || yyjson_mut_equals_str(value, off)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "Namespace \"%.*s\" is invalid: the annotation %s must be %s or %s",
                   TT_STR_ARG(tt_object_name(ns)), name, on, off);
}

/* Checks a new or changed node selector, because an invalid one rejects every pod. */
static int check_node_selector(const struct tt_object *ns, const struct tt_object *old,
                               struct tt_err *err)
{
    struct tt_str text = tt_json_mut_str_of(annotation_of(ns, TT_NODE_SELECTOR_ANNOTATION));
    if (text.len == 0 || tt_label_set_parse(ns->doc, text) != NULL ||
        tt_str_eq(text, tt_json_mut_str_of(annotation_of(old, TT_NODE_SELECTOR_ANNOTATION)))) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "Namespace \"%.*s\" is invalid: the annotation %s must be one line of labels "
                   "with distinct keys, such as pool=shop,disk=ssd",
                   TT_STR_ARG(tt_object_name(ns)), TT_NODE_SELECTOR_ANNOTATION);
}

static int check_networks(const struct tt_object *ns, struct tt_err *err)
{
    yyjson_mut_val *value = annotation_of(ns, TT_NETWORKS_ANNOTATION);
    if (value == NULL || tt_networks_valid(tt_json_mut_str_of(value))) {
        return TT_OK;
    }
    return TT_FAIL(
        err, TT_EINVALID,
        "Namespace \"%.*s\" is invalid: the annotation %s must be one line of at most %d "
        "bytes that lists public, private or CIDR ranges, such as public,10.1.0.0/16",
        TT_STR_ARG(tt_object_name(ns)), TT_NETWORKS_ANNOTATION, TT_NETWORKS_SIZE_MAX);
}

static int check_annotations(struct tt_admission *admission, struct tt_object *ns,
                             const struct tt_object *old, struct tt_err *err)
{
    int r = check_switch(ns, TT_DEFAULT_QUOTA_ANNOTATION, "enabled", "disabled", err);
    if (r == TT_OK) {
        r = check_switch(ns, TT_TENANTS_ANNOTATION, "true", "false", err);
    }
    if (r == TT_OK) {
        r = check_node_selector(ns, old, err);
    }
    if (r == TT_OK) {
        r = check_networks(ns, err);
    }
    if (r == TT_OK) {
        r = tt_str_eq_c(tt_object_name(ns), TT_SYSTEM_NAMESPACE)
                ? check_cluster_defaults(ns, old, err)
                : keep_annotation(ns, old, TT_TENANTS_ANNOTATION, err);
    }
    return r != TT_OK ? r : check_store_limit(admission, ns, old, err);
}

static int namespace_create(struct tt_admission *admission, struct tt_object *ns,
                            struct tt_err *err)
{
    yyjson_mut_val *finalizers = yyjson_mut_arr(ns->doc);
    if (!finalizers || !yyjson_mut_arr_add_str(ns->doc, finalizers, "kubernetes") ||
        !tt_json_set(ns->doc, ns->root, "spec.finalizers", finalizers) ||
        !tt_json_set_str(ns->doc, ns->root, "status.phase", TT_STR("Active")) ||
        !set_name_label(ns)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    return check_annotations(admission, ns, NULL, err);
}

static int namespace_update(struct tt_admission *admission, struct tt_object *ns,
                            const struct tt_object *old, struct tt_err *err)
{
    return set_name_label(ns) ? check_annotations(admission, ns, old, err)
                              : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 16 << 20 };

enum { CONTENT_COMPARES_MAX = TT_ADMISSION_COMPARES_MAX / 2 };

struct ns_content {
    struct tt_admission *admission;     /* borrowed */
    const struct tt_strategy *strategy; /* of the kind being checked */
};

/* Checks one object and adds a compare for it, so that a write before the Namespace is marked is
 * detected. Beyond CONTENT_COMPARES_MAX, this is left to the namespace controller, which checks
 * each object again. */
static int check_content(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct ns_content *content = ctx;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_object object = {.arena = scratch};
    int r = tt_json_parse(scratch, item->value.bytes, TT_JSON_DUPLICATES_REJECT, NULL, &object.doc,
                          err);
    if (r == TT_OK) {
        object.root = yyjson_mut_doc_get_root(object.doc);
        r = content->strategy->check_delete(&object, err);
    }
    bool can_compare = content->admission->compare_count < CONTENT_COMPARES_MAX;
    return r || !can_compare
               ? r
               : tt_admission_compare(content->admission, item->key, item->mod_revision, err);
}

/* Deleting a Namespace deletes all its content without consulting its Terraform states again, so
 * they are checked here. */
static int namespace_delete(struct tt_admission *admission, struct tt_object *ns,
                            const struct tt_delete_options *options, struct tt_err *err)
{
    (void)options;
    const struct tt_object_ref states = {TT_STR("infra.tutti.dev"), TT_STR("terraformstates"),
                                         tt_object_name(ns), TT_STR("")};
    struct ns_content content = {admission, tt_strategy_of(states.group, states.resource)};
    return tt_object_is_deleting(ns)
               ? TT_OK
               : admission_each(admission, &states, check_content, &content, err);
}

const struct tt_admission_plugin admission_namespace_plugin = {
    .name = "Namespace",
    .resources = {ADMISSION_RESOURCE("", "namespaces")},
    .on_create = namespace_create,
    .on_update = namespace_update,
    .on_delete = namespace_delete,
};
