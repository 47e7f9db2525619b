/* Reads how a kubeconfig user authenticates and whom it impersonates. As in kubectl, a token, a
 * password or a certificate takes precedence over an exec plugin. Failure: an invalid exec section,
 * an unsupported auth-provider, or values that cannot be sent as headers. */
#include <ctype.h>

#include "api/client/credentials.h"
#include "api/client/kubeconfig_files.h"
#include "base/json.h"

#define EXEC_API "client.authentication.k8s.io/"
enum { CLUSTER_JSON_MAX = 2 << 20 };

struct reader {
    struct tt_credentials *out;
    const struct kubeconfig_entry *cluster, *user;
    const struct tt_kubeconfig_options *options;
    bool is_too_large;   /* sticky: a value was dropped */
    bool has_bad_header; /* sticky: a value contains a control character */
};

static char *checked(struct reader *reader, char *allocated)
{
    reader->is_too_large |= allocated == NULL;
    return allocated;
}

/* Returns a copy in the arena, or NULL for empty text. */
static char *keep(struct reader *reader, struct tt_str text)
{
    return text.len == 0
               ? NULL
               : checked(reader, tt_arena_strndup(reader->out->arena, text.ptr, text.len));
}

static char *keep_path(struct reader *reader, struct tt_str path)
{
    TT_AUTO_FREE char *full = kubeconfig_path(reader->user->dir, path);
    return path.len == 0 ? NULL : keep(reader, tt_str_c(full));
}

static char *keep_base64(struct reader *reader, const char *text)
{
    size_t size = strlen(text);
    char *out =
        checked(reader, tt_arena_alloc(reader->out->arena, tt_base64_encoded_size(size) + 1));
    if (out != NULL) {
        out[tt_base64_encode(text, size, out)] = '\0';
    }
    return out;
}

/* ---- impersonation ---- */

static void add_header(struct reader *reader, const char *name, struct tt_str value)
{
    struct tt_credentials *out = reader->out;
    if (value.len == 0) {
        return;
    }
    if (out->impersonation_count == TT_IMPERSONATION_HEADERS_MAX) {
        reader->is_too_large = true;
        return;
    }
    for (size_t i = 0; i < value.len; i++) {
        reader->has_bad_header |= (unsigned char)value.ptr[i] < ' ';
    }
    out->impersonation[out->impersonation_count++] = (struct tt_http_header){
        tt_str_c(keep(reader, tt_str_c(name))), tt_str_c(keep(reader, value))};
}

static void add_headers(struct reader *reader, const char *name, yyjson_mut_val *values)
{
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(values);
    yyjson_mut_val *item;
    while ((item = yyjson_mut_arr_iter_next(&items))) {
        add_header(reader, name, kubeconfig_scalar(item));
    }
}

/* Adds the headers for one key of as-user-extra, which is percent-encoded in their name. */
static void add_extra(struct reader *reader, struct tt_str key, yyjson_mut_val *values)
{
    TT_AUTO_BUF struct tt_buf name;
    tt_buf_init(&name, 1024);
    tt_buf_c(&name, "impersonate-extra-");
    for (size_t i = 0; i < key.len; i++) {
        unsigned char c = (unsigned char)key.ptr[i];
        bool is_plain = isalnum(c) || c == '-' || c == '.' || c == '_';
        tt_buf_printf(&name, is_plain ? "%c" : "%%%02x", tolower(c));
    }
    reader->is_too_large |= !tt_buf_ok(&name);
    add_headers(reader, name.ptr, values);
}

static void read_impersonation(struct reader *reader)
{
    const struct tt_kubeconfig_options *options = reader->options;
    yyjson_mut_val *user = reader->user->node;
    yyjson_mut_obj_iter extra = yyjson_mut_obj_iter_with(kubeconfig_get(user, "as-user-extra"));
    yyjson_mut_val *key;
    add_header(reader, "impersonate-user",
               options->as ? tt_str_c(options->as) : kubeconfig_text(user, "as"));
    add_header(reader, "impersonate-uid",
               options->as_uid ? tt_str_c(options->as_uid) : kubeconfig_text(user, "as-uid"));
    for (size_t i = 0; i < options->as_groups.count; i++) {
        add_header(reader, "impersonate-group", tt_str_c(options->as_groups.items[i]));
    }
    if (options->as_groups.count == 0) {
        add_headers(reader, "impersonate-group", kubeconfig_get(user, "as-groups"));
    }
    while ((key = yyjson_mut_obj_iter_next(&extra))) {
        add_extra(reader, kubeconfig_scalar(key), yyjson_mut_obj_iter_get_val(key));
    }
}

