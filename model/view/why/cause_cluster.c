/* Finds causes in the kinds for networking, storage, nodes, access control and API extension. Most
 * have no Ready condition, so each finder checks whether anything serves the object. */
#include "model/kinds/network/service_address.h"
#include "model/kinds/network/virtual_host.h"
#include "model/object/condition.h"
#include "model/view/why/finders.h"

#include "model/kinds/storage/volume.h"
#include "model/object/condition.h"
#include "model/schema/quantity.h"
#include "model/view/selector_text.h"

enum { SELECTOR_SIZE_MAX = 16 << 10 };

#define NO_CSI          "CSI drivers are not supported"
#define NO_FLOW_CONTROL "API Priority and Fairness is not supported"
#define ADMISSION       "admissionregistration.k8s.io"
#define RBAC            "rbac.authorization.k8s.io"

/* ---- networking ---- */

/* Reports whether an EndpointSlice has a ready endpoint. An unset condition means ready. */
static bool has_ready_endpoint(yyjson_val *slice)
{
    yyjson_val *endpoint;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(slice, "endpoints"), i, n, endpoint)
    {
        if (!yyjson_is_false(tt_json_get(endpoint, "conditions.ready"))) {
            return true;
        }
    }
    return false;
}

/* Appends the problem of the pods that `selector` matches, and points to one that is not ready. */
static void find_in_selected(yyjson_val *owner, yyjson_val *selector,
                             const struct cause_lookup *lookup, struct tt_cause *cause)
{
    TT_AUTO_BUF struct tt_buf labels;
    yyjson_val *pods = NULL;
    tt_buf_init(&labels, SELECTOR_SIZE_MAX);
    tt_selector_write(&labels, selector);
    const struct finder_list list = {"v1", "pods", "labelSelector", tt_buf_view(&labels)};
    if (finder_list(lookup, owner, &list, &pods) && yyjson_arr_size(pods) == 0) {
        tt_buf_printf(&cause->text, ": no pod matches its selector %.*s",
                      TT_STR_ARG(list.selector));
    }
    finder_pick_pod(pods, cause);
}

static void find_in_endpoints_of(yyjson_val *service, const struct cause_lookup *lookup,
                                 struct tt_cause *cause)
{
    TT_AUTO_FREE char *label = tt_xasprintf("kubernetes.io/service-name=%.*s",
                                            TT_STR_ARG(tt_json_get_str(service, "metadata.name")));
    const struct finder_list list = {"discovery.k8s.io/v1", "endpointslices", "labelSelector",
                                     tt_str_c(label)};
    yyjson_val *selector = tt_json_get(service, "spec.selector"), *slices = NULL, *slice;
    bool has_ports = yyjson_arr_size(tt_json_get(service, "spec.ports")) > 0, is_ready = false;
    size_t i, n;
    if (!finder_list(lookup, service, &list, &slices)) {
        cause->state = "exists; whether it has ready endpoints is unknown";
        return;
    }
    yyjson_arr_foreach(slices, i, n, slice)
    {
        is_ready = is_ready || has_ready_endpoint(slice);
        if (has_ready_endpoint(slice) &&
            (!has_ports || yyjson_arr_size(yyjson_obj_get(slice, "ports")) > 0)) {
            return;
        }
    }
    tt_buf_c(&cause->text, "has no ready endpoints");
    if (is_ready) {
        tt_buf_c(&cause->text, ": its pods declare no port with the name in targetPort");
    } else if (yyjson_obj_size(selector) == 0) {
        tt_buf_c(&cause->text, ": it has no selector, so an EndpointSlice must list them");
    } else {
        find_in_selected(service, selector, lookup, cause);
    }
}

static bool has_address(yyjson_val *object)
{
    return yyjson_arr_size(tt_json_get(object, "status.loadBalancer.ingress")) > 0;
}

