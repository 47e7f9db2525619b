/* Enforces the Pod Security level set by a Namespace's labels:
 *
 *   pod-security.kubernetes.io/enforce   rejects violating pods, regardless of the creator
 *   .../warn, .../audit                  warns the user who writes such a pod or workload
 *
 * Without the enforce label, the cluster's default level applies, except in system namespaces.
 * The version labels are ignored, because only one version of the rules exists. */
#include "model/kinds/core/pod_security.h"
#include "api/admission/plugin.h"
#include "lib/json/find.h"
#include "model/kinds/core/system_namespace.h"

enum { FINDINGS_SIZE_MAX = 8 << 10 };
#define LABEL "pod-security.kubernetes.io/"

/* Reads the Namespace's labels if any is a Pod Security label, and then adds a compare for its
 * row. */
static int read_labels(struct tt_admission *admission, struct tt_str ns, yyjson_val **ret_labels,
                       struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), ns};
    TT_AUTO_BUF struct tt_buf key;
    yyjson_val *root = NULL;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, &ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(admission->version, tt_buf_view(&key)) : NULL;
    if (item != NULL && tt_str_find_str(item->value.bytes, TT_STR(LABEL)) >= 0) {
        r = admission_read(admission, item, &root, err);
    }
    *ret_labels = tt_json_get(root, "metadata.labels");
    return r;
}

static enum tt_pod_security level_of(yyjson_val *labels, const char *label)
{
    return tt_pod_security_level(tt_json_str_of(yyjson_obj_get(labels, label)));
}

/* Returns the cluster's default level for the namespace. Adds no compare, because every pod would
 * then depend on one row. */
static enum tt_pod_security default_level(const struct tt_admission *admission, struct tt_str ns)
{
    const struct tt_item *item =
        tt_version_get(admission->version, TT_STR("o/core/namespaces//" TT_SYSTEM_NAMESPACE));
    if (item == NULL || tt_namespace_is_system(ns)) {
        return TT_POD_PRIVILEGED;
    }
    struct tt_str metadata = tt_json_find_value(item->value.bytes, TT_STR("metadata"));
    return tt_pod_security_level(tt_json_find_str(metadata, TT_STR("annotations"),
                                                  TT_STR(TT_DEFAULT_POD_SECURITY_ANNOTATION)));
}

static bool has_enforce_label(yyjson_val *labels)
{
    return tt_json_str_of(yyjson_obj_get(labels, LABEL "enforce")).len > 0;
}

static enum tt_pod_security enforced_level(const struct tt_admission *admission, struct tt_str ns,
                                           yyjson_val *labels)
{
    return has_enforce_label(labels) ? level_of(labels, LABEL "enforce")
                                     : default_level(admission, ns);
}

/* Returns TT_EEXISTS if `item` is a running pod whose own address is *ctx, a struct tt_str. */
static int find_address(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct tt_str *address = ctx;
    struct tt_str text = item->value.bytes;
    (void)err;
    if (tt_str_find_str(text, *address) < 0) {
        return TT_OK;
    }
    struct tt_str spec = tt_json_find_value(text, TT_STR("spec"));
    bool is_found =
        tt_str_eq(tt_json_find_str(text, TT_STR("status"), TT_STR("podIP")), *address) &&
        tt_str_eq_c(tt_json_find_str(text, TT_STR("status"), TT_STR("phase")), "Running") &&
        !tt_str_eq_c(tt_json_find_value(spec, TT_STR("hostNetwork")), "true");
    return is_found ? TT_EEXISTS : TT_OK;
}

/* Returns the first host in the pod's lifecycle hooks if it is the address of a running pod in the
 * same namespace, otherwise "". Kubernetes 1.32 allows any host, and its conformance tests use such
 * a pod. */
static struct tt_str own_hook_host(const struct tt_admission *admission,
                                   const struct tt_object *pod)
{
    const struct tt_object_ref pods = {TT_STR(""), TT_STR("pods"), tt_object_namespace(pod),
                                       TT_STR("")};
    static const char *const lists[] = {"spec.initContainers", "spec.containers"};
    struct tt_str host = TT_STR("");
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        yyjson_mut_val *container;
        size_t j, count;
        yyjson_mut_arr_foreach(tt_json_mut_get(pod->root, lists[i]), j, count, container)
        {
            if (host.len == 0) {
                host = tt_json_mut_get_str(container, "lifecycle.postStart.httpGet.host");
            }
            if (host.len == 0) {
                host = tt_json_mut_get_str(container, "lifecycle.preStop.httpGet.host");
            }
        }
    }
    return host.len > 0 && admission_each(admission, &pods, find_address, &host, NULL) == TT_EEXISTS
               ? host
               : TT_STR("");
}

