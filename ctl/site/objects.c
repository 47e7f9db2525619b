/* Writes the objects that a site needs for its agent. Each one is sent with server-side apply, so a
 * repeated join updates them. A join only adds permissions; it never removes any. */
#include "base/mem.h"
#include "ctl/site/site_join.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"

#define RBAC_GROUP   "rbac.authorization.k8s.io"
#define POD_SECURITY "pod-security.kubernetes.io/enforce"
#define HUB_SECRET   SITE_AGENT "-hub"
enum { OBJECT_SIZE_MAX = 512 << 10, IMAGE_USER = 65532 /* as in tools/oci.sh */ };

struct kind {
    const char *api_version, *name, *plural;
};
static const struct kind namespaces = {"v1", "Namespace", "namespaces"},
                         accounts = {"v1", "ServiceAccount", "serviceaccounts"},
                         secrets = {"v1", "Secret", "secrets"},
                         deployments = {"apps/v1", "Deployment", "deployments"},
                         roles = {RBAC_GROUP "/v1", "Role", "roles"},
                         bindings = {RBAC_GROUP "/v1", "RoleBinding", "rolebindings"},
                         cluster_roles = {RBAC_GROUP "/v1", "ClusterRole", "clusterroles"},
                         cluster_bindings = {RBAC_GROUP "/v1", "ClusterRoleBinding",
                                             "clusterrolebindings"};

struct object {
    const struct kind *kind;
    const char *namespace; /* NULL: cluster-scoped */
    const char *name;
    const char *rest;    /* YAML that continues `metadata` or adds other fields; may be NULL */
    const char *manager; /* field manager; NULL: the default */
};

static int send_object(struct site_join *join, const struct object *object, struct tt_str yaml,
                       struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    const struct kind *kind = object->kind;
    bool is_namespaced = object->namespace != NULL;
    TT_AUTO_FREE char *path = tt_xasprintf(
        "/%s/%s%s%s/%s/%s?force=true&fieldManager=%s",
        strchr(kind->api_version, '/') != NULL ? "apis" : "api", kind->api_version,
        is_namespaced ? "/namespaces/" : "", is_namespaced ? object->namespace : "", kind->plural,
        object->name, object->manager != NULL ? object->manager : "tuttictl-site-join");
    const struct ctl_request request = {.method = "PATCH",
                                        .path = tt_str_c(path),
                                        .body = yaml,
                                        .content_type = "application/apply-patch+yaml"};
    int r = ctl_send(join->session, &request, &response, err);
    tt_pki_buf_wipe(&response.body);
    return r != TT_OK ? TT_WRAP(err, r, "create the %s %s at the site", kind->name, object->name)
                      : r;
}

static int apply(struct site_join *join, const struct object *object, struct tt_err *err)
{
    struct tt_buf yaml;
    int r = TT_OK;
    tt_buf_init(&yaml, OBJECT_SIZE_MAX);
    tt_buf_printf(&yaml, "apiVersion: %s\nkind: %s\nmetadata:\n  name: \"%s\"\n",
                  object->kind->api_version, object->kind->name, object->name);
    if (object->namespace != NULL) {
        tt_buf_printf(&yaml, "  namespace: \"%s\"\n", object->namespace);
    }
    tt_buf_str(&yaml, tt_str_c(object->rest));
    if (!tt_buf_ok(&yaml)) {
        r = TT_TOO_LARGE(err, "an object of the site agent");
    } else if (join->session != NULL) {
        r = send_object(join, object, tt_buf_view(&yaml), err);
    } else {
        tt_buf_c(&join->objects, "---\n");
        tt_buf_str(&join->objects, tt_buf_view(&yaml));
    }
    tt_pki_buf_wipe(&yaml);
    return r;
}

/* Binds the agent to a role, in `namespace` or, if that is NULL, in the whole cluster. */
static int bind_role(struct site_join *join, const char *namespace, const struct kind *kind,
                     const char *role, struct tt_err *err)
{
    bool has_prefix = tt_str_starts(tt_str_c(role), TT_STR(SITE_AGENT));
    TT_AUTO_FREE char *name = tt_xasprintf("%s%s", has_prefix ? "" : SITE_AGENT "-", role);
    TT_AUTO_FREE char *rest = tt_xasprintf(
        "roleRef: {apiGroup: " RBAC_GROUP ", kind: %s, name: \"%s\"}\n"
        "subjects:\n"
        "- {kind: ServiceAccount, namespace: " SITE_AGENT ", name: " SITE_AGENT "}\n%s",
        kind->name, role,
        join->has_user ? "- {apiGroup: " RBAC_GROUP ", kind: User, name: " SITE_USER "}\n" : "");
    const struct object binding = {.kind = namespace != NULL ? &bindings : &cluster_bindings,
                                   .namespace = namespace,
                                   .name = name,
                                   .rest = rest};
    return apply(join, &binding, err);
}

