/* tuttictl site join: makes a tutti or Kubernetes cluster a site of a hub.
 *
 * The command inspects the site, creates the agent's identity and permissions there, exchanges the
 * token for the hub certificate, and installs the agent: in the cluster, on this machine, or as a
 * manifest. The steps that the site may reject come first, because the token can be used once. */
#include <unistd.h>

#include "api/client/credentials.h"
#include "base/file.h"
#include "ctl/site/site_join.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"

#define LABEL_CHARS "abcdefghijklmnopqrstuvwxyz0123456789-"
#define TEXT_CHARS  LABEL_CHARS "ABCDEFGHIJKLMNOPQRSTUVWXYZ._:"
enum { MANIFEST_SIZE_MAX = 4 << 20, ARENA_CHUNK = 16 << 10, ARENA_MAX = 4 << 20 };

/* ---- options ---- */

static int check_text(const char *option, const char *value, const char *allowed,
                      struct tt_err *err)
{
    size_t size = value != NULL ? strspn(value, allowed) : 0;
    if (value != NULL && (size == 0 || value[size] != '\0')) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s: \"%s\" is empty or has an invalid character",
                       option, value);
    }
    return TT_OK;
}

static int check_namespaces(const char *list, struct tt_err *err)
{
    struct tt_str rest = tt_str_c(list), name;
    while (rest.len > 0 && tt_str_cut(&rest, ',', &name)) {
        if (name.len == 0 || tt_str_eq_c(name, SITE_AGENT)) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "--namespaces must not contain an empty name, or " SITE_AGENT
                           ", which holds the agent's credentials");
        }
    }
    return check_text("--namespaces", list, LABEL_CHARS ",", err);
}

static int check_combination(const struct site_join *join, struct tt_err *err)
{
    bool has_namespaces = join->namespaces != NULL || join->all_namespaces;
    const char *problem = NULL;
    if (join->hub.server == NULL || join->hub.name == NULL) {
        problem = "--hub and --name are required";
    } else if (join->manifest != NULL && (join->image == NULL || !has_namespaces)) {
        problem = "--manifest requires --image, and --namespaces or --all-namespaces";
    } else if (join->image != NULL && (join->out != NULL || join->certificate_only)) {
        problem = "--image cannot be combined with --out or --certificate-only";
    } else if (join->certificate_only && (has_namespaces || join->out == NULL)) {
        problem = "--certificate-only requires --out, and grants access to no namespace";
    }
    return problem != NULL ? TT_FAIL(err, TT_EBADREQUEST, "%s", problem) : TT_OK;
}

static int prepare_join(const struct ctl_args *args, struct tt_err *err)
{
    const struct site_join *join = args->state;
    const struct {
        const char *option, *value, *allowed;
    } texts[] = {{"--name", join->hub.name, LABEL_CHARS},
                 {"--hub", join->hub.server, TEXT_CHARS "/,[]"},
                 {"--role", join->role, TEXT_CHARS},
                 {"--image", join->image, TEXT_CHARS "/@"}};
    int r = check_combination(join, err);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0] && r == TT_OK; i++) {
        r = check_text(texts[i].option, texts[i].value, texts[i].allowed, err);
    }
    if (r == TT_OK) {
        r = check_namespaces(join->namespaces, err);
    }
    return r == TT_OK && join->image == NULL && join->out == NULL ? site_host_check_service(err)
                                                                  : r;
}

/* ---- preflight checks ---- */

static int read_cluster_id(struct site_join *join, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    int r = ctl_get(join->session, TT_STR("/api/v1/namespaces/kube-system"), &response, err);
    if (r != TT_OK && response.status != 403 && response.status != 404) {
        return TT_WRAP(err, r, "identify the cluster");
    }
    join->cluster_id =
        tt_str_xdup(tt_json_get_str(yyjson_doc_get_root(response.doc), "metadata.uid"));
    join->hub.cluster_id = join->cluster_id;
    return TT_OK;
}

/* Rejects the hub itself, a cluster that has joined under another name, and a cluster other than
 * that of the installed agent. */
