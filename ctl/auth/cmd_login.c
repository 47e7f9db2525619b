/* tuttictl login, logout and credential.
 *
 * A sign-in generates a key and obtains a certificate for it. Next to the kubeconfig FILE, the
 * directory FILE.tutti holds the sign-in's settings, the CA bundle and the current ExecCredential.
 * The kubeconfig runs `tuttictl credential`, which prints that file, after signing in again if it
 * has expired. A lock makes concurrent clients share one sign-in.
 *
 * Failure: a failed sign-in leaves the previous files unchanged. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/rng.h"
#include "ctl/auth/browser.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"

#define MARKER       "# Written by \"tuttictl login\", which replaces this file.\n"
#define EXEC_VERSION "client.authentication.k8s.io/v1"
enum { TEXT_SIZE_MAX = 256 << 10, SECRET_SIZE = 48, MARGIN_MS = 30000, DEVICE_WAIT_S = 900 };

struct login {
    /* Options; the strings may be NULL. */
    const char *server, *ca, *issuer, *token_file, *namespace, *kubeconfig;
    uint64_t port;
    bool device;
    /* State. */
    struct tt_arena *arena;
    const char *dir;
    bool keeps_kubeconfig; /* another program has edited it */
    bool is_plugin;        /* a client started the sign-in, possibly in the background */
    struct ctl_session *session;
    struct tt_buf csr, key;
    struct ctl_response response; /* of the last step */
};

static const char *path_of(const struct login *login, const char *name)
{
    return tt_arena_printf(login->arena, "%s/%s", login->dir, name);
}

static const char *absolute(struct login *login, const char *path)
{
    char cwd[PATH_MAX];
    return path[0] == '/' || getcwd(cwd, sizeof cwd) == NULL
               ? path
               : tt_arena_printf(login->arena, "%s/%s", cwd, path);
}

/* Returns the contents of a file, NUL-terminated, or NULL. */
static const char *read_text(struct login *login, const char *path, struct tt_err *err)
{
    struct tt_buf buf = {0};
    int r = tt_file_read(path, TEXT_SIZE_MAX, &buf, err);
    const char *text =
        r == TT_OK ? tt_arena_strndup(login->arena, buf.len ? buf.ptr : "", buf.len) : NULL;
    tt_pki_buf_wipe(&buf);
    return text;
}

