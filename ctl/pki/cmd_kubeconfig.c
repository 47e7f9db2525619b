/* tuttictl kubeconfig and version.
 *
 * A kubeconfig lists all servers; kubectl uses the first, and tuttictl any that responds. It either
 * refers to the credential files or embeds them, and its user is named after the certificate. With
 * --site, it reaches that site through the hub with the current credentials. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/client/credentials.h"
#include "base/file.h"
#include "base/json.h"
#include "base/version.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "ctl/pki/kubeconfig_out.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"
#include "lib/yaml/write.h"

enum { FILE_MODE = 0600, CONFIG_SIZE_MAX = 1 << 20 };

struct kubeconfig {
    struct tt_option_values servers; /* https URLs once normalised; at least one */
    const char *ca, *cert, *key;     /* paths; PEM text if is_pem is set */
    const char *site;                /* NULL: the cluster itself */
    const char *from, *context;      /* source kubeconfig and context; may be NULL */
    struct tt_kubeconfig *source;    /* owned; the loaded kubeconfig with --site, or NULL */
    const char *namespace;           /* namespace of the context */
    const char *out;                 /* NULL: standard output */
    bool is_pem;
    bool embed; /* embed file contents instead of paths */
};

static void write_data(struct tt_buf *buf, const char *field, struct tt_str pem)
{
    size_t size = tt_base64_encoded_size(pem.len);
    tt_buf_printf(buf, "    %s-data: ", field);
    char *at = tt_buf_reserve(buf, size + 1);
    if (at != NULL) {
        buf->len += tt_base64_encode(pem.ptr, pem.len, at);
    }
    tt_buf_char(buf, '\n');
}

/* Writes a credential as `field: path`, or as `field-data: base64` if it is embedded. */
static int write_credential(struct tt_buf *buf, const struct kubeconfig *config, const char *field,
                            const char *path, struct tt_err *err)
{
    if (config->is_pem) {
        write_data(buf, field, tt_str_c(path));
        return TT_OK;
    }
    if (!config->embed) {
        char full[PATH_MAX];
        if (realpath(path, full) == NULL) {
            return TT_FAIL(err, TT_ENOTFOUND, "%s: no such file", path);
        }
        tt_buf_printf(buf, "    %s: ", field);
        tt_json_quote(buf, tt_str_c(full));
        tt_buf_char(buf, '\n');
        return TT_OK;
    }
    struct tt_buf pem;
    int r = tt_file_read(path, TT_PKI_PEM_SIZE_MAX, &pem, err);
    if (r == TT_OK) {
        write_data(buf, field, tt_buf_view(&pem));
    }
    tt_pki_buf_wipe(&pem);
    return r;
}

static int write_cluster(struct tt_buf *buf, const struct kubeconfig *config, struct tt_err *err)
{
    const struct tt_option_values *servers = &config->servers;
    tt_buf_printf(buf, "    server: %s\n", servers->items[0]);
    int r = write_credential(buf, config, "certificate-authority", config->ca, err);
    if (servers->count > 1) {
        tt_buf_c(buf, "    extensions:\n    - name: tutti\n      extension:\n        servers:\n");
        for (size_t i = 0; i < servers->count; i++) {
            tt_buf_printf(buf, "        - %s\n", servers->items[i]);
        }
    }
    return r;
}

static int write_config(struct tt_buf *buf, const struct kubeconfig *config, struct tt_err *err)
{
    struct tt_buf pem = {.ptr = NULL};
    struct tt_pki_info info;
    int r = config->is_pem ? TT_OK : tt_file_read(config->cert, TT_PKI_PEM_SIZE_MAX, &pem, err);
    if (r == TT_OK) {
        struct tt_str cert = config->is_pem ? tt_str_c(config->cert) : tt_buf_view(&pem);
        r = tt_pki_cert_info(cert, &info, err);
    }
    tt_buf_fini(&pem);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--cert");
    }
    const char *cluster = info.identity.cluster;
    const char *user = info.identity.name;
    tt_buf_printf(buf, "apiVersion: v1\nkind: Config\nclusters:\n- name: \"%s\"\n  cluster:\n",
                  cluster);
    r = write_cluster(buf, config, err);
    tt_buf_printf(buf, "users:\n- name: \"%s\"\n  user:\n", user);
    if (r == TT_OK) {
        r = write_credential(buf, config, "client-certificate", config->cert, err);
    }
    if (r == TT_OK) {
        r = write_credential(buf, config, "client-key", config->key, err);
    }
    tt_buf_printf(buf,
                  "contexts:\n- name: \"%s\"\n  context:\n    cluster: \"%s\"\n    user: \"%s\"\n"
                  "    namespace: \"%s\"\ncurrent-context: \"%s\"\n",
                  cluster, cluster, user, config->namespace, cluster);
    if (r == TT_OK && !tt_buf_ok(buf)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the kubeconfig is too large");
    }
    return r;
}

