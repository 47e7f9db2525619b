/* tuttictl pki join and user join, and the part of site join that they share: exchange a token for
 * the first certificate of a server, agent, site or user.
 *
 * The command reads the token, generates a key locally, and connects to a server whose CA matches
 * the fingerprint in the token; nothing else is trusted yet. It sends the token, the name and a
 * CSR, and writes NAME.key, NAME.crt and ca.crt, or a user's kubeconfig.
 *
 * The token is read from a file or standard input, never from the command line, which other users
 * can see. A rejected request does not consume the token. After a lost response it may be consumed,
 * and a new one is needed. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "base/version.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "ctl/pki/joining.h"
#include "ctl/pki/kubeconfig_out.h"
#include "ctl/pki/pki_files.h"
#include "lib/json/json.h"
#include "lib/tls/context.h"
#include "lib/tls/join_token.h"
#include "lib/tls/pki.h"

enum { BODY_SIZE_MAX = 128 << 10, KEY_MODE = 0600, CERT_MODE = 0644, PATH_SIZE = 4096 };
enum { TOKEN_SIZE_MAX = 4096 };

/* Reads one line from the terminal, so that the user need not send end-of-file. */
static int prompt_for_token(struct tt_buf *text)
{
    tt_buf_init(text, TOKEN_SIZE_MAX);
    (void)fputs("Token: ", stderr);
    for (int c = getchar(); c != EOF && c != '\n'; c = getchar()) {
        tt_buf_char(text, (char)c);
    }
    return TT_OK;
}

int ctl_join_read_token(struct ctl_joining *joining, struct tt_err *err)
{
    bool is_stdin = strcmp(joining->token_file, "-") == 0;
    int r = is_stdin && isatty(STDIN_FILENO)
                ? prompt_for_token(&joining->token_text)
                : tt_file_read(is_stdin ? "/dev/stdin" : joining->token_file, TOKEN_SIZE_MAX,
                               &joining->token_text, err);
    if (r == TT_OK) {
        r = tt_join_token_parse(tt_str_trim(tt_buf_view(&joining->token_text)), &joining->token,
                                err);
    }
    enum tt_role role = joining->token.role;
    const char *group =
        role == TT_IDENTITY_SITE || role == TT_IDENTITY_USER ? tt_role_name(role) : "pki";
    if (r == TT_OK && strcmp(group, joining->group) != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the token has the role %s: use \"tuttictl %s join\"",
                       tt_role_name(role), group);
    }
    return r;
}

static void write_body(const struct ctl_joining *joining, struct tt_buf *buf)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "token", tt_str_trim(tt_buf_view(&joining->token_text)));
    tt_json_c(&w, "name", joining->name);
    tt_json_str(&w, "csr", tt_buf_view(&joining->csr_pem));
    if (joining->cluster_id != NULL) {
        tt_json_c(&w, "clusterId", joining->cluster_id);
        tt_json_bool(&w, "firstJoin", joining->is_first_join);
    }
    if (joining->hosts != NULL) {
        tt_json_c(&w, "hosts", joining->hosts);
    }
    tt_json_object_end(&w);
}

static int parse_servers(const char *servers, struct tt_kubeconfig *config, struct tt_err *err)
{
    struct tt_str rest = tt_str_c(servers), url;
    int r = TT_OK;
    while (r == TT_OK && tt_str_cut(&rest, ',', &url)) {
        r = config->endpoint_count < TT_ENDPOINTS_MAX
                ? tt_endpoint_parse(url, &config->endpoint[config->endpoint_count++], err)
                : TT_FAIL(err, TT_EBADREQUEST, "more than %d servers", TT_ENDPOINTS_MAX);
    }
    return r == TT_OK && config->endpoint_count == 0
               ? TT_FAIL(err, TT_EBADREQUEST, "the server URL is empty")
               : r;
}

