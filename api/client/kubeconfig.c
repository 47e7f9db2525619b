/* Selects the context, its cluster and its user by name, and applies the options. Certificates come
 * from inline base64 or a file, and are kept as PEM text. In a pod, the ServiceAccount is described
 * by a generated kubeconfig that has the lowest precedence. Failure: dangling names, invalid server
 * URLs, unreadable files and invalid base64. */
#include "api/client/kubeconfig.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#include "api/client/credentials.h"
#include "api/client/kubeconfig_files.h"
#include "base/file.h"
#include "base/json.h"
#include "lib/tls/pki.h"

#define ACCOUNT_DIR "/var/run/secrets/kubernetes.io/serviceaccount"
enum { PEM_MAX = 1 << 20, NAMESPACE_MAX = 256 };

/* Splits "host", "host:port", "[v6]" or "[v6]:port", removing the brackets. */
static bool split_authority(struct tt_str text, struct tt_str *ret_host, struct tt_str *ret_port)
{
    size_t close = 0; /* offset after the bracket of [v6] */
    if (text.len > 0 && text.ptr[0] == '[') {
        ptrdiff_t bracket = tt_str_find(text, ']');
        if (bracket < 0) {
            return false;
        }
        close = (size_t)bracket + 1;
    }
    ptrdiff_t colon = tt_str_find(tt_str_skip(text, close), ':');
    struct tt_str host = colon < 0 ? text : tt_str_head(text, close + (size_t)colon);
    *ret_port = colon < 0 ? TT_STR("443") : tt_str_skip(text, close + (size_t)colon + 1);
    if (close > 0 && host.len != close) {
        return false;
    }
    *ret_host = close > 0 ? tt_str(host.ptr + 1, close - 2) : host;
    return true;
}

int tt_endpoint_parse(struct tt_str url, struct tt_endpoint *ret_endpoint, struct tt_err *err)
{
    if (!tt_str_starts(url, TT_STR("https://"))) {
        return TT_FAIL(err, TT_EBADREQUEST, "server %.*s: must begin with https://",
                       TT_STR_ARG(url));
    }
    struct tt_str rest = tt_str_skip(url, strlen("https://"));
    ptrdiff_t slash = tt_str_find(rest, '/');
    if (slash >= 0 && (size_t)slash != rest.len - 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "server %.*s: paths are not supported",
                       TT_STR_ARG(url));
    }
    rest = slash >= 0 ? tt_str_head(rest, (size_t)slash) : rest;
    struct tt_str host;
    struct tt_str port;
    uint64_t number;
    struct tt_endpoint endpoint = {.port = 0};
    bool ok = split_authority(rest, &host, &port) && host.len > 0 &&
              host.len < sizeof endpoint.host && !memchr(host.ptr, '\0', host.len);
    if (!ok || !tt_str_to_u64(port, &number) || number == 0 || number > UINT16_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "server %.*s: bad host or port", TT_STR_ARG(url));
    }
    memcpy(endpoint.host, host.ptr, host.len);
    endpoint.port = (uint16_t)number;
    *ret_endpoint = endpoint;
    return 0;
}

/* Removes the path from the URL and returns it without a trailing slash, or "" if there is none. */
static struct tt_str cut_path(struct tt_str *url)
{
    size_t scheme = tt_str_starts(*url, TT_STR("https://")) ? strlen("https://") : 0;
    ptrdiff_t slash = tt_str_find(tt_str_skip(*url, scheme), '/');
    struct tt_str path = TT_STR("");
    if (slash >= 0) {
        path = tt_str_skip(*url, scheme + (size_t)slash);
        *url = tt_str_head(*url, scheme + (size_t)slash);
    }
    return tt_str_ends(path, TT_STR("/")) ? tt_str_head(path, path.len - 1) : path;
}

static int add_endpoint(struct tt_kubeconfig *config, struct tt_str url, struct tt_err *err)
{
    struct tt_endpoint endpoint;
    struct tt_str path = cut_path(&url);
    bool is_first = config->endpoint_count == 0;
    if (!is_first && !tt_str_eq_c(path, config->path ? config->path : "")) {
        return TT_FAIL(err, TT_EBADREQUEST, "server %.*s: all servers must have the same path",
                       TT_STR_ARG(url));
    }
    int r = tt_endpoint_parse(url, &endpoint, err);
    if (r < 0) {
        return r;
    }
    for (uint32_t i = 0; i < config->endpoint_count; i++) {
        if (config->endpoint[i].port == endpoint.port &&
            strcmp(config->endpoint[i].host, endpoint.host) == 0) {
            return 0;
        }
    }
    if (config->endpoint_count == TT_ENDPOINTS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %d servers", TT_ENDPOINTS_MAX);
    }
    config->endpoint[config->endpoint_count++] = endpoint;
    if (is_first && path.len > 0) {
        config->path = tt_str_xdup(path);
    }
    return 0;
}