int ctl_kubeconfig_write(const char *path, const char *servers, const char *ca_pem,
                         const char *cert_pem, const char *key_pem, struct tt_err *err)
{
    struct kubeconfig config = {
        .ca = ca_pem, .cert = cert_pem, .key = key_pem, .namespace = "default", .is_pem = true};
    TT_AUTO_FREE char *urls = tt_xstrdup(servers);
    char *rest = urls;
    do {
        config.servers.items[config.servers.count++] = strsep(&rest, ",");
    } while (rest != NULL && *rest != '\0' && config.servers.count < TT_ENDPOINTS_MAX);
    struct tt_buf text;
    tt_buf_init(&text, CONFIG_SIZE_MAX);
    int r = write_config(&text, &config, err);
    if (r == TT_OK) {
        r = tt_file_write_atomic(path, tt_buf_view(&text), FILE_MODE, err);
    }
    tt_pki_buf_wipe(&text);
    return r;
}

/* Expands each --server value, a comma-separated list of "host:port" or "https://host:port", into
 * one URL per server. */
static int normalise_servers(struct kubeconfig *config, struct tt_arena *arena, struct tt_err *err)
{
    struct tt_option_values given = config->servers;
    config->servers.count = 0;
    for (size_t i = 0; i < given.count; i++) {
        struct tt_str rest = tt_str_c(given.items[i]);
        struct tt_str part;
        while (tt_str_cut(&rest, ',', &part)) {
            const char *scheme = tt_str_starts(part, TT_STR("https://")) ? "" : "https://";
            char *url = tt_arena_printf(arena, "%s%.*s", scheme, TT_STR_ARG(part));
            struct tt_endpoint endpoint;
            if (url == NULL || config->servers.count == TT_ENDPOINTS_MAX) {
                return TT_FAIL(err, TT_EBADREQUEST, "--server: at most %d servers are allowed",
                               TT_ENDPOINTS_MAX);
            }
            int r = tt_endpoint_parse(tt_str_c(url), &endpoint, err);
            if (r != TT_OK) {
                return r;
            }
            config->servers.items[config->servers.count++] = url;
        }
    }
    return TT_OK;
}

/* ---- kubeconfig of a site ---- */

static void write_if_set(struct tt_json_writer *w, const char *key, const char *value)
{
    if (value != NULL) {
        tt_json_c(w, key, value);
    }
}

static void write_base64(struct tt_json_writer *w, const char *key, const char *pem)
{
    struct tt_buf text;
    size_t size = pem != NULL ? strlen(pem) : 0;
    tt_buf_init(&text, tt_base64_encoded_size(size) + 1);
    char *at = size > 0 ? tt_buf_reserve(&text, tt_base64_encoded_size(size) + 1) : NULL;
    if (at != NULL) {
        text.len = tt_base64_encode(pem, size, at);
        tt_json_str(w, key, tt_buf_view(&text));
    }
    tt_pki_buf_wipe(&text);
}

/* Writes the path so that it does not depend on the location of the new kubeconfig. */
static void write_path(struct tt_json_writer *w, const char *key, const char *path)
{
    char full[PATH_MAX];
    write_if_set(w, key, path != NULL && realpath(path, full) != NULL ? full : path);
}