static int apply_role(struct site_join *join, const struct object *role, struct tt_err *err)
{
    int r = apply(join, role, err);
    return r != TT_OK ? r : bind_role(join, role->namespace, role->kind, role->name, err);
}

/* Creates a namespace for the hub's objects. A tutti site has a default Pod Security level, whereas
 * Kubernetes would allow privileged pods. An existing namespace keeps its level, and a manifest
 * cannot know whether the namespace exists. */
static int apply_namespace(struct site_join *join, const char *name, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    struct object namespace = {.kind = &namespaces, .name = name};
    if (join->session == NULL ||
        ctl_get(join->session, TT_STR("/apis/site.tutti.dev/v1"), &response, NULL) == TT_OK) {
        return apply(join, &namespace, err);
    }
    TT_AUTO_FREE char *path = tt_xasprintf("/api/v1/namespaces/%s", name);
    int r = ctl_get(join->session, tt_str_c(path), &response, err);
    if (r != TT_OK && response.status == 404) {
        namespace.rest = "  labels: {" POD_SECURITY ": baseline}\n";
        return apply(join, &namespace, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read the Namespace %s at the site", name);
    }
    yyjson_val *labels = tt_json_get(yyjson_doc_get_root(response.doc), "metadata.labels");
    if (yyjson_obj_get(labels, POD_SECURITY) == NULL) {
        ctl_print("warning: the namespace %s may allow privileged pods; label it with " POD_SECURITY
                  "=baseline\n",
                  name);
    }
    return TT_OK;
}

static int grant_namespaces(struct site_join *join, struct tt_err *err)
{
    static const struct object creator = {
        .kind = &cluster_roles,
        .name = SITE_AGENT "-namespaces",
        .rest = "rules:\n- {apiGroups: [\"\"], resources: [namespaces], verbs: [get, create]}\n"};
    struct tt_str rest = tt_str_c(join->namespaces), part;
    int r = join->all_namespaces ? apply_role(join, &creator, err) : TT_OK;
    if (r == TT_OK && join->all_namespaces) {
        r = bind_role(join, NULL, &cluster_roles, join->role, err);
    }
    while (r == TT_OK && rest.len > 0 && tt_str_cut(&rest, ',', &part)) {
        TT_AUTO_FREE char *name = tt_str_xdup(part);
        r = apply_namespace(join, name, err);
        if (r == TT_OK) {
            r = bind_role(join, name, &cluster_roles, join->role, err);
        }
    }
    return r;
}

/* Lets the agent read the cluster's ID. An administrator who cannot read it cannot grant that. */
static int grant_cluster_id(struct site_join *join, struct tt_err *err)
{
    static const struct object role = {.kind = &cluster_roles,
                                       .name = SITE_AGENT "-cluster-id",
                                       .rest =
                                           "rules:\n- {apiGroups: [\"\"], resources: [namespaces], "
                                           "resourceNames: [kube-system], verbs: [get]}\n"};
    return join->session == NULL || join->cluster_id[0] != '\0' ? apply_role(join, &role, err)
                                                                : TT_OK;
}

int site_apply_permissions(struct site_join *join, struct tt_err *err)
{
    static const struct object namespace =
        {.kind = &namespaces,
         .name = SITE_AGENT,
         .rest = "  labels: {pod-security.kubernetes.io/enforce: restricted}\n"},
                               account = {.kind = &accounts,
                                          .namespace = SITE_AGENT,
                                          .name = SITE_AGENT},
                               reporter = {.kind = &cluster_roles,
                                           .name = SITE_AGENT "-report",
                                           .rest = "rules:\n- {apiGroups: [\"\"], resources: "
                                                   "[nodes, pods], verbs: [list]}\n"};
    int r = join->session != NULL ? apply(join, &namespace, err) : TT_OK;
    if (r == TT_OK) {
        r = apply(join, &account, err);
    }
    if (r == TT_OK) {
        r = apply_role(join, &reporter, err);
    }
    if (r == TT_OK) {
        r = grant_cluster_id(join, err);
    }
    return r != TT_OK ? r : grant_namespaces(join, err);
}

int site_apply_name(struct site_join *join, struct tt_err *err)
{
    TT_AUTO_FREE char *rest =
        tt_xasprintf("  labels: {pod-security.kubernetes.io/enforce: restricted}\n"
                     "  annotations: {" SITE_NAME_ANNOTATION ": \"%s\"}\n",
                     join->hub.name);
    /* With the default manager, the first step of a later join would remove the annotation. */
    const struct object namespace = {
        .kind = &namespaces, .name = SITE_AGENT, .rest = rest, .manager = "tuttictl-site-name"};
    return apply(join, &namespace, err);
}

int site_apply_token_secret(struct site_join *join, struct tt_err *err)
{
    static const struct object secret = {
        .kind = &secrets,
        .namespace = SITE_AGENT,
        .name = SITE_AGENT "-token",
        .rest = "  annotations: {kubernetes.io/service-account.name: " SITE_AGENT "}\n"
                "type: kubernetes.io/service-account-token\n"};
    return apply(join, &secret, err);
}

void site_write_base64(struct tt_buf *buf, struct tt_str bytes)
{
    char *at = tt_buf_reserve(buf, tt_base64_encoded_size(bytes.len) + 1);
    if (at != NULL) {
        buf->len += tt_base64_encode(bytes.ptr, bytes.len, at);
    }
}

static int apply_hub_secret(struct site_join *join, yyjson_val *response, struct tt_err *err)
{
    struct tt_buf rest;
    tt_buf_init(&rest, OBJECT_SIZE_MAX);
    tt_buf_c(&rest, "type: kubernetes.io/tls\ndata:\n  ca.crt: ");
    site_write_base64(&rest, tt_json_get_str(response, "ca"));
    tt_buf_c(&rest, "\n  tls.crt: ");
    site_write_base64(&rest, tt_json_get_str(response, "certificate"));
    tt_buf_c(&rest, "\n  tls.key: ");
    site_write_base64(&rest, tt_buf_view(&join->hub.key_pem));
    tt_buf_c(&rest, "\n");
    const struct object secret = {
        .kind = &secrets, .namespace = SITE_AGENT, .name = HUB_SECRET, .rest = rest.ptr};
    int r = tt_buf_ok(&rest) ? apply(join, &secret, err) : TT_TOO_LARGE(err, "the hub certificate");
    tt_pki_buf_wipe(&rest);
    return r;
}

/* The fingerprint of the certificate replaces the pod after each join. */
static int apply_deployment(struct site_join *join, const char *fingerprint, struct tt_err *err)
{
    TT_AUTO_FREE char *rest = tt_xasprintf(
        "spec:\n"
        "  replicas: 1\n"
        "  strategy: {type: Recreate}\n"
        "  selector: {matchLabels: {app.kubernetes.io/name: " SITE_AGENT "}}\n"
        "  template:\n"
        "    metadata:\n"
        "      labels: {app.kubernetes.io/name: " SITE_AGENT "}\n"
        "      annotations: {site.tutti.dev/certificate: \"%s\"}\n"
        "    spec:\n"
        "      serviceAccountName: " SITE_AGENT "\n"
        "      nodeSelector: {kubernetes.io/os: linux}\n"
        "      securityContext:\n"
        "        runAsNonRoot: true\n"
        "        runAsUser: %d\n"
        "        seccompProfile: {type: RuntimeDefault}\n"
        "      containers:\n"
        "      - name: agent\n"
        "        image: \"%s\"\n"
        "        args: [site, --in-cluster, \"--name=%s\", \"--hub=%s\",\n"
        "               --hub-secret=" SITE_AGENT "/" HUB_SECRET ", --hub-pki=/run/tutti/hub]\n"
        "        resources: {requests: {cpu: 10m, memory: 64Mi}}\n"
        "        terminationMessagePolicy: FallbackToLogsOnError\n"
        "        securityContext:\n"
        "          allowPrivilegeEscalation: false\n"
        "          readOnlyRootFilesystem: true\n"
        "          capabilities: {drop: [ALL]}\n"
        "        volumeMounts: [{name: run, mountPath: /run/tutti}]\n"
        "      volumes: [{name: run, emptyDir: {medium: Memory}}]\n",
        fingerprint, IMAGE_USER, join->image, join->hub.name, join->hub.server);
    const struct object deployment = {
        .kind = &deployments, .namespace = SITE_AGENT, .name = SITE_AGENT, .rest = rest};
    return apply(join, &deployment, err);
}

int site_apply_agent(struct site_join *join, yyjson_val *response, struct tt_err *err)
{
    static const struct object role = {
        .kind = &roles,
        .namespace = SITE_AGENT,
        .name = HUB_SECRET,
        .rest = "rules:\n- {apiGroups: [\"\"], resources: [secrets], resourceNames: [" HUB_SECRET
                "], verbs: [get, patch]}\n"};
    char fingerprint[TT_PKI_FINGERPRINT_SIZE];
    int r = tt_pki_fingerprint(tt_json_get_str(response, "certificate"), fingerprint, err);
    if (r == TT_OK) {
        r = apply_hub_secret(join, response, err);
    }
    if (r == TT_OK) {
        r = apply_role(join, &role, err);
    }
    return r != TT_OK ? r : apply_deployment(join, fingerprint, err);
}
