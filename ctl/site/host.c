/* Installs a site agent that runs on this machine, outside the cluster.
 *
 * At a tutti site, the agent gets a client certificate, which it renews and which follows a CA
 * rotation. Managed Kubernetes services do not all issue client certificates, so there it gets a
 * kubeconfig with a ServiceAccount token. The administrator's credentials are never copied. The
 * hub's token is consumed last, after the site has accepted the agent's credentials. A running
 * agent reloads its credentials, so they are replaced only after the hub has accepted the token. */
#include <errno.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/client/credentials.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "ctl/site/site_join.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"

#ifndef __GLIBC__
extern char **environ;
#endif

#define SERVICE        "tuttid-site"
#define SERVICE_DIR    "/var/lib/tutti-site"
#define SERVICE_CONFIG "/etc/tutti/site.conf"
#define CLUSTER_ID     "cluster-id" /* file with the UID of the namespace kube-system */
enum { TEXT_SIZE_MAX = 4 << 20, WAIT_MS = 60000, POLL_MS = 100 };

char *site_server_urls(const struct tt_kubeconfig *config, const char *separator)
{
    TT_AUTO_BUF struct tt_buf urls;
    tt_buf_init(&urls, TEXT_SIZE_MAX);
    for (uint32_t i = 0; i < config->endpoint_count; i++) {
        const struct tt_endpoint *server = &config->endpoint[i];
        bool is_v6 = strchr(server->host, ':') != NULL;
        tt_buf_printf(&urls, "%shttps://%s%s%s:%u%s", i > 0 ? separator : "", is_v6 ? "[" : "",
                      server->host, is_v6 ? "]" : "", server->port,
                      config->path != NULL ? config->path : "");
    }
    return tt_str_xdup(tt_buf_view(&urls));
}

static int join_hub(struct site_join *join, const char *dir, struct tt_err *err)
{
    TT_AUTO_FREE char *hub_dir = tt_xasprintf("%s/hub", dir);
    join->hub.out = hub_dir;
    int r = ctl_join_to_directory(&join->hub, err);
    join->hub.out = NULL;
    return r;
}

/* ---- a certificate from a tutti site ---- */

static int join_with_certificate(struct site_join *join, const char *dir, struct tt_buf *options,
                                 struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    TT_AUTO_FREE char *servers = site_server_urls(ctl_session_kubeconfig(join->session), ",");
    TT_AUTO_FREE char *out = tt_xasprintf("%s/local", dir);
    struct ctl_joining local = {.server = servers, .name = SITE_USER, .out = out};
    struct tt_api_result issued = {.status = 0};
    const struct ctl_request request = {
        .method = "POST",
        .path = TT_STR("/tutti/v1/invitations"),
        .body = TT_STR("{\"name\":\"" SITE_USER "\",\"ttlSeconds\":300}")};
    int r = ctl_send_json(join->session, &request, &response, err);
    if (r == TT_OK) {
        tt_buf_init(&local.token_text, TEXT_SIZE_MAX);
        tt_buf_str(&local.token_text, tt_json_get_str(yyjson_doc_get_root(response.doc), "token"));
        r = tt_join_token_parse(tt_buf_view(&local.token_text), &local.token, err);
    }
    if (r == TT_OK) {
        r = ctl_join_request(&local, &issued, err);
    }
    r = r != TT_OK ? TT_WRAP(err, r, "issue a certificate for the site's user \"" SITE_USER "\"")
                   : join_hub(join, dir, err);
    if (r == TT_OK) {
        r = ctl_join_save(&local, &issued, err);
    }
    tt_pki_buf_wipe(&issued.body);
    ctl_join_fini(&local);
    tt_buf_printf(options, "server = %s\npki = %s\n", servers, out);
    return r;
}

/* ---- a ServiceAccount token ---- */