/* ---- exec ---- */

static void write_if_set(struct tt_json_writer *w, const char *key, const char *value)
{
    if (value != NULL) {
        tt_json_c(w, key, value);
    }
}

/* Returns the Cluster object that a plugin with provideClusterInfo receives. */
static const char *cluster_json(struct reader *reader, const struct tt_kubeconfig *config,
                                const char *config_json)
{
    yyjson_mut_val *cluster = reader->cluster->node;
    const char *server = reader->options->server;
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, CLUSTER_JSON_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "server", server ? tt_str_c(server) : kubeconfig_text(cluster, "server"));
    write_if_set(&w, "tls-server-name", config->server_name);
    write_if_set(&w, "certificate-authority-data",
                 config->ca_pem ? keep_base64(reader, config->ca_pem) : NULL);
    write_if_set(&w, "proxy-url", reader->out->tls.proxy_url);
    if (reader->out->tls.is_insecure) {
        tt_json_bool(&w, "insecure-skip-tls-verify", true);
    }
    tt_json_raw(&w, "config", tt_str_c(config_json ? config_json : "null"));
    tt_json_object_end(&w);
    reader->is_too_large |= !tt_buf_ok(&text);
    return keep(reader, tt_buf_view(&text));
}

static void read_exec_lists(struct reader *reader, yyjson_mut_val *exec,
                            struct tt_exec_plugin *plugin)
{
    struct tt_arena *arena = reader->out->arena;
    yyjson_mut_val *item;
    yyjson_mut_arr_iter args = yyjson_mut_arr_iter_with(kubeconfig_get(exec, "args"));
    yyjson_mut_arr_iter env = yyjson_mut_arr_iter_with(kubeconfig_get(exec, "env"));
    size_t count = 0;
    while ((item = yyjson_mut_arr_iter_next(&args)) && count < TT_EXEC_ITEMS_MAX) {
        struct tt_str text = kubeconfig_scalar(item);
        plugin->argv[++count] = checked(reader, tt_arena_strndup(arena, text.ptr, text.len));
    }
    reader->is_too_large |= item != NULL;
    count = 0;
    while ((item = yyjson_mut_arr_iter_next(&env)) && count < TT_EXEC_ITEMS_MAX) {
        struct tt_str name = kubeconfig_text(item, "name");
        struct tt_str value = kubeconfig_text(item, "value");
        plugin->env[count++] = checked(
            reader, tt_arena_printf(arena, "%.*s=%.*s", TT_STR_ARG(name), TT_STR_ARG(value)));
    }
    reader->is_too_large |= item != NULL;
}

static int read_exec(struct reader *reader, const struct tt_kubeconfig *config,
                     yyjson_mut_val *exec, struct tt_err *err)
{
    struct tt_str command = kubeconfig_text(exec, "command");
    struct tt_str version = kubeconfig_text(exec, "apiVersion");
    struct tt_str mode = kubeconfig_text(exec, "interactiveMode");
    bool is_beta = tt_str_eq_c(version, EXEC_API "v1beta1");
    if (command.len == 0 || (!is_beta && !tt_str_eq_c(version, EXEC_API "v1"))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "exec requires a command, and the apiVersion " EXEC_API "v1 or v1beta1");
    }
    struct tt_exec_plugin *plugin = tt_arena_alloc(reader->out->arena, sizeof *plugin);
    if (plugin == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the credentials are too large");
    }
    *plugin =
        (struct tt_exec_plugin){.argv = {tt_str_find(command, '/') >= 0 ? keep_path(reader, command)
                                                                        : keep(reader, command)},
                                .api_version = keep(reader, version),
                                .install_hint = keep(reader, kubeconfig_text(exec, "installHint"))};
    if (tt_str_eq_c(mode, "IfAvailable") || (is_beta && mode.len == 0)) {
        plugin->interactive = TT_EXEC_IF_AVAILABLE;
    } else if (tt_str_eq_c(mode, "Always")) {
        plugin->interactive = TT_EXEC_ALWAYS;
    } else if (!tt_str_eq_c(mode, "Never")) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "exec.interactiveMode must be Never, IfAvailable or Always");
    }
    if (kubeconfig_flag(exec, "provideClusterInfo")) {
        yyjson_mut_val *extension = kubeconfig_extension(reader->cluster->node, EXEC_API "exec");
        TT_AUTO_BUF struct tt_buf json;
        tt_buf_init(&json, CLUSTER_JSON_MAX);
        if (extension) {
            tt_json_mut_write(&json, extension);
        }
        reader->is_too_large |= !tt_buf_ok(&json);
        plugin->config_json = keep(reader, tt_buf_view(&json));
        plugin->cluster_json = cluster_json(reader, config, plugin->config_json);
    }
    read_exec_lists(reader, exec, plugin);
    reader->out->exec = plugin;
    return TT_OK;
}