static yyjson_val *read_json(struct login *login, const char *name)
{
    yyjson_doc *doc = NULL;
    const char *text = read_text(login, path_of(login, name), NULL);
    return text != NULL && tt_json_read(login->arena, tt_str_c(text), &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

/* Writes and wipes `text`. */
static int write_text(const char *path, struct tt_buf *text, struct tt_err *err)
{
    int r = tt_file_write_atomic(path, tt_buf_view(text), 0600, err);
    tt_pki_buf_wipe(text);
    return r;
}

/* ---- the flows ---- */

/* Returns a string member of the last response, or "". */
static const char *member(const struct login *login, const char *name)
{
    const char *text = yyjson_get_str(tt_json_get(yyjson_doc_get_root(login->response.doc), name));
    return text != NULL ? text : "";
}

/* Sends a step. `pairs` holds the names and values of its members, and ends with NULL. */
static int send_step(struct login *login, const char *step, const char *const *pairs,
                     struct tt_err *err)
{
    struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&body, TEXT_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "step", step);
    tt_json_c(&w, "issuer", login->issuer);
    tt_json_str(&w, "csr", tt_buf_view(&login->csr));
    for (; *pairs != NULL; pairs += 2) {
        tt_json_c(&w, pairs[0], pairs[1]);
    }
    tt_json_object_end(&w);
    const struct ctl_request request = {
        .method = "POST", .path = TT_STR("/tutti/v1/login"), .body = tt_buf_view(&body)};
    int r = ctl_send_json(login->session, &request, &login->response, err);
    tt_pki_buf_wipe(&body);
    if (r == TT_OK) {
        login->issuer = tt_arena_printf(login->arena, "%s", member(login, "issuer"));
    }
    return r;
}

/* Prints text that the provider chose, without control characters. */
static void prompt(const char *label, const char *text)
{
    TT_AUTO_BUF struct tt_buf line;
    tt_buf_init(&line, TEXT_SIZE_MAX);
    (void)ctl_write_printable(&line, tt_str_c(text));
    (void)fprintf(stderr, "%s\n  %.*s\n", label, TT_STR_ARG(tt_buf_view(&line)));
}

static void random_text(char out[SECRET_SIZE])
{
    uint8_t bytes[32];
    tt_random_bytes(bytes, sizeof bytes);
    (void)tt_base64url_encode(bytes, sizeof bytes, out);
}

/* Shows the URL. A plugin opens no browser while an earlier prompt is unanswered, because a client
 * that retries in the background would otherwise open tabs without limit. */
static int show_url(struct login *login, const char *url, struct tt_err *err)
{
    if (login->is_plugin && tt_path_exists(path_of(login, "unanswered"))) {
        prompt("The previous sign-in was not completed. To sign in, visit:", url);
        return TT_OK;
    }
    int r = tt_file_write_atomic(path_of(login, "unanswered"), TT_STR(""), 0600, err);
    if (r == TT_OK) {
        prompt("Sign in with your browser. If it does not open, visit:", url);
        ctl_browser_open(url);
    }
    return r;
}

static int browser_flow(struct login *login, struct tt_err *err)
{
    char verifier[SECRET_SIZE], challenge[SECRET_SIZE], state[SECRET_SIZE], nonce[SECRET_SIZE];
    uint8_t digest[SHA256_DIGEST_LENGTH];
    random_text(verifier);
    random_text(state);
    random_text(nonce);
    (void)tt_base64url_encode(SHA256((uint8_t *)verifier, strlen(verifier), digest), sizeof digest,
                              challenge);
    uint16_t port = (uint16_t)login->port;
    int fd = -1;
    int r = ctl_redirect_listen(&port, &fd, err);
    if (r != TT_OK) {
        return r;
    }
    const char *uri = tt_arena_printf(login->arena, "http://127.0.0.1:%u/callback", port);
    const char *first[] = {
        "state", state, "codeChallenge", challenge, "nonce", nonce, "redirectURI", uri, NULL};
    struct tt_str code = TT_STR("");
    r = send_step(login, "Authorize", first, err);
    if (r == TT_OK) {
        r = show_url(login, member(login, "url"), err);
    }
    if (r == TT_OK) {
        r = ctl_redirect_receive(fd, state, login->arena, &code, err);
    }
    if (r == TT_OK) {
        (void)unlink(path_of(login, "unanswered")); /* if it stays, only the URL is shown */
    }
    (void)close(fd);
    const char *second[] = {"code",
                            tt_arena_strndup(login->arena, code.ptr, code.len),
                            "codeVerifier",
                            verifier,
                            "nonce",
                            nonce,
                            "redirectURI",
                            uri,
                            NULL};
    return r != TT_OK ? r : send_step(login, "Code", second, err);
}

static int device_flow(struct login *login, struct tt_err *err)
{
    int r = send_step(login, "Device", (const char *[]){NULL}, err);
    if (r != TT_OK) {
        return r;
    }
    prompt("On any device, visit:", member(login, "url"));
    prompt("Enter or confirm this code:", member(login, "userCode"));
    const char *pairs[] = {"deviceCode",
                           tt_arena_printf(login->arena, "%s", member(login, "deviceCode")), NULL};
    int64_t given = tt_json_get_i64(yyjson_doc_get_root(login->response.doc), "intervalSeconds", 0);
    unsigned interval_s = given >= 1 && given <= 60 ? (unsigned)given : 5;
    for (unsigned waited_s = 0; waited_s < DEVICE_WAIT_S; waited_s += interval_s) {
        (void)sleep(interval_s);
        r = send_step(login, "DeviceCode", pairs, err);
        if (r != TT_OK || member(login, "pending")[0] == '\0') {
            return r;
        }
        interval_s += strcmp(member(login, "pending"), "slow_down") == 0 ? 5 : 0;
    }
    return TT_FAIL(err, TT_ETIMEOUT, "the code was not confirmed within 15 minutes");
}

static int token_flow(struct login *login, struct tt_err *err)
{
    bool is_stdin = strcmp(login->token_file, "-") == 0;
    const char *text = read_text(login, is_stdin ? "/dev/stdin" : login->token_file, err);
    if (text == NULL) {
        return TT_WRAP(err, TT_EBADREQUEST, "--token-file");
    }
    struct tt_str token = tt_str_trim(tt_str_c(text));
    const char *pairs[] = {"token", tt_arena_strndup(login->arena, token.ptr, token.len), NULL};
    login->token_file = is_stdin ? "-" : absolute(login, login->token_file);
    return send_step(login, "Token", pairs, err);
}

/* ---- files ---- */

static int save_credential(struct login *login, struct tt_err *err)
{
    struct tt_pki_info info;
    int r = tt_pki_cert_info(tt_str_c(member(login, "certificate")), &info, err);
    if (r == TT_OK) {
        r = tt_file_write_atomic(path_of(login, "ca.crt"), tt_str_c(member(login, "ca")), 0644,
                                 err);
    }
    if (r != TT_OK) {
        return r;
    }
    char expiry[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(info.not_after_ms - MARGIN_MS, expiry);
    struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "apiVersion", EXEC_VERSION);
    tt_json_c(&w, "kind", "ExecCredential");
    tt_json_object(&w, "status");
    tt_json_c(&w, "expirationTimestamp", expiry);
    tt_json_c(&w, "clientCertificateData", member(login, "certificate"));
    tt_json_str(&w, "clientKeyData", tt_buf_view(&login->key));
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    return write_text(path_of(login, "credential.json"), &text, err);
}

static int sign_in(struct login *login, struct tt_err *err)
{
    /* An empty kubeconfig presents no credential, and cannot run this command recursively. */
    const struct ctl_common common = {
        .kubeconfig = {.path = "/dev/null", .server = login->server, .ca_file = login->ca}};
    int r = ctl_session_open(&common, &login->session, err);
    if (r == TT_OK) {
        r = tt_pki_csr_new(&login->csr, &login->key, err);
    }
    if (r == TT_OK) {
        r = (login->token_file ? token_flow
             : login->device   ? device_flow
                               : browser_flow)(login, err);
    }
    return r != TT_OK ? r : save_credential(login, err);
}

static int save_settings(const struct login *login, struct tt_err *err)
{
    struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "server", login->server);
    tt_json_c(&w, "issuer", login->issuer);
    tt_json_c(&w, "tokenFile", login->token_file);
    tt_json_c(&w, "namespace", login->namespace);
    tt_json_u64(&w, "port", login->port);
    tt_json_bool(&w, "device", login->device);
    tt_json_object_end(&w);
    return write_text(path_of(login, "settings.json"), &text, err);
}