static int pod_security_create(struct tt_admission *admission, struct tt_object *pod,
                               struct tt_err *err)
{
    yyjson_val *labels = NULL;
    TT_AUTO_BUF struct tt_buf found;
    tt_buf_init(&found, FINDINGS_SIZE_MAX);
    int r = read_labels(admission, tt_object_namespace(pod), &labels, err);
    enum tt_pod_security level = enforced_level(admission, tt_object_namespace(pod), labels);
    bool is_labelled_baseline = level == TT_POD_BASELINE && has_enforce_label(labels);
    tt_pod_security_check(
        level, yyjson_mut_obj_get(pod->root, "metadata"), yyjson_mut_obj_get(pod->root, "spec"),
        is_labelled_baseline ? own_hook_host(admission, pod) : TT_STR(""), &found);
    if (r != TT_OK || (found.len == 0 && tt_buf_ok(&found))) {
        return r;
    }
    const char *text = tt_arena_printf(
        admission->arena, "%s is forbidden: violates PodSecurity \"%s:latest\": %.*s%s",
        admission_title(pod, admission->arena), tt_pod_security_name(level),
        TT_STR_ARG(tt_buf_view(&found)),
        has_enforce_label(labels) ? ""
                                  : "; this is the cluster's default level, which an administrator "
                                    "can override with the namespace label " LABEL "enforce");
    if (text != NULL && admission->causes != NULL) {
        admission->causes->rejection = tt_str_c(text);
    }
    return TT_FAIL(err, TT_EFORBIDDEN, "%s", text != NULL ? text : "the pod is too large");
}

/* Reports whether the update changes an image in the container list at the path `list`. */
static bool changes_image(const struct tt_object *pod, const struct tt_object *old,
                          const char *list)
{
    yyjson_mut_arr_iter before = yyjson_mut_arr_iter_with(tt_json_mut_get(old->root, list));
    yyjson_mut_val *container;
    size_t i, count;
    yyjson_mut_arr_foreach(tt_json_mut_get(pod->root, list), i, count, container)
    {
        if (!tt_str_eq(tt_json_mut_get_str(container, "image"),
                       tt_json_mut_get_str(yyjson_mut_arr_iter_next(&before), "image"))) {
            return true;
        }
    }
    return false;
}

/* Checks the whole pod again if the update changes what it runs. As in Kubernetes, other
 * updates, such as a resize, succeed even if the pod violates the level. */
static int pod_update(struct tt_admission *admission, struct tt_object *pod,
                      const struct tt_object *old, struct tt_err *err)
{
    static const char added[] = "spec.ephemeralContainers";
    bool is_significant =
        changes_image(pod, old, "spec.containers") ||
        changes_image(pod, old, "spec.initContainers") ||
        !tt_json_equal(tt_json_mut_get(pod->root, added), tt_json_mut_get(old->root, added));
    return is_significant ? pod_security_create(admission, pod, err) : TT_OK;
}

static bool has_pods(const struct tt_object *object)
{
    return tt_str_eq_c(object->kind->kind, "Pod") ||
           tt_json_mut_get(object->root, "spec.template") != NULL ||
           tt_json_mut_get(object->root, "spec.jobTemplate") != NULL ||
           tt_json_mut_get(object->root, "template") != NULL;
}

enum tt_pod_security tt_admission_warn_level(struct tt_admission *admission,
                                             const struct tt_object *object)
{
    yyjson_val *labels = NULL;
    if (!has_pods(object) ||
        read_labels(admission, tt_object_namespace(object), &labels, NULL) != TT_OK) {
        return TT_POD_PRIVILEGED;
    }
    enum tt_pod_security warns = level_of(labels, LABEL "warn");
    /* A workload is accepted even if its pods will be rejected, so its author gets a warning. */
    if (yyjson_obj_get(labels, LABEL "warn") == NULL && !tt_str_eq_c(object->kind->kind, "Pod")) {
        warns = enforced_level(admission, tt_object_namespace(object), labels);
    }
    enum tt_pod_security audits = level_of(labels, LABEL "audit");
    return warns > audits ? warns : audits;
}

const struct tt_admission_plugin admission_pod_security_plugin = {
    .name = "PodSecurity",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = pod_security_create,
    .on_update = pod_update,
};