static int send_request(const struct ctl_joining *joining, struct tt_api_result *ret,
                        struct tt_err *err)
{
    struct tt_kubeconfig config = {.endpoint_count = 0};
    const struct tt_tls_config tls_config = {.alpn = "h2",
                                             .pinned_ca_sha256 = joining->token.ca_sha256};
    struct tt_tls_context *tls = NULL;
    TT_AUTO(tt_api_blocking) client = NULL;
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, BODY_SIZE_MAX);
    write_body(joining, &body);
    int r = parse_servers(joining->server, &config, err);
    if (r == TT_OK) {
        r = tt_tls_context_new(&tls_config, &tls, err);
    }
    const struct tt_api_client_config client_config = {
        .kubeconfig = &config, .tls = tls, .user_agent = "tuttictl/" TT_VERSION_TEXT};
    if (r == TT_OK) {
        r = tt_api_blocking_new(&client_config, &client, err);
    }
    if (r == TT_OK) {
        r = tt_api_blocking_call(client, "POST", TT_STR("/tutti/v1/join"), tt_buf_view(&body), ret,
                                 err);
    }
    tt_tls_context_unref(tls);
    tt_pki_buf_wipe(&body);
    return r;
}

int ctl_join_exchange(struct ctl_joining *joining, struct tt_api_result *ret, struct tt_err *err)
{
    int r = tt_pki_csr_new(&joining->csr_pem, &joining->key_pem, err);
    return r != TT_OK ? r : send_request(joining, ret, err);
}

static int write_file(const struct ctl_joining *joining, const char *name, const char *suffix,
                      struct tt_str bytes, struct tt_err *err)
{
    char path[PATH_SIZE];
    int size = snprintf(path, sizeof path, "%s/%s%s", joining->out, name, suffix);
    if (size < 0 || size >= PATH_SIZE) {
        return TT_FAIL(err, TT_EBADREQUEST, "--out: the path is too long");
    }
    bool is_key = strcmp(suffix, ".key") == 0;
    return tt_file_write_atomic(path, bytes, is_key ? KEY_MODE : CERT_MODE, err);
}

/* Writes a cluster key that the response included. A different existing key is never overwritten,
 * because it may be the only copy. */
static int write_cluster_key(const struct ctl_joining *joining, const char *name,
                             struct tt_str text, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s.key", joining->out, name);
    struct tt_buf old = {.ptr = NULL};
    if (text.len == 0) {
        return TT_OK;
    }
    if (!tt_path_exists(path)) {
        return write_file(joining, name, ".key", text, err);
    }
    int r = tt_file_read(path, TT_PKI_PEM_SIZE_MAX, &old, err);
    if (r == TT_OK && !tt_str_eq(tt_str_trim(tt_buf_view(&old)), tt_str_trim(text))) {
        r = TT_FAIL(err, TT_EEXISTS,
                    "%s differs from the cluster's key: move it away and join with a new token",
                    path);
    }
    tt_pki_buf_wipe(&old);
    return r;
}

static int save_credentials(const struct ctl_joining *joining, struct tt_str response,
                            struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 4 << 20);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, response, &doc, err);
    yyjson_val *root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    struct tt_str certificate = tt_json_get_str(root, "certificate");
    struct tt_str ca = tt_json_get_str(root, "ca");
    if (r == TT_OK && (certificate.len == 0 || ca.len == 0)) {
        r = TT_FAIL(err, TT_EPROTO, "the response contains no certificate");
    }
    if (r == TT_OK) {
        r = tt_dir_create(joining->out, 0700, err);
    }
    if (r == TT_OK) {
        r = write_cluster_key(joining, "ca", tt_json_get_str(root, "caKey"), err);
    }
    if (r == TT_OK) {
        r = write_cluster_key(joining, "seal", tt_json_get_str(root, "sealKey"), err);
    }
    if (r == TT_OK) {
        r = write_file(joining, joining->name, ".key", tt_buf_view(&joining->key_pem), err);
    }
    if (r == TT_OK) {
        r = write_file(joining, joining->name, ".crt", certificate, err);
    }
    if (r == TT_OK) {
        r = write_file(joining, "ca", ".crt", ca, err);
    }
    return r;
}