static void find_in_service(yyjson_val *service, const struct cause_lookup *lookup,
                            struct tt_cause *cause)
{
    struct tt_str type = tt_json_get_str(service, "spec.type");
    /* Nodes route the Service of the API to their servers, whether or not it lists endpoints. */
    bool is_api = tt_str_eq_c(tt_json_get_str(service, "metadata.namespace"), "default") &&
                  tt_str_eq_c(tt_json_get_str(service, "metadata.name"), "kubernetes");
    if (!tt_str_eq_c(type, "ExternalName") && !is_api) {
        find_in_endpoints_of(service, lookup, cause);
    }
    if (tt_str_eq_c(type, "LoadBalancer") && !has_address(service)) {
        tt_buf_c(&cause->text, cause->text.len > 0 ? "; it also " : "");
        struct tt_str why =
            tt_json_get_str(tt_condition_find(service, TT_BALANCER_CONDITION), "message");
        if (tt_json_get(service, "spec.loadBalancerClass") != NULL) {
            why = TT_STR("the controller of its loadBalancerClass has not assigned one");
        }
        tt_buf_printf(&cause->text, "has no external address%s%.*s", why.len > 0 ? ": " : " yet",
                      TT_STR_ARG(why));
    }
}

static void find_in_slice(yyjson_val *slice, const struct cause_lookup *lookup,
                          struct tt_cause *cause)
{
    yyjson_val *labels = tt_json_get(slice, "metadata.labels");
    struct tt_str service = tt_json_str_of(yyjson_obj_get(labels, "kubernetes.io/service-name"));
    if (!has_ready_endpoint(slice)) {
        tt_buf_c(&cause->text, "has no ready endpoints");
        (void)finder_blocked_by(lookup, finder_sibling(slice, "v1", "Service", service), cause);
    }
}

static void find_in_endpoints(yyjson_val *endpoints, const struct cause_lookup *lookup,
                              struct tt_cause *cause)
{
    struct tt_str name = tt_json_get_str(endpoints, "metadata.name");
    yyjson_val *subset;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(endpoints, "subsets"), i, n, subset)
    {
        if (yyjson_arr_size(yyjson_obj_get(subset, "addresses")) > 0) {
            return;
        }
    }
    tt_buf_c(&cause->text, "has no ready addresses");
    (void)finder_blocked_by(lookup, finder_sibling(endpoints, "v1", "Service", name), cause);
}

/* Reports whether the Service of a backend is missing or has no endpoints, and points to it. */
static bool is_backend_blocked(yyjson_val *ingress, yyjson_val *backend,
                               const struct cause_lookup *lookup, struct tt_cause *cause)
{
    struct tt_str name = tt_json_get_str(backend, "service.name");
    return finder_blocked_by(lookup, finder_sibling(ingress, "v1", "Service", name), cause);
}

static void find_in_ingress(yyjson_val *ingress, const struct cause_lookup *lookup,
                            struct tt_cause *cause)
{
    yyjson_val *rule, *path;
    size_t i, n, j, m;
    if (!has_address(ingress)) {
        struct tt_str class = tt_json_get_str(ingress, "spec.ingressClassName");
        tt_buf_c(&cause->text,
                 "has no address: no ingress controller serves it; see its Events and "
                 "the annotation ingress.tutti.dev/state of the Nodes");
        (void)finder_blocked_by(
            lookup, finder_global("networking.k8s.io/v1", "IngressClass", class), cause);
        return;
    }
    bool is_blocked =
        is_backend_blocked(ingress, tt_json_get(ingress, "spec.defaultBackend"), lookup, cause);
    yyjson_arr_foreach(tt_json_get(ingress, "spec.rules"), i, n, rule)
    {
        yyjson_arr_foreach(tt_json_get(rule, "http.paths"), j, m, path)
        {
            is_blocked = is_blocked || is_backend_blocked(ingress, yyjson_obj_get(path, "backend"),
                                                          lookup, cause);
        }
    }
    tt_buf_c(&cause->text, is_blocked ? "has a backend that is not ready" : "");
    yyjson_arr_foreach(tt_json_get(ingress, "spec.tls"), i, n, rule)
    {
        struct tt_str secret = tt_json_get_str(rule, "secretName");
        if (cause->text.len == 0 &&
            finder_is_missing(lookup, finder_sibling(ingress, "v1", "Secret", secret), cause)) {
            tt_buf_c(&cause->text, "has no TLS certificate");
        }
    }
}

static void find_in_ingress_class(yyjson_val *class, const struct cause_lookup *lookup,
                                  struct tt_cause *cause)
{
    (void)lookup;
    if (!tt_str_eq_c(tt_json_get_str(class, "spec.controller"), TT_INGRESS_CONTROLLER)) {
        cause->state = "exists, but has an effect only if its controller is installed";
    }
}