/* Appends the token, once the site's token controller has issued it. */
static int wait_for_token(struct site_join *join, struct tt_buf *text, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS;
    int r = site_apply_token_secret(join, err);
    while (r == TT_OK) {
        r = ctl_get(join->session,
                    TT_STR("/api/v1/namespaces/" SITE_AGENT "/secrets/" SITE_AGENT "-token"),
                    &response, err);
        struct tt_str token = tt_json_get_str(yyjson_doc_get_root(response.doc), "data.token");
        char *at = token.len > 0 ? tt_buf_reserve(text, token.len) : NULL;
        ptrdiff_t size = at != NULL ? tt_base64_decode(token, at, token.len) : 0;
        if (size > 0) {
            text->len += (size_t)size;
            return TT_OK;
        }
        if (r == TT_OK && tt_clock_ms(tt_clock_real()) >= deadline_ms) {
            return TT_FAIL(err, TT_ETIMEOUT,
                           "the site issued no token for the Secret " SITE_AGENT "/" SITE_AGENT
                           "-token: check its controller manager, or use --image");
        }
        uv_sleep(POLL_MS);
    }
    return r;
}

static void write_field(struct tt_buf *text, const char *name, const char *value)
{
    if (value != NULL) {
        tt_buf_printf(text, "    %s: ", name);
        tt_json_quote(text, tt_str_c(value));
        tt_buf_char(text, '\n');
    }
}

static void write_cluster(struct tt_buf *text, const struct tt_kubeconfig *admin)
{
    struct tt_kubeconfig first = *admin;
    first.endpoint_count = 1;
    TT_AUTO_FREE char *server = site_server_urls(&first, "");
    tt_buf_c(text, "clusters:\n- name: site\n  cluster:\n");
    write_field(text, "server", server);
    write_field(text, "tls-server-name", admin->server_name);
    write_field(text, "proxy-url", admin->credentials->tls.proxy_url);
    if (admin->credentials->tls.is_insecure) {
        tt_buf_c(text, "    insecure-skip-tls-verify: true\n");
    }
    if (admin->ca_pem != NULL) {
        tt_buf_c(text, "    certificate-authority-data: ");
        site_write_base64(text, tt_str_c(admin->ca_pem));
        tt_buf_char(text, '\n');
    }
}

/* Checks that the server accepts the token. An authenticating proxy may reject it. */
static int verify_kubeconfig(const char *path, struct tt_err *err)
{
    const struct ctl_common common = {.kubeconfig.path = path};
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    int r = ctl_session_open(&common, &session, err);
    if (r == TT_OK) {
        r = ctl_get(session, TT_STR("/api"), &response, err);
    }
    return r != TT_OK ? TT_WRAP(err, r,
                                "test the agent's ServiceAccount token (if the server is an "
                                "authenticating proxy, use --image)")
                      : r;
}

static int join_with_kubeconfig(struct site_join *join, const char *dir, struct tt_buf *options,
                                struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/site.kubeconfig", dir);
    TT_AUTO_FREE char *candidate = tt_xasprintf("%s.new", path);
    struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_c(&text, "apiVersion: v1\nkind: Config\ncurrent-context: site\n"
                    "contexts: [{name: site, context: {cluster: site, user: " SITE_AGENT "}}]\n");
    write_cluster(&text, ctl_session_kubeconfig(join->session));
    tt_buf_c(&text, "users:\n- name: " SITE_AGENT "\n  user:\n    token: ");
    int r = wait_for_token(join, &text, err);
    tt_buf_char(&text, '\n');
    if (r == TT_OK) {
        r = tt_buf_ok(&text) ? tt_file_write_atomic(candidate, tt_buf_view(&text), 0600, err)
                             : TT_TOO_LARGE(err, "the kubeconfig");
    }
    if (r == TT_OK) {
        r = verify_kubeconfig(candidate, err);
        (void)unlink(candidate); /* no agent reads it */
    }
    if (r == TT_OK) {
        r = join_hub(join, dir, err);
    }
    if (r == TT_OK) {
        r = tt_file_write_atomic(path, tt_buf_view(&text), 0600, err);
    }
    tt_pki_buf_wipe(&text);
    tt_buf_printf(options, "kubeconfig = %s\n", path);
    return r;
}

/* ---- an existing installation ---- */

static char *config_path(const struct site_join *join, const char *dir)
{
    return join->out != NULL ? tt_xasprintf("%s/site.conf", dir) : tt_xstrdup(SERVICE_CONFIG);
}

