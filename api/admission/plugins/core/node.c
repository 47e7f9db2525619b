/* Restricts what a node agent may write to its own Node, apart from the status. The rules are
 * stricter than Kubernetes' NodeRestriction. Labels and taints control scheduling, so an agent that
 * could change them could attract other tenants' pods, and their Secrets, to its machine.
 *
 *   on registration   taints, labels that describe the machine, and labels outside
 *                     Kubernetes' domains; no pod CIDR
 *   afterwards        annotations only; no labels or spec
 *   never             finalizers, owners, or the annotations of the node autoscaler
 *
 * A Node that has an owner, in its agent's certificate or else in the registry of names
 * (api/serve/names.h), is created dedicated to that namespace.
 *
 * Failure: 403, worded as in Kubernetes, naming the forbidden change. */
#include <stdio.h>

#include "api/admission/plugin.h"
#include "api/auth/recreation.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/infra/node_pool.h"
#include "model/schema/format.h"

enum { KEYS_SHOWN_MAX = 256 };

static bool is_by_agent(const struct tt_admission *admission)
{
    return admission->subject != NULL && admission->subject->kind == TT_SUBJECT_AGENT;
}

static int forbid(const struct tt_object *object, const char *what, struct tt_err *err)
{
    struct tt_str name = tt_object_name(object);
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "nodes \"%.*s\" is forbidden: node \"%.*s\" is not allowed to %s",
                   TT_STR_ARG(name), TT_STR_ARG(name), what);
}

/* Returns "example.com" for "example.com/x", and "" for a key without a domain. */
static struct tt_str domain_of(struct tt_str key)
{
    ptrdiff_t slash = tt_str_find(key, '/');
    return slash < 0 ? TT_STR("") : tt_str_head(key, (size_t)slash);
}

static bool is_in_domain(struct tt_str domain, const char *parent)
{
    struct tt_str top = tt_str_c(parent);
    return tt_str_eq(domain, top) || (domain.len > top.len && tt_str_ends(domain, top) &&
                                      domain.ptr[domain.len - top.len - 1] == '.');
}

/* Allows labels that describe the machine, and labels that operators define for their own use. */
static bool may_label(struct tt_str key)
{
    static const char *const own[] = {"kubernetes.io/hostname",
                                      "kubernetes.io/os",
                                      "kubernetes.io/arch",
                                      "beta.kubernetes.io/os",
                                      "beta.kubernetes.io/arch",
                                      "beta.kubernetes.io/instance-type",
                                      "node.kubernetes.io/instance-type",
                                      "topology.kubernetes.io/region",
                                      "topology.kubernetes.io/zone",
                                      "failure-domain.beta.kubernetes.io/region",
                                      "failure-domain.beta.kubernetes.io/zone"};
    struct tt_str domain = domain_of(key);
    if (!is_in_domain(domain, "kubernetes.io") && !is_in_domain(domain, "k8s.io")) {
        return true;
    }
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (tt_str_eq_c(key, own[i])) {
            return true;
        }
    }
    return is_in_domain(domain, "node.kubernetes.io") ||
           is_in_domain(domain, "kubelet.kubernetes.io");
}

/* Returns the owner in the certificate of the agent that makes the request, or "". */
static struct tt_str certified_owner(const struct tt_admission *admission)
{
    for (uint32_t i = 0; is_by_agent(admission) && i < admission->subject->extra_count; i++) {
        const struct tt_subject_extra *extra = &admission->subject->extra[i];
        if (tt_str_eq_c(extra->key, TT_SUBJECT_NODE_OWNER) &&
            format_dns1123_label(extra->values[0]) == NULL) {
            return extra->values[0];
        }
    }
    return TT_STR("");
}

/* Records the owner that only the certificate names, because the node joined after the backup that
 * was restored. That owner counts as deleted if its namespace is newer than the certificate. */
static int record_owner(struct tt_admission *admission, struct tt_str key, struct tt_str *owner,
                        struct tt_err *err)
{
    struct tt_txn_op put = {
        .kind = TT_OP_PUT, .key = key, .value = {.codec = TT_CODEC_RECORD, .bytes = *owner}};
    if (tt_node_owner_is_newer(admission->version, *owner, admission->subject->owner_revision,
                               admission->subject->issued_revision)) {
        put.value.bytes = tt_str_c(
            tt_arena_printf(admission->arena, "%.*s" TT_OWNER_DELETED, TT_STR_ARG(*owner)));
        *owner = TT_STR(TT_DEDICATED_TO_NONE);
    }
    return put.value.bytes.len > 0 ? tt_admission_add_op(admission, &put, err)
                                   : TT_TOO_LARGE(err, "the request");
}