static void write_site_url(struct tt_json_writer *w, const char *key,
                           const struct tt_endpoint *server, const char *site)
{
    bool is_v6 = strchr(server->host, ':') != NULL;
    TT_AUTO_FREE char *url =
        tt_xasprintf("https://%s%s%s:%u/apis/site.tutti.dev/v1/sites/%s/proxy", is_v6 ? "[" : "",
                     server->host, is_v6 ? "]" : "", server->port, site);
    tt_json_c(w, key, url);
}

static void write_site_cluster(struct tt_json_writer *w, const struct kubeconfig *config)
{
    const struct tt_kubeconfig *source = config->source;
    const struct tt_exec_plugin *exec = source->credentials->exec;
    write_site_url(w, "server", &source->endpoint[0], config->site);
    write_base64(w, "certificate-authority-data", source->ca_pem);
    write_if_set(w, "tls-server-name", source->server_name);
    write_if_set(w, "proxy-url", source->credentials->tls.proxy_url);
    if (source->credentials->tls.is_insecure) {
        tt_json_bool(w, "insecure-skip-tls-verify", true);
    }
    tt_json_array(w, "extensions");
    tt_json_object(w, NULL);
    tt_json_c(w, "name", "tutti");
    tt_json_object(w, "extension");
    tt_json_array(w, "servers");
    for (uint32_t i = 0; i < source->endpoint_count; i++) {
        write_site_url(w, NULL, &source->endpoint[i], config->site);
    }
    tt_json_array_end(w);
    tt_json_object_end(w);
    tt_json_object_end(w);
    if (exec != NULL && exec->config_json != NULL) {
        tt_json_object(w, NULL);
        tt_json_c(w, "name", "client.authentication.k8s.io/exec");
        tt_json_raw(w, "extension", tt_str_c(exec->config_json));
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

static void write_exec(struct tt_json_writer *w, const struct tt_exec_plugin *exec)
{
    static const char *const modes[] = {[TT_EXEC_NEVER] = "Never",
                                        [TT_EXEC_IF_AVAILABLE] = "IfAvailable",
                                        [TT_EXEC_ALWAYS] = "Always"};
    tt_json_object(w, "exec");
    tt_json_c(w, "apiVersion", exec->api_version);
    (strchr(exec->argv[0], '/') != NULL ? write_path : write_if_set)(w, "command", exec->argv[0]);
    tt_json_array(w, "args");
    for (char *const *arg = exec->argv + 1; *arg != NULL; arg++) {
        tt_json_c(w, NULL, *arg);
    }
    tt_json_array_end(w);
    tt_json_array(w, "env");
    for (char *const *entry = exec->env; *entry != NULL; entry++) {
        size_t size = strcspn(*entry, "=");
        tt_json_object(w, NULL);
        tt_json_str(w, "name", tt_str(*entry, size));
        tt_json_c(w, "value", *entry + size + 1);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
    write_if_set(w, "installHint", exec->install_hint);
    tt_json_c(w, "interactiveMode", modes[exec->interactive]);
    tt_json_bool(w, "provideClusterInfo", exec->cluster_json != NULL);
    tt_json_object_end(w);
}

static void write_site_user(struct tt_json_writer *w, const struct kubeconfig *config)
{
    const struct tt_credentials *credentials = config->source->credentials;
    write_base64(w, "client-certificate-data", credentials->tls.cert_pem);
    write_base64(w, "client-key-data", credentials->tls.key_pem);
    write_if_set(w, "token", credentials->token);
    write_path(w, "tokenFile", credentials->token_file);
    if (credentials->exec != NULL) {
        write_exec(w, credentials->exec);
    }
}

static void write_site_context(struct tt_json_writer *w, const struct kubeconfig *config)
{
    tt_json_c(w, "cluster", config->site);
    tt_json_c(w, "user", config->source->user);
    tt_json_c(w, "namespace", config->namespace);
}

/* Writes a kubeconfig with the source's credentials and the site's proxy as its server. */
static int write_site_config(struct tt_buf *buf, const struct kubeconfig *config,
                             struct tt_err *err)
{
    const struct {
        const char *list, *kind, *name;
        void (*write)(struct tt_json_writer *w, const struct kubeconfig *config);
    } entries[] = {{"clusters", "cluster", config->site, write_site_cluster},
                   {"users", "user", config->source->user, write_site_user},
                   {"contexts", "context", config->site, write_site_context}};
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    yyjson_doc *doc = NULL;
    struct tt_json_writer w;
    tt_arena_hold_secret(arena);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "apiVersion", "v1");
    tt_json_c(&w, "kind", "Config");
    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
        tt_json_array(&w, entries[i].list);
        tt_json_object(&w, NULL);
        tt_json_c(&w, "name", entries[i].name);
        tt_json_object(&w, entries[i].kind);
        entries[i].write(&w, config);
        tt_json_object_end(&w);
        tt_json_object_end(&w);
        tt_json_array_end(&w);
    }
    tt_json_c(&w, "current-context", config->site);
    tt_json_object_end(&w);
    int r = tt_json_read(arena, tt_buf_view(buf), &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "convert the kubeconfig");
    }
    tt_buf_reset(buf);
    tt_yaml_write(buf, yyjson_doc_get_root(doc));
    return tt_buf_ok(buf) ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the kubeconfig is too large");
}