int ctl_join_request(struct ctl_joining *joining, struct tt_api_result *ret, struct tt_err *err)
{
    if (strcmp(joining->name, "ca") == 0 || strcmp(joining->name, "seal") == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--name: \"%s\" is reserved for a file of the cluster",
                       joining->name);
    }
    int r = ctl_pki_may_write(joining->out, joining->token.role, joining->name, err);
    if (r == TT_OK) {
        r = ctl_pki_may_trust(joining->out, joining->token.ca_sha256, err);
    }
    return r != TT_OK ? r : ctl_join_exchange(joining, ret, err);
}

int ctl_join_save(const struct ctl_joining *joining, const struct tt_api_result *result,
                  struct tt_err *err)
{
    int r = save_credentials(joining, tt_buf_view(&result->body), err);
    if (r == TT_OK) {
        ctl_print("wrote %s/%s.crt, %s.key and ca.crt for %s %s\n", joining->out, joining->name,
                  joining->name, tt_role_name(joining->token.role), joining->name);
    }
    return r;
}

int ctl_join_to_directory(struct ctl_joining *joining, struct tt_err *err)
{
    struct tt_api_result result = {.status = 0};
    int r = ctl_join_request(joining, &result, err);
    if (r == TT_OK) {
        r = ctl_join_save(joining, &result, err);
    }
    tt_pki_buf_wipe(&result.body); /* may contain keys */
    return r;
}

static int save_kubeconfig(const struct ctl_joining *joining, const char *path,
                           struct tt_str response, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 4 << 20);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, response, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    const char *certificate = yyjson_get_str(tt_json_get(yyjson_doc_get_root(doc), "certificate"));
    const char *ca = yyjson_get_str(tt_json_get(yyjson_doc_get_root(doc), "ca"));
    if (certificate == NULL || ca == NULL) {
        return TT_FAIL(err, TT_EPROTO, "the response contains no certificate");
    }
    return ctl_kubeconfig_write(path, joining->server, ca, certificate, joining->key_pem.ptr, err);
}

/* Creates the empty kubeconfig, so that the invitation is not consumed if the file cannot be
 * written. Returns its path in *ret_path, which the caller frees even on failure. */
static int reserve_kubeconfig(const char *out, char **ret_path, struct tt_err *err)
{
    const char *home = getenv("HOME");
    TT_AUTO_FREE char *dir = tt_xasprintf("%s/.kube", home != NULL ? home : ".");
    *ret_path = out != NULL ? tt_xstrdup(out) : tt_xasprintf("%s/config", dir);
    int r = out != NULL ? TT_OK : tt_dir_create(dir, 0700, err);
    if (r != TT_OK) {
        return r;
    }
    int fd = open(*ret_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, KEY_MODE);
    if (fd < 0) {
        return errno == EEXIST ? TT_FAIL(err, TT_EEXISTS,
                                         "%s exists: choose another file with --output", *ret_path)
                               : TT_FAIL_ERRNO(err, errno, "create %s", *ret_path);
    }
    (void)close(fd); /* nothing was written */
    return TT_OK;
}

static int join_as_user(struct ctl_joining *joining, struct tt_err *err)
{
    struct tt_api_result result = {.status = 0};
    TT_AUTO_FREE char *path = NULL;
    int r = ctl_join_read_token(joining, err);
    if (r == TT_OK) {
        r = reserve_kubeconfig(joining->out, &path, err);
    }
    if (r != TT_OK) {
        return r;
    }
    r = ctl_join_exchange(joining, &result, err);
    if (r == TT_OK) {
        r = save_kubeconfig(joining, path, tt_buf_view(&result.body), err);
    }
    tt_buf_fini(&result.body);
    if (r != TT_OK) {
        (void)unlink(path); /* it is still empty */
        return r;
    }
    ctl_print("wrote %s\n", path);
    return TT_OK;
}