static int read_endpoints(struct tt_kubeconfig *config, yyjson_mut_val *cluster,
                          const char *override, struct tt_err *err)
{
    struct tt_str server = override ? tt_str_c(override) : kubeconfig_text(cluster, "server");
    const char *scheme = tt_str_find_str(server, TT_STR("://")) < 0 ? "https://" : "";
    TT_AUTO_FREE char *url = tt_xasprintf("%s%.*s", scheme, TT_STR_ARG(server));
    yyjson_mut_val *servers = kubeconfig_get(kubeconfig_extension(cluster, "tutti"), "servers");
    yyjson_mut_val *item;
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(servers);
    int r = add_endpoint(config, tt_str_c(url), err);
    while (r == TT_OK && !override && (item = yyjson_mut_arr_iter_next(&items))) {
        r = add_endpoint(config, kubeconfig_scalar(item), err);
    }
    return r;
}

static void wipe(char *text)
{
    if (text) {
        OPENSSL_cleanse(text, strlen(text));
        tt_free(text);
    }
}

static int read_inline(struct tt_str base64, const char *key, char **ret_pem, struct tt_err *err)
{
    struct tt_buf joined;
    struct tt_str line;
    char *pem = tt_xcalloc(1, base64.len + 1);
    tt_buf_init(&joined, PEM_MAX);
    while (tt_str_cut(&base64, '\n', &line)) {
        tt_buf_str(&joined, tt_str_trim(line));
    }
    ptrdiff_t size =
        tt_buf_ok(&joined) ? tt_base64_decode(tt_buf_view(&joined), pem, joined.len) : -1;
    tt_pki_buf_wipe(&joined);
    if (size <= 0 || memchr(pem, '\0', (size_t)size)) {
        wipe(pem);
        return TT_FAIL(err, TT_EBADREQUEST, "%s-data is not base64-encoded PEM", key);
    }
    pem[size] = '\0';
    *ret_pem = pem;
    return 0;
}

/* Reads the file `override`, or `<key>-data` (base64), or the file `<key>`. Leaves *ret_pem NULL if
 * none is set. */
static int read_material(const struct kubeconfig_entry *entry, const char *key,
                         const char *override, char **ret_pem, struct tt_err *err)
{
    TT_AUTO_FREE char *data_key = tt_xasprintf("%s-data", key);
    struct tt_str data = kubeconfig_text(entry->node, data_key);
    struct tt_str path = override ? tt_str_c(override) : kubeconfig_text(entry->node, key);
    if (data.len > 0 && !override) {
        return read_inline(data, key, ret_pem, err);
    }
    if (path.len == 0) {
        return TT_OK;
    }
    TT_AUTO_FREE char *full = kubeconfig_path(override ? NULL : entry->dir, path);
    struct tt_buf pem;
    int r = tt_file_read(full, PEM_MAX, &pem, err);
    if (r == TT_OK) {
        *ret_pem = tt_xstrndup(pem.ptr ? pem.ptr : "", pem.len);
    }
    tt_pki_buf_wipe(&pem);
    return r != TT_OK ? TT_WRAP(err, r, "%s", key) : TT_OK;
}

static int read_cluster(struct tt_kubeconfig *config, const struct kubeconfig_entry *cluster,
                        const struct tt_kubeconfig_options *options, struct tt_err *err)
{
    struct tt_str name = options->server_name || options->server
                             ? tt_str_c(options->server_name)
                             : kubeconfig_text(cluster->node, "tls-server-name");
    config->server_name = name.len > 0 ? tt_str_xdup(name) : NULL;
    int r = read_endpoints(config, cluster->node, options->server, err);
    if (r != TT_OK || (options->is_insecure && !options->ca_file)) {
        return r;
    }
    return read_material(cluster, "certificate-authority", options->ca_file, &config->ca_pem, err);
}

static int read_certificate(struct tt_kubeconfig *config, const struct kubeconfig_entry *user,
                            const struct tt_kubeconfig_options *options, struct tt_err *err)
{
    if (options->token && !options->cert_file) {
        return TT_OK; /* a server would prefer the certificate and ignore the token */
    }
    int r = read_material(user, "client-certificate", options->cert_file, &config->cert_pem, err);
    if (r != TT_OK) {
        return r;
    }
    return read_material(user, "client-key", options->key_file, &config->key_pem, err);
}

static struct tt_str override_or(const char *override, struct tt_str value)
{
    return override && override[0] != '\0' ? tt_str_c(override) : value;
}