/* Compares the cluster IDs, or the site names if either ID is unknown. */
static bool is_same_cluster(const struct site_join *join, const char *dir)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/" CLUSTER_ID, dir);
    TT_AUTO_FREE char *certificate = tt_xasprintf("%s/hub/%s.crt", dir, join->hub.name);
    TT_AUTO_BUF struct tt_buf id = {.ptr = NULL};
    if (join->cluster_id[0] != '\0' && tt_file_read(path, TEXT_SIZE_MAX, &id, NULL) == TT_OK &&
        id.len > 0) {
        return tt_str_eq_c(tt_buf_view(&id), join->cluster_id);
    }
    return !join->hub.is_first_join && tt_path_exists(certificate);
}

int site_host_check_cluster(struct site_join *join, struct tt_err *err)
{
    const char *dir = join->out != NULL ? join->out : SERVICE_DIR;
    TT_AUTO_FREE char *config = config_path(join, dir);
    if (!tt_path_exists(config) || is_same_cluster(join, dir)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EEXISTS,
                   "%s is for another cluster than the context \"%s\": change --context or --out; "
                   "if the site was rebuilt, stop its agent and delete that file",
                   config, ctl_session_kubeconfig(join->session)->context);
}

/* ---- the service ---- */

int site_host_check_service(struct tt_err *err)
{
    if (geteuid() == 0 && tt_path_exists("/run/systemd/system")) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "starting the service " SERVICE
                   " requires root and systemd: to run the agent in the cluster, use --image; to "
                   "start it yourself, use --out");
}

static int systemctl(const char *verb, struct tt_err *err)
{
    char program[] = "systemctl", unit[] = SERVICE;
    TT_AUTO_FREE char *word = tt_xstrdup(verb);
    char *argv[] = {program, word, unit, NULL};
    pid_t pid = 0;
    int status = 0;
    int cause = posix_spawnp(&pid, program, NULL, NULL, argv, environ);
    if (cause != 0) {
        return TT_FAIL_ERRNO(err, cause, "run systemctl");
    }
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0
               ? TT_OK
               : TT_FAIL(err, TT_EINTERNAL,
                         "\"systemctl %s " SERVICE "\" failed: check that the tutti package is "
                         "installed, and read the service's log",
                         verb);
}

static int write_config(const struct site_join *join, const char *dir, struct tt_str options,
                        struct tt_err *err)
{
    TT_AUTO_FREE char *path = config_path(join, dir);
    TT_AUTO_FREE char *id_path = tt_xasprintf("%s/" CLUSTER_ID, dir);
    int r = join->out != NULL ? TT_OK : tt_dir_create("/etc/tutti", 0755, err);
    if (r == TT_OK) {
        r = tt_file_write_atomic(id_path, tt_str_c(join->cluster_id), 0644, err);
    }
    if (r == TT_OK) {
        r = tt_file_write_atomic(path, options, 0644, err);
    }
    if (r == TT_OK && join->out != NULL) {
        ctl_print("wrote %s\nnext: start the site agent with \"tuttid site --config %s\"\n", path,
                  path);
    }
    return r;
}

static int start_service(struct tt_err *err)
{
    int r = systemctl("restart", err);
    if (r == TT_OK) {
        ctl_print("started the service " SERVICE "\n");
    }
    return r;
}

int site_host_install(struct site_join *join, struct tt_err *err)
{
    const char *given = join->out != NULL ? join->out : SERVICE_DIR;
    char dir[PATH_MAX];
    /* Enabling fails without the tutti package, and has no effect without the configuration. */
    int r = join->out == NULL ? systemctl("enable", err) : TT_OK;
    if (r == TT_OK) {
        r = tt_dir_create(given, 0700, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (realpath(given, dir) == NULL) {
        return TT_FAIL_ERRNO(err, errno, "resolve %s", given);
    }
    TT_AUTO_BUF struct tt_buf options;
    tt_buf_init(&options, TEXT_SIZE_MAX);
    tt_buf_printf(&options, "name = %s\nhub = %s\nhub-pki = %s/hub\n", join->hub.name,
                  join->hub.server, dir);
    r = join->has_user ? join_with_certificate(join, dir, &options, err)
                       : join_with_kubeconfig(join, dir, &options, err);
    if (r == TT_OK) {
        r = write_config(join, dir, tt_buf_view(&options), err);
    }
    if (r == TT_OK) {
        r = site_apply_name(join, err);
    }
    return r == TT_OK && join->out == NULL ? start_service(err) : r;
}