/* Takes the options that were not given from the previous sign-in. */
static int load_settings(struct login *login, struct tt_err *err)
{
    yyjson_val *root = read_json(login, "settings.json");
    login->server = yyjson_get_str(tt_json_get(root, "server"));
    if (login->server == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s has no previous sign-in: run \"tuttictl login --server URL --ca FILE\"",
                       login->kubeconfig);
    }
    login->ca = login->ca ? login->ca : path_of(login, "ca.crt");
    login->issuer = login->issuer ? login->issuer : yyjson_get_str(tt_json_get(root, "issuer"));
    login->port = login->port ? login->port : (uint64_t)tt_json_get_i64(root, "port", 0);
    if (login->namespace == NULL) {
        login->namespace = yyjson_get_str(tt_json_get(root, "namespace"));
    }
    if (!login->device && login->token_file == NULL) {
        login->device = yyjson_is_true(tt_json_get(root, "device"));
        login->token_file = yyjson_get_str(tt_json_get(root, "tokenFile"));
    }
    return TT_OK;
}

static void add_line(struct tt_buf *text, const char *start, const char *value)
{
    tt_buf_c(text, start);
    tt_json_quote(text, tt_str_c(value));
    tt_buf_char(text, '\n');
}

static int save_kubeconfig(struct login *login, const char *cluster, struct tt_err *err)
{
    char program[PATH_MAX];
    size_t size = sizeof program;
    struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    add_line(&text, MARKER "apiVersion: v1\nkind: Config\ncurrent-context: ", cluster);
    add_line(&text, "clusters:\n- name: ", cluster);
    add_line(&text, "  cluster:\n    server: ", login->server);
    add_line(&text, "    certificate-authority: ", path_of(login, "ca.crt"));
    add_line(&text, "contexts:\n- name: ", cluster);
    add_line(&text, "  context:\n    cluster: ", cluster);
    add_line(&text, "    namespace: ", login->namespace != NULL ? login->namespace : "default");
    const char *user = tt_arena_printf(login->arena, "%s-%s", cluster, login->issuer);
    add_line(&text, "    user: ", user);
    add_line(&text, "users:\n- name: ", user);
    add_line(&text, "  user:\n    exec:\n      apiVersion: ", EXEC_VERSION);
    add_line(&text, "      interactiveMode: Never\n      command: ",
             uv_exepath(program, &size) == 0 ? program : "tuttictl");
    add_line(&text, "      args:\n      - credential\n      - --kubeconfig\n      - ",
             login->kubeconfig);
    return write_text(login->kubeconfig, &text, err);
}