/* Loads the current kubeconfig, whose servers and credentials the site's kubeconfig uses. */
static int load_source(struct kubeconfig *config, struct tt_err *err)
{
    if (config->servers.count > 0 || config->ca != NULL || config->cert != NULL ||
        config->key != NULL || config->embed) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--site uses the servers and credentials of the current kubeconfig: it can "
                       "only be combined with --kubeconfig, --context, --namespace and --output");
    }
    if (strspn(config->site, "abcdefghijklmnopqrstuvwxyz0123456789-") != strlen(config->site)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--site: invalid site name");
    }
    int r = tt_kubeconfig_load(config->from, config->context, &config->source, err);
    const struct tt_kubeconfig *source = config->source;
    if (r != TT_OK) {
        return r;
    }
    if (source->path != NULL || source->credentials->impersonation_count > 0 ||
        source->credentials->basic != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the current kubeconfig must point to the site's hub, without "
                       "impersonation or a password");
    }
    return TT_OK;
}

static int run_kubeconfig(const struct ctl_args *args, struct tt_err *err)
{
    struct kubeconfig *config = args->state;
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    int r = TT_OK;
    if (config->site != NULL) {
        r = load_source(config, err);
    } else if (config->from != NULL || config->context != NULL) {
        r = TT_FAIL(err, TT_EBADREQUEST, "--kubeconfig and --context require --site");
    } else if (config->servers.count == 0 || config->ca == NULL || config->cert == NULL ||
               config->key == NULL) {
        r = TT_FAIL(err, TT_EBADREQUEST, "--server, --ca, --cert and --key are required");
    } else {
        r = normalise_servers(config, arena, err);
    }
    struct tt_buf text;
    tt_buf_init(&text, CONFIG_SIZE_MAX);
    if (r == TT_OK) {
        r = (config->site != NULL ? write_site_config : write_config)(&text, config, err);
    }
    if (r == TT_OK && config->out != NULL) {
        r = tt_file_write_atomic(config->out, tt_buf_view(&text), FILE_MODE, err);
    } else if (r == TT_OK) {
        ctl_print_buf(&text);
    }
    tt_pki_buf_wipe(&text);
    tt_kubeconfig_free(config->source);
    return r;
}

/* ---- version ---- */

static int get_server_version(const struct ctl_common *common, struct ctl_response *response,
                              struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    int r = ctl_session_open(common, &session, err);
    return r != TT_OK ? r : ctl_get(session, TT_STR("/version"), response, err);
}

static void write_version_json(struct tt_buf *buf, const struct ctl_response *response)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "client");
    tt_json_c(&w, "gitVersion", TT_VERSION_TEXT);
    tt_json_object_end(&w);
    if (response->doc != NULL) {
        tt_json_raw(&w, "server", tt_buf_view(&response->body));
    }
    tt_json_object_end(&w);
}

struct version_options {
    const char *output;
    bool client_only;
};