/* Sets *ret_owner to the namespace that owns the node, or to "". */
static int find_owner(struct tt_admission *admission, struct tt_str name, struct tt_str *ret_owner,
                      struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    *ret_owner = certified_owner(admission);
    if (tt_key_row(&key, TT_STR(TT_NAME_OWNERS_TABLE), name, NULL) != TT_OK) {
        return TT_OK; /* no token can have such a name */
    }
    const struct tt_item *row = tt_version_get(admission->version, tt_buf_view(&key));
    if (row != NULL && tt_deleted_owner(row->value.bytes).len > 0) {
        *ret_owner = TT_STR(TT_DEDICATED_TO_NONE);
    } else if (ret_owner->len == 0 && row != NULL &&
               format_dns1123_label(row->value.bytes) == NULL) {
        *ret_owner = row->value.bytes;
    }
    char *copy = tt_arena_strndup(admission->arena, key.ptr, key.len);
    if (copy == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    const struct tt_str row_key = tt_str(copy, key.len);
    int r = tt_admission_compare(admission, row_key, row != NULL ? row->mod_revision : 0, err);
    return r == TT_OK && row == NULL && ret_owner->len > 0
               ? record_owner(admission, row_key, ret_owner, err)
               : r;
}

static int dedicate(struct tt_admission *admission, struct tt_object *node, struct tt_err *err)
{
    struct tt_object_ref owner = {.resource = TT_STR("namespaces")};
    yyjson_val *ns = NULL;
    int r = find_owner(admission, tt_object_name(node), &owner.name, err);
    if (r != TT_OK || owner.name.len == 0 || tt_namespace_is_system(owner.name)) {
        return r;
    }
    r = admission_find(admission, &owner, &ns, err);
    yyjson_val *annotations = tt_json_get(ns, "metadata.annotations");
    if (r != TT_OK ||
        yyjson_equals_str(yyjson_obj_get(annotations, TT_SHARED_NODES_ANNOTATION), "true")) {
        return r;
    }
    bool is_set =
        (yyjson_mut_is_obj(tt_json_mut_get(node->root, "metadata.labels")) ||
         tt_json_set(node->doc, node->root, "metadata.labels", yyjson_mut_obj(node->doc))) &&
        tt_json_put_str(node->doc, tt_json_mut_get(node->root, "metadata.labels"),
                        TT_STR(TT_DEDICATED_LABEL), owner.name);
    return is_set ? TT_OK : TT_TOO_LARGE(err, "the Node");
}

static bool is_empty(yyjson_mut_val *val)
{
    return val == NULL || (yyjson_mut_is_arr(val) && yyjson_mut_arr_size(val) == 0) ||
           (yyjson_mut_is_obj(val) && yyjson_mut_obj_size(val) == 0);
}

/* Treats an empty list or object as absent. */
static bool is_same(const struct tt_object *object, const struct tt_object *old, const char *path)
{
    yyjson_mut_val *a = tt_json_mut_get(object->root, path);
    yyjson_mut_val *b = tt_json_mut_get(old->root, path);
    if (is_empty(a) || is_empty(b)) {
        return is_empty(a) && is_empty(b);
    }
    return tt_json_equal(a, b);
}

/* Rejects the changes with which an agent could have its Node deleted, and so register it again
 * without an administrator's taints and labels. `old` is NULL for a new Node. */
static int check_lifecycle(struct tt_admission *admission, struct tt_object *object,
                           const struct tt_object *old, struct tt_err *err)
{
    static const char *const reserved[] = {TT_NODE_SERVER_ANNOTATION, TT_NODE_DRAIN_ANNOTATION};
    const struct tt_object none = {.root = NULL};
    if (!is_by_agent(admission)) {
        return TT_OK;
    }
    old = old != NULL ? old : &none;
    yyjson_mut_val *after = tt_json_mut_get(object->root, "metadata.annotations");
    yyjson_mut_val *before = tt_json_mut_get(old->root, "metadata.annotations");
    for (size_t i = 0; i < sizeof reserved / sizeof reserved[0]; i++) {
        if (!tt_json_equal(yyjson_mut_obj_get(after, reserved[i]),
                           yyjson_mut_obj_get(before, reserved[i]))) {
            return forbid(object, "modify the annotations of the node autoscaler", err);
        }
    }
    if (!is_same(object, old, "metadata.finalizers")) {
        return forbid(object, "modify finalizers", err);
    }
    return is_same(object, old, "metadata.ownerReferences")
               ? TT_OK
               : forbid(object, "modify owner references", err);
}

static int node_create(struct tt_admission *admission, struct tt_object *object, struct tt_err *err)
{
    if (!is_by_agent(admission)) {
        return dedicate(admission, object, err);
    }
    size_t index;
    size_t count;
    yyjson_mut_val *key;
    yyjson_mut_val *value;
    /* It could attract other nodes' pod traffic. */
    if (tt_json_mut_get(object->root, "spec.podCIDR") != NULL ||
        yyjson_mut_arr_size(tt_json_mut_get(object->root, "spec.podCIDRs")) > 0) {
        return forbid(object, "set spec.podCIDR or spec.podCIDRs", err);
    }
    yyjson_mut_obj_foreach(tt_json_mut_get(object->root, "metadata.labels"), index, count, key,
                           value)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (!may_label(name)) {
            char what[KEYS_SHOWN_MAX];
            /* Truncation is harmless. */
            (void)snprintf(what, sizeof what, "set the following labels: %.*s", TT_STR_ARG(name));
            return forbid(object, what, err);
        }
    }
    int r = check_lifecycle(admission, object, NULL, err);
    return r == TT_OK ? dedicate(admission, object, err) : r;
}

static int node_update(struct tt_admission *admission, struct tt_object *object,
                       const struct tt_object *old, struct tt_err *err)
{
    static const struct {
        const char *path; /* dotted path; must not change */
        const char *what; /* message text after "to" */
    } fixed[] = {
        {"metadata.labels", "modify labels"},
        {"spec.taints", "modify taints"},
        {"spec", "modify its spec"},
    };
    if (!is_by_agent(admission)) {
        return TT_OK;
    }
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++) {
        if (!is_same(object, old, fixed[i].path)) {
            return forbid(object, fixed[i].what, err);
        }
    }
    return check_lifecycle(admission, object, old, err);
}

const struct tt_admission_plugin admission_node_plugin = {
    .name = "NodeRestriction",
    .resources = {ADMISSION_RESOURCE("", "nodes")},
    .on_create = node_create,
    .on_update = node_update,
};