static int check_cluster(struct site_join *join, struct tt_err *err)
{
    const struct tt_kubeconfig *config = ctl_session_kubeconfig(join->session);
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    char fingerprint[TT_PKI_FINGERPRINT_SIZE];
    if (config->ca_pem != NULL &&
        tt_pki_fingerprint(tt_str_c(config->ca_pem), fingerprint, NULL) == TT_OK &&
        strcmp(fingerprint, join->hub.token.ca_sha256) == 0) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "the context \"%s\" is for the hub: select the site with --kubeconfig or --context",
            config->context);
    }
    int r = ctl_get(join->session, TT_STR("/api/v1/namespaces/" SITE_AGENT), &response, err);
    if (r != TT_OK && response.status != 404) {
        return TT_WRAP(err, r, "inspect the site");
    }
    struct tt_str name = tt_json_str_of(
        yyjson_obj_get(tt_json_get(yyjson_doc_get_root(response.doc), "metadata.annotations"),
                       SITE_NAME_ANNOTATION));
    if (name.len > 0 && !tt_str_eq_c(name, join->hub.name)) {
        return TT_FAIL(err, TT_EEXISTS,
                       "the cluster of the context \"%s\" has already joined as \"%.*s\": select "
                       "another context, or stop its agent and delete the namespace " SITE_AGENT,
                       config->context, TT_STR_ARG(name));
    }
    if (name.len == 0 && join->namespaces == NULL && !join->all_namespaces) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "specify where the hub may place objects: --namespaces NAME,… or --all-namespaces");
    }
    join->hub.is_first_join = name.len == 0;
    r = read_cluster_id(join, err);
    return r == TT_OK && join->image == NULL ? site_host_check_cluster(join, err) : r;
}

static int check_role(struct site_join *join, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    TT_AUTO_FREE char *path =
        tt_xasprintf("/apis/rbac.authorization.k8s.io/v1/clusterroles/%s", join->role);
    int r = ctl_get(join->session, tt_str_c(path), &response, err);
    return r != TT_OK ? TT_WRAP(err, r, "--role") : r;
}

/* Reports whether the kubeconfig addresses the servers of a tutti cluster directly. */
static bool is_tutti(struct site_join *join)
{
    const struct tt_kubeconfig *config = ctl_session_kubeconfig(join->session);
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    return config->path == NULL && config->server_name == NULL && config->ca_pem != NULL &&
           config->credentials->tls.proxy_url == NULL &&
           ctl_get(join->session, TT_STR("/apis/site.tutti.dev/v1"), &response, NULL) == TT_OK;
}

/* ---- installation ---- */

static int install_in_cluster(struct site_join *join, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct tt_api_result result = {.status = 0};
    yyjson_doc *doc = NULL;
    int r = ctl_join_exchange(&join->hub, &result, err);
    if (r == TT_OK) {
        r = tt_json_read(arena, tt_buf_view(&result.body), &doc, err);
    }
    tt_buf_fini(&result.body);
    if (r != TT_OK) {
        return r;
    }
    r = site_apply_agent(join, yyjson_doc_get_root(doc), err);
    return r != TT_OK
               ? TT_WRAP(err, r,
                         "the token was consumed; create a new one with \"tuttictl site invite\"")
               : r;
}

static int write_manifest(struct site_join *join, struct tt_err *err)
{
    if (tt_path_exists(join->manifest)) {
        return TT_FAIL(err, TT_EEXISTS, "--manifest: %s exists", join->manifest);
    }
    tt_buf_init(&join->objects, MANIFEST_SIZE_MAX);
    /* An unwritable file must not consume the token. */
    int r = tt_file_write_atomic(join->manifest, TT_STR(""), 0600, err);
    if (r != TT_OK) {
        return r;
    }
    r = site_apply_name(join, err);
    if (r == TT_OK) {
        r = site_apply_permissions(join, err);
    }
    if (r == TT_OK) {
        r = install_in_cluster(join, err);
    }
    if (r == TT_OK) {
        r = tt_buf_ok(&join->objects)
                ? tt_file_write_atomic(join->manifest, tt_buf_view(&join->objects), 0600, err)
                : TT_TOO_LARGE(err, "the manifest");
    }
    if (r != TT_OK) {
        (void)unlink(join->manifest); /* it is still empty */
        return r;
    }
    ctl_print("wrote %s, which contains a private key\nnext: run \"kubectl apply --server-side -f "
              "%s\" at the site, and delete the file\n",
              join->manifest, join->manifest);
    return TT_OK;
}