static int read_chosen(const struct kubeconfig_files *files,
                       const struct tt_kubeconfig_options *options, struct tt_kubeconfig *config,
                       struct tt_err *err)
{
    struct tt_str name = override_or(options->context, kubeconfig_current_context(files));
    yyjson_mut_val *context = kubeconfig_find(files, "context", name).node;
    struct tt_str namespace = kubeconfig_text(context, "namespace");
    config->context = tt_str_xdup(name);
    config->cluster =
        tt_str_xdup(override_or(options->cluster, kubeconfig_text(context, "cluster")));
    config->user = tt_str_xdup(override_or(options->user, kubeconfig_text(context, "user")));
    config->namespace = tt_str_xdup(namespace.len > 0 ? namespace : TT_STR("default"));
    struct kubeconfig_entry cluster = kubeconfig_find(files, "cluster", tt_str_c(config->cluster));
    struct kubeconfig_entry user = kubeconfig_find(files, "user", tt_str_c(config->user));
    if (name.len > 0 && !context) {
        return TT_FAIL(err, TT_ENOTFOUND, "context \"%s\" does not exist", config->context);
    }
    if (!cluster.exists && (options->cluster || (context && !options->server))) {
        return TT_FAIL(err, TT_ENOTFOUND, "cluster \"%s\" does not exist", config->cluster);
    }
    if (!cluster.exists && !options->server) {
        return TT_FAIL(err, TT_ENOTFOUND, "%s",
                       files->count > 0 ? "current-context is not set"
                                        : "no file was found in $KUBECONFIG or at ~/.kube/config");
    }
    if (!user.exists && options->user) {
        return TT_FAIL(err, TT_ENOTFOUND, "user \"%s\" does not exist", config->user);
    }
    int r = read_cluster(config, &cluster, options, err);
    if (r == TT_OK) {
        r = read_certificate(config, &user, options, err);
    }
    return r != TT_OK ? r : kubeconfig_read_credentials(config, &cluster, &user, options, err);
}

/* Builds the result from `files` if `r` is TT_OK, and releases the files in any case. */
static int finish(int r, struct kubeconfig_files *files,
                  const struct tt_kubeconfig_options *options, struct tt_kubeconfig **ret_config,
                  struct tt_err *err)
{
    TT_AUTO(tt_kubeconfig) config = TT_NEW(struct tt_kubeconfig);
    if (r == TT_OK) {
        r = read_chosen(files, options, config, err);
    }
    kubeconfig_files_fini(files);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "kubeconfig");
    }
    TT_ASSERT(config->endpoint_count > 0);
    *ret_config = TT_TAKE(config);
    return TT_OK;
}

int tt_kubeconfig_parse(struct tt_str text, const char *base_dir, const char *context,
                        struct tt_kubeconfig **ret_config, struct tt_err *err)
{
    const struct tt_kubeconfig_options options = {.context = context};
    TT_AUTO_FREE struct kubeconfig_files *files = TT_NEW(struct kubeconfig_files);
    if (text.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the kubeconfig is empty");
    }
    return finish(kubeconfig_files_add(files, text, base_dir, err), files, &options, ret_config,
                  err);
}

/* Adds a context for the pod's ServiceAccount, if the process runs in a pod that has one. */
static int add_in_cluster(struct kubeconfig_files *files, struct tt_err *err)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST");
    const char *port = getenv("KUBERNETES_SERVICE_PORT");
    if (!host || !port || !tt_path_exists(ACCOUNT_DIR "/token")) {
        return TT_OK;
    }
    TT_AUTO_FREE char *url = tt_xasprintf(strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
    TT_AUTO_BUF struct tt_buf namespace;
    TT_AUTO_BUF struct tt_buf text;
    TT_IGNORE(tt_file_read(ACCOUNT_DIR "/namespace", NAMESPACE_MAX, &namespace, NULL));
    tt_buf_init(&text, 4096);
    tt_buf_c(&text,
             "current-context: in-cluster\n"
             "users: [{name: in-cluster, user: {tokenFile: token}}]\n"
             "clusters: [{name: in-cluster, cluster: {certificate-authority: ca.crt, server: ");
    tt_json_quote(&text, tt_str_c(url));
    tt_buf_c(&text, "}}]\ncontexts: [{name: in-cluster, context: {cluster: in-cluster, "
                    "user: in-cluster, namespace: ");
    tt_json_quote(&text,
                  override_or(getenv("POD_NAMESPACE"), tt_str_trim(tt_buf_view(&namespace))));
    tt_buf_c(&text, "}}]\n");
    return kubeconfig_files_add(files, tt_buf_view(&text), ACCOUNT_DIR, err);
}

int tt_kubeconfig_resolve(const struct tt_kubeconfig_options *options,
                          struct tt_kubeconfig **ret_config, struct tt_err *err)
{
    TT_AUTO_FREE struct kubeconfig_files *files = TT_NEW(struct kubeconfig_files);
    int r = kubeconfig_files_load(files, options->path, err);
    /* The pod's token is never sent to a server that the user has chosen. */
    if (r == TT_OK && !options->server && !options->context && !options->cluster &&
        kubeconfig_current_context(files).len == 0) {
        r = add_in_cluster(files, err);
    }
    return finish(r, files, options, ret_config, err);
}

int tt_kubeconfig_load(const char *path, const char *context, struct tt_kubeconfig **ret_config,
                       struct tt_err *err)
{
    const struct tt_kubeconfig_options options = {.path = path, .context = context};
    return tt_kubeconfig_resolve(&options, ret_config, err);
}

void tt_kubeconfig_free(struct tt_kubeconfig *config)
{
    if (!config) {
        return;
    }
    tt_free(config->context);
    tt_free(config->cluster);
    tt_free(config->user);
    tt_free(config->namespace);
    tt_free(config->path);
    tt_free(config->server_name);
    tt_free(config->ca_pem);
    tt_free(config->cert_pem);
    wipe(config->key_pem);
    tt_credentials_unref(config->credentials);
    tt_free(config);
}