/* ---- storage ---- */

static void find_in_claim(yyjson_val *claim, const struct cause_lookup *lookup,
                          struct tt_cause *cause)
{
    struct tt_str phase = tt_json_get_str(claim, "status.phase");
    struct tt_str class = tt_json_get_str(claim, "spec.storageClassName");
    const struct tt_object_id volume =
        finder_global("v1", "PersistentVolume", tt_json_get_str(claim, "spec.volumeName"));
    if (tt_str_eq_c(phase, "Lost")) {
        tt_buf_c(&cause->text, "has lost its volume");
    } else if (finder_blocked_by(lookup, volume, cause)) {
        tt_buf_c(&cause->text, "cannot use its volume");
    } else if (tt_str_eq_c(phase, "Bound")) {
        return;
    } else if (finder_blocked_by(lookup, finder_global("storage.k8s.io/v1", "StorageClass", class),
                                 cause)) {
        tt_buf_c(&cause->text, "is not bound: no volume matches, and none can be provisioned");
    } else {
        tt_buf_c(&cause->text, "is not bound: it is waiting for a pod that uses it to be "
                               "scheduled, or for a matching volume");
    }
}

static void find_in_volume(yyjson_val *volume, const struct cause_lookup *lookup,
                           struct tt_cause *cause)
{
    struct tt_str phase = tt_json_get_str(volume, "status.phase");
    (void)lookup;
    if (tt_json_get(volume, "spec.local") == NULL && tt_json_get(volume, "spec.hostPath") == NULL) {
        tt_buf_c(&cause->text, "cannot be mounted: only local and hostPath volumes are supported");
    } else if (tt_str_eq_c(phase, "Released")) {
        tt_buf_c(&cause->text, "is released: its claim was deleted, and no other claim can bind it "
                               "until spec.claimRef is removed");
    } else if (tt_str_eq_c(phase, "Failed")) {
        tt_buf_c(&cause->text, "has failed");
        finder_write_reason(&cause->text, ": ", yyjson_obj_get(volume, "status"));
    }
}

static void find_in_storage_class(yyjson_val *class, const struct cause_lookup *lookup,
                                  struct tt_cause *cause)
{
    struct tt_str provisioner = tt_json_get_str(class, "provisioner");
    (void)lookup;
    if (tt_str_eq_c(provisioner, "kubernetes.io/no-provisioner")) {
        cause->state = "exists; its volumes must be created manually";
    } else if (!tt_str_eq_c(provisioner, TT_VOLUME_PROVISIONER)) {
        tt_buf_printf(
            &cause->text,
            "needs the external provisioner %.*s; tutti includes only " TT_VOLUME_PROVISIONER,
            TT_STR_ARG(provisioner));
    }
}

/* ---- nodes, disruptions and quotas ---- */

static void find_in_node(yyjson_val *node, const struct cause_lookup *lookup,
                         struct tt_cause *cause)
{
    yyjson_val *condition;
    size_t i, n;
    (void)lookup;
    if (tt_condition_find(node, "Ready") == NULL) {
        tt_buf_c(&cause->text, "its agent has never reported a status");
    }
    tt_cause_readiness(node, &cause->text);
    yyjson_arr_foreach(tt_json_get(node, "status.conditions"), i, n, condition)
    {
        struct tt_str type = tt_json_get_str(condition, "type");
        if (tt_str_eq_c(tt_json_get_str(condition, "status"), "True") &&
            (tt_str_ends(type, TT_STR("Pressure")) || tt_str_eq_c(type, "NetworkUnavailable"))) {
            tt_buf_printf(&cause->text, "%sreports %.*s", cause->text.len > 0 ? "; " : "",
                          TT_STR_ARG(type));
            finder_write_reason(&cause->text, ": ", condition);
        }
    }
    if (yyjson_is_true(tt_json_get(node, "spec.unschedulable"))) {
        cause->state = "is ready, but accepts no new pods because it is cordoned";
    }
}

static void find_in_budget(yyjson_val *budget, const struct cause_lookup *lookup,
                           struct tt_cause *cause)
{
    if (tt_json_get(budget, "spec.selector") == NULL) {
        tt_buf_c(&cause->text, "protects no pods: it has no selector");
    } else if (tt_json_get_i64(budget, "status.disruptionsAllowed", 0) == 0) {
        tt_buf_printf(&cause->text, "allows no disruptions (%lld healthy pods, %lld required)",
                      (long long)tt_json_get_i64(budget, "status.currentHealthy", 0),
                      (long long)tt_json_get_i64(budget, "status.desiredHealthy", 0));
        find_in_selected(budget, tt_json_get(budget, "spec.selector"), lookup, cause);
    }
}