static int join(struct ctl_joining *joining, struct tt_err *err)
{
    int r = ctl_join_read_token(joining, err);
    return r != TT_OK ? r : ctl_join_to_directory(joining, err);
}

void ctl_join_fini(struct ctl_joining *joining)
{
    tt_join_token_wipe(&joining->token);
    tt_pki_buf_wipe(&joining->token_text);
    tt_pki_buf_wipe(&joining->key_pem);
    tt_buf_fini(&joining->csr_pem);
}

static int run_joining(struct ctl_joining *joining, struct tt_err *err)
{
    bool is_user = strcmp(joining->group, "user") == 0;
    if (joining->server == NULL || joining->name == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--server %s required",
                       is_user ? "is" : "and --name are");
    }
    int r = is_user ? join_as_user(joining, err) : join(joining, err);
    ctl_join_fini(joining);
    return r;
}

static int run_join(const struct ctl_args *args, struct tt_err *err)
{
    return run_joining(args->state, err);
}

static const struct ctl_option join_options[] = {
    CTL_OPTION(struct ctl_joining, server, "server", 's', "URL",
               "URL of a server, as https://HOST:PORT (required)"),
    CTL_OPTION(struct ctl_joining, token_file, "token-file", 0, "FILE",
               "File with the output of \"pki token\" (default: - for standard input)"),
    CTL_OPTION(struct ctl_joining, name, "name", 0, "NAME",
               "Name of the new server or agent (required)"),
    CTL_OPTION(struct ctl_joining, hosts, "hosts", 0, "LIST",
               "Comma-separated DNS names and IP addresses for a server certificate"),
    CTL_OPTION(struct ctl_joining, out, "out", 'o', "DIR", "Output directory (default: pki)"),
    {.name = NULL},
};

const struct ctl_command ctl_join_commands[] = {
    {
        .name = "pki join",
        .usage = "--server URL --name NAME [--token-file FILE]",
        .summary = "Exchange a join token for a server or agent certificate.",
        .help = "Examples:\n"
                "  tuttictl pki token agent | ssh node-7 tuttictl pki join \\\n"
                "    -s https://10.0.0.1:6443 --name node-7 --out /etc/tutti/pki",
        .options = join_options,
        .state = CTL_STATE(struct ctl_joining, .token_file = "-", .out = "pki", .group = "pki"),
        .run = run_join,
    },
    {.name = NULL},
};

static const struct ctl_option user_join_options[] = {
    CTL_OPTION(struct ctl_joining, server, "server", 's', "URL",
               "URL of a server, as https://HOST:PORT (required)"),
    CTL_OPTION(struct ctl_joining, token_file, "token-file", 0, "FILE",
               "File with the output of \"user invite\" (default: - for standard input)"),
    CTL_OPTION(struct ctl_joining, out, "output", 'o', "FILE",
               "Kubeconfig to create, which must not exist (default: ~/.kube/config)"),
    {.name = NULL},
};

const struct ctl_command ctl_user_join_commands[] = {
    {
        .name = "user join",
        .usage = "--server URL [--token-file FILE] [-o FILE]",
        .summary = "Exchange an invitation for a kubeconfig.",
        .help =
            "The private key is generated locally and is never sent. The invitation identifies\n"
            "the cluster's CA, so no other file is required.\n\n"
            "Examples:\n"
            "  tuttictl user join --server https://10.0.0.1:6443 -o ann.kubeconfig",
        .options = user_join_options,
        .state = CTL_STATE(struct ctl_joining, .token_file = "-", .name = "", .group = "user"),
        .run = run_join,
    },
    {.name = NULL},
};