/* ---- commands ---- */

static int log_in(struct login *login, struct tt_err *err)
{
    int r = login->server == NULL ? load_settings(login, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (strstr(login->server, "://") == NULL) {
        login->server = tt_arena_printf(login->arena, "https://%s", login->server);
    }
    struct tt_pki_info info;
    r = sign_in(login, err);
    if (r == TT_OK) {
        r = tt_pki_cert_info(tt_str_c(member(login, "certificate")), &info, err);
    }
    if (r == TT_OK) {
        r = save_settings(login, err);
    }
    if (r == TT_OK && !login->keeps_kubeconfig) {
        r = save_kubeconfig(login, info.identity.cluster, err);
    }
    if (r != TT_OK) {
        return r;
    }
    char expiry[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(info.not_after_ms, expiry);
    ctl_print("signed in as %s until %s\n", info.identity.name, expiry);
    for (uint32_t i = 0; i < info.identity.group_count; i++) {
        ctl_print("  group %s\n", info.identity.groups[i]);
    }
    ctl_print("kubeconfig: %s\n", login->kubeconfig);
    return TT_OK;
}

static int print_credential(struct login *login, struct tt_err *err)
{
    uint64_t expires_ms = 0;
    yyjson_val *root = read_json(login, "credential.json");
    if (!tt_time_parse(tt_json_get_str(root, "status.expirationTimestamp"), &expires_ms) ||
        expires_ms <= tt_clock_wall_ms(tt_clock_real())) {
        login->is_plugin = true;
        int r = load_settings(login, err);
        if (r == TT_OK && login->token_file != NULL && strcmp(login->token_file, "-") == 0) {
            r = TT_FAIL(err, TT_EUNAUTHORIZED,
                        "the sign-in has ended: run \"tuttictl login\" with a new token");
        }
        if (r == TT_OK) {
            r = sign_in(login, err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    const char *text = read_text(login, path_of(login, "credential.json"), err);
    ctl_print("%s\n", text != NULL ? text : "");
    return text != NULL ? TT_OK : TT_EIO;
}

static int log_out(struct login *login, struct tt_err *err)
{
    if (unlink(path_of(login, "credential.json")) != 0 && errno != ENOENT) {
        return TT_FAIL_ERRNO(err, errno, "remove the credential in %s", login->dir);
    }
    ctl_print("signed out\n");
    return TT_OK;
}

/* Chooses the kubeconfig and its directory. */
static int locate(struct login *login, struct tt_err *err)
{
    const char *list = getenv("KUBECONFIG"), *home = getenv("HOME");
    if (login->kubeconfig == NULL) {
        login->kubeconfig =
            list != NULL && list[0] != '\0'
                ? tt_arena_strndup(login->arena, list, strcspn(list, ":"))
                : tt_arena_printf(login->arena, "%s/.kube/config", home != NULL ? home : ".");
    }
    login->kubeconfig = absolute(login, login->kubeconfig);
    login->dir = tt_arena_printf(login->arena, "%s.tutti", login->kubeconfig);
    return login->port > UINT16_MAX || (login->device && login->token_file != NULL)
               ? TT_FAIL(err, TT_EBADREQUEST,
                         "--port must be at most 65535, and --device excludes --token-file")
               : TT_OK;
}

static int run_locked(struct login *login, int (*action)(struct login *login, struct tt_err *err),
                      struct tt_err *err)
{
    int r = locate(login, err);
    const char *old = read_text(login, login->kubeconfig, NULL);
    bool is_free = old != NULL ? old[0] == '\0' || strncmp(old, MARKER, strlen(MARKER)) == 0
                               : !tt_path_exists(login->kubeconfig);
    if (r == TT_OK && action == log_in && login->server != NULL && !is_free) {
        r = TT_FAIL(err, TT_EEXISTS,
                    "%s has other contents: choose another file with --kubeconfig, and add it to "
                    "$KUBECONFIG",
                    login->kubeconfig);
    }
    login->keeps_kubeconfig = !is_free;
    if (r == TT_OK) {
        r = tt_dir_create(login->dir, 0700, err);
    }
    if (r != TT_OK) {
        return r;
    }
    int fd = open(login->dir, O_RDONLY | O_CLOEXEC);
    r = fd >= 0 && flock(fd, LOCK_EX) == 0 ? action(login, err)
                                           : TT_FAIL_ERRNO(err, errno, "lock %s", login->dir);
    (void)close(fd);
    return r;
}

static int run(const struct ctl_args *args, struct tt_err *err)
{
    struct login *login = args->state;
    const char *name = args->command->name;
    TT_AUTO(tt_arena) arena = login->arena = tt_arena_new(64 << 10, 64 << 20);
    tt_arena_hold_secret(arena);
    int r = run_locked(login,
                       strcmp(name, "login") == 0    ? log_in
                       : strcmp(name, "logout") == 0 ? log_out
                                                     : print_credential,
                       err);
    ctl_response_fini(&login->response);
    ctl_session_free(login->session);
    tt_buf_fini(&login->csr);
    tt_pki_buf_wipe(&login->key);
    return r;
}

#define KUBECONFIG_OPTION                                                                          \
    CTL_OPTION(struct login, kubeconfig, "kubeconfig", 0, "FILE",                                  \
               "Kubeconfig of the sign-in (default: $KUBECONFIG, or ~/.kube/config)")

static const struct ctl_option login_options[] = {
    CTL_OPTION(struct login, server, "server", 's', "URL",
               "URL of a server (default: the settings of the previous sign-in)"),
    CTL_OPTION(struct login, ca, "ca", 0, "FILE", "CA certificate of the cluster (ca.crt)"),
    CTL_OPTION(struct login, issuer, "issuer", 0, "NAME",
               "OIDCIssuer to use, if there are several"),
    CTL_OPTION(struct login, device, "device", 0, NULL,
               "Confirm a code on another device instead of opening a browser"),
    CTL_OPTION(struct login, token_file, "token-file", 0, "FILE",
               "Exchange the OIDC token of a CI job in FILE, or - for standard input"),
    CTL_OPTION(struct login, port, "port", 0, "PORT",
               "Local port to which the browser returns (default: any free port)"),
    CTL_OPTION(struct login, namespace, "namespace", 'n', "NAME",
               "Default namespace of the context"),
    KUBECONFIG_OPTION,
    {.name = NULL},
};
static const struct ctl_option file_options[] = {KUBECONFIG_OPTION, {.name = NULL}};

const struct ctl_command ctl_login_commands[] = {
    {
        .name = "login",
        .usage = "[--server URL --ca FILE] [--device | --token-file FILE] [OPTIONS]",
        .summary = "Sign in with an identity provider, and write a kubeconfig.",
        .help = "The cluster issues a short-lived certificate for a key that never leaves this\n"
                "machine. When it expires, tuttictl and kubectl start a new sign-in.\n\n"
                "Examples:\n"
                "  tuttictl login --server https://10.0.0.1:6443 --ca ca.crt\n"
                "  tuttictl login --device\n"
                "  tuttictl login -s https://10.0.0.1:6443 --ca ca.crt --token-file token",
        .options = login_options,
        .state = CTL_ZERO_STATE(struct login),
        .run = run,
    },
    {
        .name = "logout",
        .usage = "[--kubeconfig FILE]",
        .summary = "Delete the key and certificate of a sign-in.",
        .help = "Examples:\n  tuttictl logout",
        .options = file_options,
        .state = CTL_ZERO_STATE(struct login),
        .run = run,
    },
    {
        .name = "credential",
        .usage = "[--kubeconfig FILE]",
        .summary = "Print the credential of a sign-in, as a kubectl exec plugin.",
        .help = "The kubeconfig that \"tuttictl login\" writes runs this command. It signs in\n"
                "again if the certificate has expired. The output contains the private key.\n\n"
                "Examples:\n  tuttictl credential --kubeconfig ~/.kube/config",
        .options = file_options,
        .state = CTL_ZERO_STATE(struct login),
        .run = run,
    },
    {.name = NULL},
};