static void find_in_autoscaler(yyjson_val *autoscaler, const struct cause_lookup *lookup,
                               struct tt_cause *cause)
{
    yyjson_val *failed = tt_condition_with_status(autoscaler, "AbleToScale", "False");
    (void)lookup;
    failed =
        failed != NULL ? failed : tt_condition_with_status(autoscaler, "ScalingActive", "False");
    if (failed != NULL) {
        tt_buf_printf(&cause->text, "is not scaling: %.*s",
                      TT_STR_ARG(tt_json_get_str(failed, "message")));
    }
}

static void find_in_quota(yyjson_val *quota, const struct cause_lookup *lookup,
                          struct tt_cause *cause)
{
    yyjson_val *key, *limit;
    size_t i, n;
    (void)lookup;
    yyjson_obj_foreach(tt_json_get(quota, "status.hard"), i, n, key, limit)
    {
        struct tt_str usage =
            tt_json_str_of(yyjson_obj_get(tt_json_get(quota, "status.used"), yyjson_get_str(key)));
        struct tt_quantity used, hard;
        if (tt_quantity_parse(usage, &used) && tt_quantity_parse(tt_json_str_of(limit), &hard) &&
            tt_quantity_cmp(&used, &hard) >= 0) {
            tt_buf_printf(&cause->text, "%s%s (%.*s of %.*s used)",
                          cause->text.len > 0 ? ", " : "is exhausted: ", yyjson_get_str(key),
                          TT_STR_ARG(usage), TT_STR_ARG(tt_json_str_of(limit)));
        }
    }
}

/* ---- access control ---- */

static void find_in_role_binding(yyjson_val *binding, const struct cause_lookup *lookup,
                                 struct tt_cause *cause)
{
    bool is_role = tt_str_eq_c(tt_json_get_str(binding, "roleRef.kind"), "Role");
    const struct tt_object_id role =
        finder_sibling(is_role ? binding : NULL, RBAC "/v1", is_role ? "Role" : "ClusterRole",
                       tt_json_get_str(binding, "roleRef.name"));
    yyjson_val *subjects = yyjson_obj_get(binding, "subjects"), *subject;
    size_t i, n;
    if (finder_is_missing(lookup, role, cause)) {
        tt_buf_c(&cause->text, "grants no permissions");
    } else if (yyjson_arr_size(subjects) == 0) {
        tt_buf_c(&cause->text, "grants no permissions: it has no subjects");
    }
    yyjson_arr_foreach(subjects, i, n, subject)
    {
        struct tt_str ns = tt_json_get_str(subject, "namespace");
        struct tt_object_id account =
            finder_sibling(binding, "v1", "ServiceAccount", tt_json_get_str(subject, "name"));
        account.ns = ns.len > 0 ? ns : account.ns;
        if (cause->text.len == 0 && tt_str_eq(tt_json_get_str(subject, "kind"), account.kind) &&
            finder_is_missing(lookup, account, cause)) {
            tt_buf_c(&cause->text, "has a subject that does not exist");
        }
    }
}

static void find_in_secret(yyjson_val *secret, const struct cause_lookup *lookup,
                           struct tt_cause *cause)
{
    (void)lookup;
    if (tt_str_eq_c(tt_json_get_str(secret, "type"), "kubernetes.io/service-account-token") &&
        tt_json_get(secret, "data.token") == NULL) {
        tt_buf_c(&cause->text, "contains no token yet; create the ServiceAccount that it names");
    }
}

static void find_in_signing_request(yyjson_val *request, const struct cause_lookup *lookup,
                                    struct tt_cause *cause)
{
    yyjson_val *denied = tt_condition_with_status(request, "Denied", "True");
    yyjson_val *failed = tt_condition_with_status(request, "Failed", "True");
    (void)lookup;
    if (denied != NULL || failed != NULL) {
        tt_buf_c(&cause->text, denied != NULL ? "was denied" : "has failed");
        finder_write_reason(&cause->text, ": ", denied != NULL ? denied : failed);
    } else if (tt_json_get_str(request, "status.certificate").len == 0) {
        tt_buf_printf(&cause->text, "is waiting for %sthe signer %.*s",
                      tt_condition_is_true(request, "Approved") ? "" : "approval and for ",
                      TT_STR_ARG(tt_json_get_str(request, "spec.signerName")));
    }
}