/* ---- user ---- */

static int read_user(struct reader *reader, const struct tt_kubeconfig *config, struct tt_err *err)
{
    struct tt_credentials *out = reader->out;
    yyjson_mut_val *user = reader->user->node;
    yyjson_mut_val *exec = kubeconfig_get(user, "exec");
    yyjson_mut_val *provider = kubeconfig_get(user, "auth-provider");
    struct tt_str name = kubeconfig_text(user, "username");
    struct tt_str password = kubeconfig_text(user, "password");
    out->token = keep(reader, kubeconfig_text(user, "token"));
    out->token_file = keep_path(reader, kubeconfig_text(user, "tokenFile"));
    if (out->token || out->token_file) {
        return TT_OK;
    }
    if (name.len > 0) {
        char *pair = checked(reader, tt_arena_printf(out->arena, "%.*s:%.*s", TT_STR_ARG(name),
                                                     TT_STR_ARG(password)));
        out->basic = pair ? keep_base64(reader, pair) : NULL;
        return TT_OK;
    }
    if (kubeconfig_text(provider, "name").len > 0) {
        out->token = keep(reader, kubeconfig_text(kubeconfig_get(provider, "config"), "id-token"));
        return out->token ? TT_OK
                          : TT_FAIL(err, TT_EBADREQUEST,
                                    "auth-provider has no id-token; use an exec plugin instead");
    }
    bool has_exec = yyjson_mut_is_obj(exec) && !config->cert_pem;
    return has_exec ? read_exec(reader, config, exec, err) : TT_OK;
}

int kubeconfig_read_credentials(struct tt_kubeconfig *config,
                                const struct kubeconfig_entry *cluster,
                                const struct kubeconfig_entry *user,
                                const struct tt_kubeconfig_options *options, struct tt_err *err)
{
    struct tt_credentials *out = config->credentials = tt_credentials_new();
    struct reader reader = {.out = out, .cluster = cluster, .user = user, .options = options};
    out->tls = (struct tt_tls_client_config){
        .ca_pem = config->ca_pem ? keep(&reader, tt_str_c(config->ca_pem)) : NULL,
        .cert_pem = keep(&reader, tt_str_c(config->cert_pem)),
        .key_pem = keep(&reader, tt_str_c(config->key_pem)),
        .proxy_url = keep(&reader, kubeconfig_text(cluster->node, "proxy-url")),
        .is_insecure =
            options->is_insecure ||
            (!options->ca_file && kubeconfig_flag(cluster->node, "insecure-skip-tls-verify"))};
    if (config->ca_pem && (out->tls.is_insecure || !out->tls.ca_pem)) {
        return TT_FAIL(err, TT_EBADREQUEST, "certificate-authority %s",
                       out->tls.ca_pem ? "cannot be combined with insecure-skip-tls-verify"
                                       : "is empty");
    }
    out->token = keep(&reader, tt_str_c(options->token));
    int r = options->token || options->cert_file ? TT_OK : read_user(&reader, config, err);
    read_impersonation(&reader);
    if (r == TT_OK && reader.is_too_large) {
        r = TT_FAIL(err, TT_ETOOLARGE, "too many or too large exec or impersonation values");
    } else if (r == TT_OK && reader.has_bad_header) {
        r = TT_FAIL(err, TT_EBADREQUEST, "an impersonation value contains a control character");
    }
    return r != TT_OK ? TT_WRAP(err, r, "user \"%s\"", config->user) : TT_OK;
}