static int run_version(const struct ctl_args *args, struct tt_err *err)
{
    const struct version_options *options = args->state;
    enum ctl_format format;
    int r = ctl_format_parse(options->output, &format, err);
    if (r != TT_OK) {
        return r;
    }
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int result = options->client_only ? TT_OK : get_server_version(&args->common, &response, err);
    if (format == CTL_FORMAT_TABLE) {
        ctl_print("client: %s\n", TT_VERSION_TEXT);
        yyjson_val *root = response.doc != NULL ? yyjson_doc_get_root(response.doc) : NULL;
        const char *server = yyjson_get_str(yyjson_obj_get(root, "gitVersion"));
        if (server != NULL) {
            ctl_print("server: %s\n", server);
        }
        return result;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 64 << 10);
    write_version_json(&text, &response);
    yyjson_doc *doc = yyjson_read(text.ptr, text.len, YYJSON_READ_NUMBER_AS_RAW);
    if (doc == NULL) {
        return TT_FAIL(err, TT_EPROTO, "the server's version is not JSON of at most 64 KiB");
    }
    ctl_print_value(format, yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    return result;
}

static const struct ctl_option kubeconfig_options[] = {
    CTL_OPTION(struct kubeconfig, servers, "server", 's', "URL",
               "URL of a server, as https://HOST:PORT (repeatable)"),
    CTL_OPTION(struct kubeconfig, ca, "ca", 0, "FILE", "CA certificate of the cluster (ca.crt)"),
    CTL_OPTION(struct kubeconfig, cert, "cert", 0, "FILE", "Client certificate"),
    CTL_OPTION(struct kubeconfig, key, "key", 0, "FILE", "Client private key"),
    CTL_OPTION(struct kubeconfig, namespace, "namespace", 'n', "NAME",
               "Default namespace of the context"),
    CTL_OPTION(struct kubeconfig, embed, "embed-certs", 0, NULL,
               "Embed the certificates and the key instead of their paths"),
    CTL_OPTION_ALIAS("embed", 0, "embed-certs"),
    CTL_OPTION(struct kubeconfig, site, "site", 0, "NAME",
               "Reach this site through the current cluster, with the current credentials"),
    CTL_OPTION(struct kubeconfig, from, "kubeconfig", 0, "FILE",
               "With --site, the source kubeconfig (default: $KUBECONFIG, or ~/.kube/config)"),
    CTL_OPTION(struct kubeconfig, context, "context", 0, "NAME",
               "With --site, the source context (default: the current context)"),
    CTL_OPTION(struct kubeconfig, out, "output", 'o', "FILE",
               "Output file, created with mode 0600 (default: standard output)"),
    {.name = NULL},
};

static const struct ctl_option version_options[] = {
    CTL_OPTION(struct version_options, client_only, "client", 0, NULL,
               "Print only the client version, without contacting a server"),
    CTL_OPTION(struct version_options, output, "output", 'o', "FORMAT",
               "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_kubeconfig_commands[] = {
    {
        .name = "kubeconfig",
        .usage = "--server URL --ca FILE --cert FILE --key FILE | --site NAME [OPTIONS]",
        .summary = "Generate a kubeconfig for tuttictl and kubectl.",
        .help = "With --site, the kubeconfig reaches that site through the hub. The site's RBAC\n"
                "rules determine your permissions there.\n\n"
                "Examples:\n"
                "  tuttictl kubeconfig -s 10.0.0.1:6443 -s 10.0.0.2:6443 --ca pki/ca.crt \\\n"
                "    --cert pki/alice.crt --key pki/alice.key --embed-certs -o alice.kubeconfig\n"
                "  tuttictl kubeconfig --site shop-7 -o shop-7.kubeconfig",
        .options = kubeconfig_options,
        .state = CTL_STATE(struct kubeconfig, .namespace = "default"),
        .run = run_kubeconfig,
    },
    {
        .name = "version",
        .usage = "[--client] [-o json|yaml]",
        .summary = "Print the client and server versions.",
        .help = "Examples:\n"
                "  tuttictl version\n"
                "  tuttictl version --client -o json",
        .options = version_options,
        .state = CTL_ZERO_STATE(struct version_options),
        .has_connection_options = true,
        .run = run_version,
    },
    {.name = NULL},
};