/* ---- API extensions ---- */

/* Appends why the webhook `name` cannot be called through the Service of `config`, if it cannot. */
static void find_in_client_config(struct tt_str name, yyjson_val *config,
                                  const struct cause_lookup *lookup, struct tt_cause *cause)
{
    const struct tt_object_id id = {TT_STR("v1"), TT_STR("Service"),
                                    tt_json_get_str(config, "service.namespace"),
                                    tt_json_get_str(config, "service.name")};
    int64_t number = tt_json_get_i64(config, "service.port", 443);
    yyjson_val *service = NULL, *port;
    size_t i, n;
    if (id.name.len == 0 || !lookup->get(lookup->ctx, &id, &service)) {
        cause->state = "exists; whether its webhooks are reachable is unknown";
        return;
    }
    bool has_port = service == NULL || tt_json_get_str(service, "spec.externalName").len > 0;
    yyjson_arr_foreach(tt_json_get(service, "spec.ports"), i, n, port)
    {
        has_port = has_port || tt_json_get_i64(port, "port", 0) == number;
    }
    if (!has_port || finder_blocked_by(lookup, id, cause)) {
        tt_buf_printf(&cause->text, "the webhook %.*s cannot be called", TT_STR_ARG(name));
    }
    if (!has_port) {
        tt_buf_printf(&cause->text, ": Service %.*s/%.*s has no port %lld", TT_STR_ARG(id.ns),
                      TT_STR_ARG(id.name), (long long)number);
    }
}

static void find_in_api_service(yyjson_val *service, const struct cause_lookup *lookup,
                                struct tt_cause *cause)
{
    (void)lookup;
    if (!tt_condition_is_true(service, "Available")) {
        tt_buf_c(&cause->text, "is not available");
        finder_write_reason(&cause->text, ": ", tt_condition_find(service, "Available"));
    }
}

static void find_in_definition(yyjson_val *definition, const struct cause_lookup *lookup,
                               struct tt_cause *cause)
{
    yyjson_val *config = tt_json_get(definition, "spec.conversion.webhook.clientConfig");
    if (!tt_condition_is_true(definition, "Established")) {
        tt_buf_c(&cause->text, "is not established");
        finder_write_reason(&cause->text, ": ",
                            tt_condition_with_status(definition, "NamesAccepted", "False"));
    } else if (config != NULL) {
        find_in_client_config(TT_STR("for conversion"), config, lookup, cause);
    }
}

static void find_in_webhooks(yyjson_val *configuration, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    yyjson_val *webhook;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(configuration, "webhooks"), i, n, webhook)
    {
        if (cause->text.len == 0) {
            find_in_client_config(tt_json_get_str(webhook, "name"),
                                  yyjson_obj_get(webhook, "clientConfig"), lookup, cause);
        }
    }
}

static void find_in_policy(yyjson_val *policy, const struct cause_lookup *lookup,
                           struct tt_cause *cause)
{
    bool is_mutating = tt_json_get(policy, "spec.mutations") != NULL;
    const struct finder_list list = {ADMISSION "/v1",
                                     is_mutating ? "mutatingadmissionpolicybindings"
                                                 : "validatingadmissionpolicybindings",
                                     NULL, TT_STR("")};
    yyjson_val *bindings = NULL, *binding;
    size_t i, n;
    bool is_bound = !finder_list(lookup, policy, &list, &bindings);
    yyjson_arr_foreach(bindings, i, n, binding)
    {
        const struct tt_object_id id = finder_global(
            ADMISSION "/v1",
            is_mutating ? "MutatingAdmissionPolicyBinding" : "ValidatingAdmissionPolicyBinding",
            tt_json_get_str(binding, "metadata.name"));
        if (!tt_str_eq(tt_json_get_str(binding, "spec.policyName"),
                       tt_json_get_str(policy, "metadata.name"))) {
            continue;
        }
        is_bound = true;
        if (finder_blocked_by(lookup, id, cause)) {
            tt_buf_c(&cause->text, "has a binding that cannot be evaluated");
            return;
        }
    }
    tt_buf_c(&cause->text, is_bound ? "" : "is not enforced: no binding refers to it");
}