static int join_cluster(struct site_join *join, struct tt_err *err)
{
    const struct ctl_common common = {
        .kubeconfig = {.path = join->kubeconfig, .context = join->context}};
    int r = ctl_session_open(&common, &join->session, err);
    if (r == TT_OK) {
        r = check_cluster(join, err);
    }
    if (r == TT_OK) {
        r = check_role(join, err);
    }
    if (r == TT_OK) {
        join->has_user = join->image == NULL && is_tutti(join);
        r = site_apply_permissions(join, err);
    }
    if (r != TT_OK || join->image == NULL) {
        return r != TT_OK ? r : site_host_install(join, err);
    }
    r = install_in_cluster(join, err);
    if (r == TT_OK) {
        r = site_apply_name(join, err);
    }
    if (r == TT_OK) {
        ctl_print("created the Deployment " SITE_AGENT "/" SITE_AGENT
                  "\nnext: run \"tuttictl get sites\" on the hub\n");
    }
    return r;
}

static int run_join(const struct ctl_args *args, struct tt_err *err)
{
    struct site_join *join = args->state;
    int r = ctl_join_read_token(&join->hub, err);
    if (r == TT_OK && join->certificate_only) {
        join->hub.out = join->out;
        r = ctl_join_to_directory(&join->hub, err);
    } else if (r == TT_OK) {
        r = join->manifest != NULL ? write_manifest(join, err) : join_cluster(join, err);
    }
    tt_free(join->cluster_id);
    ctl_session_free(join->session);
    ctl_join_fini(&join->hub);
    tt_pki_buf_wipe(&join->objects);
    return r;
}

static const struct ctl_option join_options[] = {
    CTL_OPTION(struct site_join, hub.server, "hub", 0, "URL,…",
               "URLs of the hub's servers, as https://HOST:PORT (required)"),
    CTL_OPTION_ALIAS("server", 's', "hub"),
    CTL_OPTION(struct site_join, hub.name, "name", 0, "NAME",
               "Name of this site, as given to \"site invite\" (required)"),
    CTL_OPTION(struct site_join, hub.token_file, "token-file", 0, "FILE",
               "File with the output of \"site invite\" (default: - for standard input)"),
    CTL_OPTION(struct site_join, kubeconfig, "kubeconfig", 0, "FILE",
               "Kubeconfig of the site's administrator (default: $KUBECONFIG or ~/.kube/config)"),
    CTL_OPTION(struct site_join, context, "context", 0, "NAME",
               "Context of the site in the kubeconfig (default: the current context)"),
    CTL_OPTION(struct site_join, namespaces, "namespaces", 0, "NAME,…",
               "Namespaces in which the hub may place objects; missing ones are created"),
    CTL_OPTION(struct site_join, all_namespaces, "all-namespaces", 0, NULL,
               "Let the hub create namespaces and place objects in every namespace"),
    CTL_OPTION(struct site_join, role, "role", 0, "NAME",
               "ClusterRole of the agent in those namespaces (default: edit)"),
    CTL_OPTION(struct site_join, image, "image", 0, "IMAGE",
               "Run the agent in the cluster, from this tutti container image"),
    CTL_OPTION(struct site_join, manifest, "manifest", 0, "FILE",
               "With --image, write the objects to a new file instead of creating them"),
    CTL_OPTION(struct site_join, out, "out", 'o', "DIR",
               "Write the agent's credentials and site.conf to a directory, and start nothing"),
    CTL_OPTION(struct site_join, certificate_only, "certificate-only", 0, NULL,
               "Write only the hub certificate to --out, and do not access the site"),
    {.name = NULL},
};

const struct ctl_command ctl_site_join_commands[] = {
    {
        .name = "site join",
        .usage = "--hub URL --name NAME --namespaces NAME,… [OPTIONS]",
        .summary = "Join a tutti or Kubernetes cluster to a hub.",
        .help = "Creates the site agent's identity and permissions at the site, exchanges the\n"
                "token for a certificate from the hub, and starts the agent: in the cluster with\n"
                "--image, and otherwise as the systemd service tuttid-site of this machine. The\n"
                "token identifies the hub's CA. The private key is never sent to the hub.\n\n"
                "Run the command again with a new token to replace the credentials or to add\n"
                "namespaces.\n\n"
                "Examples:\n"
                "  tuttictl site join --hub https://hq.example.com:6443 --name shop-7 \\\n"
                "    --token-file token --namespaces shop\n"
                "  tuttictl site join --hub https://hq.example.com:6443 --name eks-1 \\\n"
                "    --token-file token --namespaces shop --context eks-1 \\\n"
                "    --image registry.example.com/tutti:0.1.0",
        .options = join_options,
        .state = CTL_STATE(struct site_join, .hub = {.token_file = "-", .group = "site"},
                           .role = "edit"),
        .prepare = prepare_join,
        .run = run_join,
    },
    {.name = NULL},
};