static void find_in_policy_binding(yyjson_val *binding, const struct cause_lookup *lookup,
                                   struct tt_cause *cause)
{
    bool is_mutating = tt_json_get(binding, "spec.validationActions") == NULL;
    const struct tt_object_id policy = finder_global(
        ADMISSION "/v1", is_mutating ? "MutatingAdmissionPolicy" : "ValidatingAdmissionPolicy",
        tt_json_get_str(binding, "spec.policyName"));
    yyjson_val *reference = tt_json_get(binding, "spec.paramRef"), *found = NULL;
    if (finder_is_missing(lookup, policy, cause)) {
        tt_buf_c(&cause->text, "enforces nothing");
        return;
    }
    if (reference == NULL || !lookup->get(lookup->ctx, &policy, &found)) {
        return;
    }
    const struct tt_object_id parameters = {tt_json_get_str(found, "spec.paramKind.apiVersion"),
                                            tt_json_get_str(found, "spec.paramKind.kind"),
                                            tt_json_get_str(reference, "namespace"),
                                            tt_json_get_str(reference, "name")};
    if (parameters.kind.len > 0 && parameters.ns.len == 0) {
        cause->state = "exists; its parameters are looked up for each request";
    } else if (parameters.kind.len > 0 && finder_is_missing(lookup, parameters, cause)) {
        tt_buf_printf(&cause->text, "has no parameters (parameterNotFoundAction: %.*s)",
                      TT_STR_ARG(tt_json_get_str(reference, "parameterNotFoundAction")));
    }
}

const struct finder finders_cluster[] = {
    {"", "Service", find_in_service, NULL},
    {"", "Endpoints", find_in_endpoints, NULL},
    {"discovery.k8s.io", "EndpointSlice", find_in_slice, NULL},
    {"networking.k8s.io", "Ingress", find_in_ingress, NULL},
    {"networking.k8s.io", "IngressClass", find_in_ingress_class, NULL},
    {"", "PersistentVolumeClaim", find_in_claim, NULL},
    {"", "PersistentVolume", find_in_volume, NULL},
    {"storage.k8s.io", "StorageClass", find_in_storage_class, NULL},
    {"storage.k8s.io", "CSIDriver", NULL, NO_CSI},
    {"storage.k8s.io", "CSINode", NULL, NO_CSI},
    {"storage.k8s.io", "CSIStorageCapacity", NULL, NO_CSI},
    {"storage.k8s.io", "VolumeAttachment", NULL, NO_CSI},
    {"", "Node", find_in_node, NULL},
    {"", "ResourceQuota", find_in_quota, NULL},
    {"policy", "PodDisruptionBudget", find_in_budget, NULL},
    {"autoscaling", "HorizontalPodAutoscaler", find_in_autoscaler, NULL},
    {RBAC, "RoleBinding", find_in_role_binding, NULL},
    {RBAC, "ClusterRoleBinding", find_in_role_binding, NULL},
    {"", "Secret", find_in_secret, NULL},
    {"certificates.k8s.io", "CertificateSigningRequest", find_in_signing_request, NULL},
    {"apiextensions.k8s.io", "CustomResourceDefinition", find_in_definition, NULL},
    {"apiregistration.k8s.io", "APIService", find_in_api_service, NULL},
    {ADMISSION, "MutatingWebhookConfiguration", find_in_webhooks, NULL},
    {ADMISSION, "ValidatingWebhookConfiguration", find_in_webhooks, NULL},
    {ADMISSION, "MutatingAdmissionPolicy", find_in_policy, NULL},
    {ADMISSION, "MutatingAdmissionPolicyBinding", find_in_policy_binding, NULL},
    {ADMISSION, "ValidatingAdmissionPolicy", find_in_policy, NULL},
    {ADMISSION, "ValidatingAdmissionPolicyBinding", find_in_policy_binding, NULL},
    {"flowcontrol.apiserver.k8s.io", "FlowSchema", NULL, NO_FLOW_CONTROL},
    {"flowcontrol.apiserver.k8s.io", "PriorityLevelConfiguration", NULL, NO_FLOW_CONTROL},
    {.kind = NULL},
};
