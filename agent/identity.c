/* Join runs without a client certificate and verifies the CA by the fingerprint in the token. The
 * response contains the certificate and the CA, which is trusted from its file afterwards.
 *
 * Renewal happens long before expiry, uses a new key and authenticates with the current
 * certificate. An expired certificate cannot authenticate, so a node proves that it has the
 * certificate's key and receives a new certificate for that key (docs/adr/0333). If the servers
 * refuse, an administrator must act, and the log message explains how. */
#include "agent/identity.h"

#include <stdio.h>

#include "agent/request.h"
#include "agent/revoked.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/log.h"
#include "lib/json/json.h"
#include "lib/tls/context.h"
#include "lib/tls/join_token.h"
#include "lib/tls/pki.h"
#include "lib/tls/reissue/possession.h"

enum {
    BODY_MAX = 64 << 10,
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 1 << 20,
    CERT_MODE = 0644,
    KEY_MODE = 0600,
    JOIN_TIMEOUT_MS = 60000,
    TOKEN_FILE_MAX = 4096,
    REISSUE_RETRY_MS = 10000,
    STATUS_INTERVAL_MS = 15000,
    STATUS_SOON_MS = 2000, /* after a step of a CA rotation */
    REMIND_MS = 600000,    /* log interval for errors needing an administrator */
};

struct identity_files identity_files_of(const struct agent_options *o)
{
    return (struct identity_files){.role = TT_IDENTITY_AGENT,
                                   .name = o->name,
                                   .cert_path = o->cert_path,
                                   .key_path = o->key_path,
                                   .ca_path = o->ca_path};
}

/* Adds `ca` to the trusted bundle. A site's administrators are not notified when the hub rotates
 * its CA, so the new CA is trusted alongside the old one, whose servers announce it. */
static int add_ca(const struct identity_files *files, struct tt_str ca, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf known = {0};
    TT_AUTO_BUF struct tt_buf both = {0};
    int r = tt_file_read(files->ca_path, TT_PKI_PEM_SIZE_MAX, &known, err);
    if (r == TT_OK) {
        r = tt_pki_bundle(tt_buf_view(&known), ca, &both, err);
    }
    return r == TT_OK && !tt_str_eq(tt_buf_view(&known), tt_buf_view(&both))
               ? tt_file_write_atomic(files->ca_path, tt_buf_view(&both), CERT_MODE, err)
               : r;
}

static int prove_possession(const struct identity_files *files, struct tt_buf *ret_csr,
                            struct tt_err *err)
{
    struct tt_buf key = {0};
    int r = tt_file_read(files->key_path, TT_PKI_PEM_SIZE_MAX, &key, err);
    if (r == TT_OK) {
        r = tt_possession_prove(tt_buf_view(&key), ret_csr, err);
    }
    tt_pki_buf_wipe(&key);
    return r;
}

/* Verifies that a CA in `ca` issued `cert` for the current key, so that a bad response cannot
 * replace the certificate that the node needs for its next attempt. Then trusts `ca` too, because
 * the node may have missed a rotation. TLS has authenticated the server with the CA file. */
static int accept_reissued(const struct identity_files *files, struct tt_str cert, struct tt_str ca,
                           struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf csr = {0};
    struct tt_peer_identity identity;
    int r = prove_possession(files, &csr, err);
    if (r == TT_OK && tt_possession_verify(ca, cert, tt_buf_view(&csr), &identity, NULL)) {
        r = TT_FAIL(err, TT_EPROTO, "the new certificate does not match %s and the server's CA",
                    files->key_path);
    }
    return r != TT_OK ? r : add_ca(files, ca, err);
}

/* Stores the certificate in `response`. An empty `key_pem` keeps the current key. */
static int save(const struct identity_files *files, struct tt_str response, struct tt_str key_pem,
                bool with_ca, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_parse(arena, response, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "invalid response from the server");
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    struct tt_str cert = tt_json_mut_get_str(root, "certificate");
    struct tt_str ca = tt_json_mut_get_str(root, "ca");
    struct tt_pki_info info;
    r = tt_pki_cert_info(cert, &info, err);
    if (r == TT_OK && (info.identity.role != files->role ||
                       strcmp(info.identity.name, files->name) != 0 || ca.len == 0)) {
        r = TT_FAIL(err, TT_EPROTO, "the server returned a certificate for %s", info.identity.uri);
    }
    if (r == TT_OK && with_ca) {
        r = tt_file_write_atomic(files->ca_path, ca, CERT_MODE, err);
    } else if (r == TT_OK && files->role == TT_IDENTITY_SITE) {
        r = add_ca(files, ca, err);
    }
    if (r == TT_OK) {
        r = key_pem.len > 0 ? tt_file_write_atomic(files->key_path, key_pem, KEY_MODE, err)
                            : accept_reissued(files, cert, ca, err);
    }
    return r == TT_OK ? tt_file_write_atomic(files->cert_path, cert, CERT_MODE, err) : r;
}

static void write_body(struct tt_buf *body, const char *token, const char *name, struct tt_str csr)
{
    struct tt_json_writer json;
    tt_json_begin(&json, body);
    tt_json_object(&json, NULL);
    if (token != NULL) {
        tt_json_c(&json, "token", token);
        tt_json_c(&json, "name", name);
    }
    tt_json_str(&json, "csr", csr);
    tt_json_object_end(&json);
}

/* ---- joining ---- */

static int send_join_request(const struct agent_options *o, struct tt_tls_context *tls,
                             struct tt_str body, struct tt_api_result *ret_result,
                             struct tt_err *err)
{
    struct tt_kubeconfig servers = {.endpoint_count = o->endpoint_count};
    memcpy(servers.endpoint, o->endpoint, sizeof servers.endpoint);
    const struct tt_api_client_config config = {.kubeconfig = &servers,
                                                .tls = tls,
                                                .user_agent = "tuttid-agent",
                                                .timeout_ms = JOIN_TIMEOUT_MS};
    TT_AUTO(tt_api_blocking) client = NULL;
    int r = tt_api_blocking_new(&config, &client, err);
    return r == TT_OK ? tt_api_blocking_call(client, "POST", TT_STR("/tutti/v1/join"), body,
                                             ret_result, err)
                      : r;
}

/* Joins the cluster. `text` is the token in text form and is sent unchanged. */
static int join_with(const struct agent_options *o, const struct tt_join_token *token,
                     const char *text, struct tt_err *err)
{
    struct tt_tls_context *tls = NULL;
    struct tt_buf csr = {.ptr = NULL};
    struct tt_buf key = {.ptr = NULL};
    struct tt_api_result result = {.status = 0};
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, BODY_MAX);
    const struct tt_tls_config config = {.alpn = "h2", .pinned_ca_sha256 = token->ca_sha256};
    int r = tt_tls_context_new(&config, &tls, err);
    if (r == TT_OK) {
        r = tt_pki_csr_new(&csr, &key, err);
    }
    if (r == TT_OK) {
        write_body(&body, text, o->name, tt_buf_view(&csr));
        r = send_join_request(o, tls, tt_buf_view(&body), &result, err);
    }
    if (r == TT_OK) {
        const struct identity_files files = identity_files_of(o);
        r = save(&files, tt_buf_view(&result.body), tt_buf_view(&key), true, err);
    }
    tt_buf_fini(&result.body);
    tt_buf_fini(&csr);
    tt_pki_buf_wipe(&key);
    tt_pki_buf_wipe(&body);
    tt_tls_context_unref(tls);
    return r;
}

static int join_by_file(const struct agent_options *o, struct tt_err *err)
{
    struct tt_buf file;
    struct tt_join_token token;
    char text[TT_JOIN_TEXT_SIZE];
    int r = tt_file_read(o->token_file, TOKEN_FILE_MAX, &file, err);
    if (r == TT_OK) {
        r = tt_join_token_parse(tt_str_trim(tt_buf_view(&file)), &token, err);
    }
    tt_pki_buf_wipe(&file);
    if (r != TT_OK) {
        return r;
    }
    tt_join_token_format(&token, text);
    r = token.role == TT_IDENTITY_AGENT
            ? join_with(o, &token, text, err)
            : TT_FAIL(err, TT_EBADREQUEST, "the token is for a %s, not for an agent",
                      tt_role_name(token.role));
    tt_join_token_wipe(&token);
    explicit_bzero(text, sizeof text);
    return r;
}

/* Reads a certificate and returns its expiry time, or 0 if it is missing or unreadable. */
static uint64_t read_cert(const char *path, struct tt_pki_info *ret_info)
{
    TT_AUTO_BUF struct tt_buf pem = {0};
    bool is_readable = tt_path_exists(path) &&
                       tt_file_read(path, TT_PKI_PEM_SIZE_MAX, &pem, NULL) == TT_OK &&
                       tt_pki_cert_info(tt_buf_view(&pem), ret_info, NULL) == TT_OK;
    return is_readable ? ret_info->not_after_ms : 0;
}

int identity_join(const struct agent_options *options, struct tt_err *err)
{
    struct tt_pki_info info;
    uint64_t expires_ms = read_cert(options->cert_path, &info);
    bool has_expired = expires_ms > 0 && expires_ms <= tt_clock_wall_ms(tt_clock_real());
    if (options->token_file == NULL || (tt_path_exists(options->cert_path) && !has_expired)) {
        return TT_OK;
    }
    struct tt_err cause;
    tt_err_init(&cause);
    int r = join_by_file(options, &cause);
    if (r == TT_OK) {
        if (read_cert(options->cert_path, &info) > 0) {
            revoked_joined(options->root, info.identity.issued_store_id);
        }
        TT_LOG(TT_LOG_INFO, "agent", "joined the cluster", TT_F_C("name", options->name));
        return TT_OK;
    }
    if (has_expired) {
        TT_LOG(TT_LOG_WARN, "agent",
               "the certificate has expired and --token-file failed to obtain a new one: the agent "
               "will ask the servers to reissue it",
               TT_F_ERR(&cause));
        return TT_OK;
    }
    if (err != NULL) {
        *err = cause;
    }
    return TT_WRAP(err, r, "--token-file %s", options->token_file);
}

/* ---- renewal ---- */

void identity_replaced(struct identity *identity)
{
    struct tt_pki_info info;
    identity->renew_at_ms = 0;
    identity->next_try_ms = 0;
    identity->expires_ms = read_cert(identity->files->cert_path, &info);
    if (identity->expires_ms > 0) {
        identity->valid_from_ms = info.not_before_ms;
        identity->renew_at_ms = tt_pki_renew_at_ms(&info.identity);
        identity->retry_ms = tt_pki_check_interval_ms(&info.identity);
    }
}

void identity_init(struct identity *identity, const struct identity_files *files,
                   struct tt_api_client *client)
{
    *identity = (struct identity){.files = files, .client = client};
    identity_replaced(identity);
}

void identity_fini(struct identity *identity)
{
    TT_ASSERT(!identity->is_renewing);
    tt_pki_buf_wipe(&identity->key);
}

/* Logs how to rejoin. `why` starts the message, e.g. "this certificate is revoked". */
static void log_rejoin_required(const struct identity *identity, const char *why)
{
    const struct identity_files *files = identity->files;
    TT_AUTO_FREE char *text = NULL;
    if (files->role == TT_IDENTITY_AGENT) {
        text = tt_xasprintf(
            "%s, so the servers reject this node. Its pods are left unchanged. Remove %s; then "
            "have an administrator run playbooks/site.yml --limit %s, or `tuttictl pki token agent "
            "--name %s`, and start this agent with that token (option token-file). A tenant's node "
            "needs a token with --owner NAMESPACE, and another name if it was revoked",
            why, files->cert_path, files->name, files->name);
    } else {
        bool is_site = files->role == TT_IDENTITY_SITE;
        text = tt_xasprintf("%s, so the servers reject it. Local workloads keep running. An "
                            "administrator %s must issue a new one: tuttictl %s %s",
                            why, is_site ? "of the hub" : "of this site",
                            is_site ? "site invite" : "pki issue user", files->name);
    }
    TT_LOG(TT_LOG_ERROR, "agent", text);
}

static void log_renewal_failed(struct identity *identity, const struct tt_err *err)
{
    char text[160];
    char end[TT_TIME_TEXT_SIZE];
    /* Servers report revocation in a response, or in a TLS alert if they refuse the connection. */
    bool is_revoked = err->code == TT_EFORBIDDEN || err->code == TT_EUNAUTHORIZED ||
                      strstr(tt_err_cause(err), "alert certificate revoked") != NULL;
    if (is_revoked) {
        identity->next_try_ms += REMIND_MS;
        log_rejoin_required(identity, "this certificate is revoked");
        return;
    }
    (void)tt_time_format(identity->expires_ms, end);
    (void)snprintf(text, sizeof text,
                   "failed to renew the certificate, which is valid until %s; will retry", end);
    TT_LOG(TT_LOG_WARN, "agent", text, TT_F_ERR(err));
}

static void renewed(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct identity *identity = ctx;
    struct tt_err local_err;
    tt_err_init(&local_err);
    (void)status; /* err has more detail */
    identity->is_renewing = false;
    if (err == NULL &&
        save(identity->files, response, tt_buf_view(&identity->key), false, &local_err)) {
        err = &local_err;
    }
    tt_pki_buf_wipe(&identity->key);
    if (err == NULL) {
        TT_LOG(TT_LOG_INFO, "agent", "the certificate was renewed");
        identity_replaced(identity);
    } else if (err->code != TT_ECANCELED) {
        log_renewal_failed(identity, err);
    }
}

static void renew(struct identity *identity)
{
    struct tt_err err;
    struct tt_buf csr = {.ptr = NULL};
    TT_AUTO_BUF struct tt_buf body;
    tt_err_init(&err);
    tt_buf_init(&body, BODY_MAX);
    int r = tt_pki_csr_new(&csr, &identity->key, &err);
    if (r == TT_OK) {
        write_body(&body, NULL, NULL, tt_buf_view(&csr));
        const struct request request = {.method = "POST",
                                        .path = TT_STR("/tutti/v1/certificates/renew"),
                                        .body = tt_buf_view(&body),
                                        .done = renewed,
                                        .ctx = identity};
        r = request_send(identity->client, &request, &err);
    }
    tt_buf_fini(&csr);
    if (r == TT_OK) {
        identity->is_renewing = true;
    } else {
        tt_pki_buf_wipe(&identity->key);
        log_renewal_failed(identity, &err);
    }
}

/* ---- CA rotation ---- */

/* Replaces the CA file, unless another process has changed it since the request was sent. */
static int replace_bundle(const struct identity *identity, struct tt_str bundle, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf known = {0};
    TT_AUTO_BUF struct tt_buf checked = {0};
    int r = tt_file_read(identity->files->ca_path, TT_PKI_PEM_SIZE_MAX, &known, err);
    if (r != TT_OK || tt_str_hash(tt_buf_view(&known)) != identity->status.bundle_hash) {
        return r;
    }
    r = tt_pki_bundle(bundle, bundle, &checked, err);
    return r != TT_OK ? r
                      : tt_file_write_atomic(identity->files->ca_path, tt_buf_view(&checked),
                                             CERT_MODE, err);
}

static void status_received(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct identity *identity = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    (void)status;
    identity->status.is_running = false;
    if (err != NULL || tt_json_read(arena, response, &doc, NULL) != TT_OK) {
        return; /* other requests report an outage, and a server may have no CA key */
    }
    struct tt_str bundle = tt_json_get_str(yyjson_doc_get_root(doc), "bundle");
    bool must_renew = yyjson_is_true(tt_json_get(yyjson_doc_get_root(doc), "renew"));
    struct tt_err cause;
    tt_err_init(&cause);
    if (bundle.len > 0 && replace_bundle(identity, bundle, &cause) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "agent", "cannot store the cluster's CA bundle", TT_F_ERR(&cause));
        return;
    }
    if (must_renew && !identity->is_renewing) {
        renew(identity);
    }
    if (must_renew || bundle.len > 0) {
        identity->status.next_ms = tt_clock_ms(tt_clock_real()) + STATUS_SOON_MS;
    }
}

/* Sends the files, not what the connection presented, because it may predate a renewal. */
static void poll_status(struct identity *identity, uint64_t mono_ms)
{
    if (identity->status.is_running || identity->is_renewing ||
        mono_ms < identity->status.next_ms) {
        return;
    }
    bool is_first_tick = identity->status.next_ms == 0;
    identity->status.next_ms = mono_ms + STATUS_INTERVAL_MS;
    TT_AUTO_BUF struct tt_buf cert = {0};
    TT_AUTO_BUF struct tt_buf bundle = {0};
    if (is_first_tick ||
        tt_file_read(identity->files->cert_path, TT_PKI_PEM_SIZE_MAX, &cert, NULL) != TT_OK ||
        tt_file_read(identity->files->ca_path, TT_PKI_PEM_SIZE_MAX, &bundle, NULL) != TT_OK ||
        tt_str_find_str(tt_buf_view(&cert), TT_STR("PRIVATE KEY")) >= 0) {
        return;
    }
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer json;
    tt_buf_init(&body, 4 * TT_PKI_PEM_SIZE_MAX);
    tt_json_begin(&json, &body);
    tt_json_object(&json, NULL);
    tt_json_str(&json, "certificate", tt_buf_view(&cert));
    tt_json_str(&json, "bundle", tt_buf_view(&bundle));
    tt_json_object_end(&json);
    const struct request request = {.method = "POST",
                                    .path = TT_STR("/tutti/v1/certificates/status"),
                                    .body = tt_buf_view(&body),
                                    .done = status_received,
                                    .ctx = identity};
    identity->status.bundle_hash = tt_str_hash(tt_buf_view(&bundle));
    identity->status.is_running = request_send(identity->client, &request, NULL) == TT_OK;
}

/* ---- reissuing ---- */

static bool is_valid_at(const struct identity *identity, uint64_t wall_ms)
{
    return wall_ms >= identity->valid_from_ms && wall_ms < identity->expires_ms;
}

static void log_reissue_failed(struct identity *identity, const struct tt_err *err)
{
    uint64_t now_ms = tt_loop_now_ms(identity->reissue.loop);
    char time[TT_TIME_TEXT_SIZE];
    bool is_future = tt_clock_wall_ms(tt_clock_real()) < identity->valid_from_ms;
    (void)tt_time_format(is_future ? identity->valid_from_ms : identity->expires_ms, time);
    const char *state = is_future ? "is not valid before" : "expired at";
    if (err->code == TT_EFORBIDDEN || err->code == TT_EUNAUTHORIZED) {
        TT_AUTO_FREE char *why =
            tt_xasprintf("this node's certificate %s %s and cannot be reissued (%s)", state, time,
                         tt_err_cause(err));
        identity->reissue.next_try_ms = now_ms + REMIND_MS;
        log_rejoin_required(identity, why);
    } else if (now_ms >= identity->reissue.next_log_ms) {
        TT_AUTO_FREE char *text = tt_xasprintf(
            "this node's certificate %s %s; retrying until a server reissues it", state, time);
        identity->reissue.next_log_ms = now_ms + REMIND_MS;
        TT_LOG(TT_LOG_WARN, "agent", text, TT_F_ERR(err));
    }
}

static void reissued(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct identity *identity = ctx;
    struct tt_err local_err;
    tt_err_init(&local_err);
    (void)status; /* err has more detail */
    identity->reissue.is_running = false;
    if (identity->reissue.loop == NULL) {
        return;
    }
    if (err != NULL || save(identity->files, response, TT_STR_NONE, false, &local_err) != TT_OK) {
        log_reissue_failed(identity, err != NULL ? err : &local_err);
        return;
    }
    TT_LOG(TT_LOG_INFO, "agent", "the certificate was reissued");
    identity_replaced(identity);
    if (!is_valid_at(identity, tt_clock_wall_ms(tt_clock_real()))) {
        identity->reissue.next_try_ms += REMIND_MS;
        TT_LOG(TT_LOG_WARN, "agent",
               "clock skew: the new certificate is not valid by this node's clock; check the time "
               "synchronization of this host");
    }
}

static int write_reissue_body(const struct identity_files *files, struct tt_buf *body,
                              struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf cert = {0};
    TT_AUTO_BUF struct tt_buf csr = {0};
    int r = prove_possession(files, &csr, err);
    if (r == TT_OK) {
        r = tt_file_read(files->cert_path, TT_PKI_PEM_SIZE_MAX, &cert, err);
    }
    struct tt_json_writer json;
    tt_json_begin(&json, body);
    tt_json_object(&json, NULL);
    tt_json_str(&json, "certificate", tt_buf_view(&cert));
    tt_json_str(&json, "csr", tt_buf_view(&csr));
    tt_json_object_end(&json);
    return r;
}

static int open_anonymous_client(struct identity *identity, struct tt_err *err)
{
    const struct agent_options *o = identity->reissue.options;
    const struct tt_tls_config tls = {.ca_path = o->ca_path, .alpn = "h2"};
    struct tt_kubeconfig servers = {.endpoint_count = o->endpoint_count};
    struct tt_api_client_config config = {
        .loop = identity->reissue.loop, .kubeconfig = &servers, .user_agent = "tuttid-agent"};
    memcpy(servers.endpoint, o->endpoint, sizeof servers.endpoint);
    int r = tt_tls_context_new(&tls, &config.tls, err);
    if (r == TT_OK) {
        revoked_apply_stored(config.tls, o->root); /* a revoked server must not supply a CA */
        r = tt_api_client_new(&config, &identity->reissue.client, err);
    }
    tt_tls_context_unref(config.tls);
    return r;
}

static void close_anonymous_client(struct identity *identity)
{
    if (identity->reissue.client != NULL) {
        tt_api_client_close(TT_TAKE(identity->reissue.client), NULL, NULL);
    }
}

/* Keeps the client between attempts, so that it moves on from a server that does not respond. */
static void reissue_when_due(struct identity *identity, uint64_t mono_ms)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&body, BODY_MAX);
    if (identity->reissue.is_running || mono_ms < identity->reissue.next_try_ms) {
        return;
    }
    identity->reissue.next_try_ms = mono_ms + REISSUE_RETRY_MS;
    int r = write_reissue_body(identity->files, &body, &err);
    if (r == TT_OK && identity->reissue.client == NULL) {
        r = open_anonymous_client(identity, &err);
    }
    const struct request request = {.method = "POST",
                                    .path = TT_STR("/tutti/v1/certificates/reissue"),
                                    .body = tt_buf_view(&body),
                                    .done = reissued,
                                    .ctx = identity};
    if (r == TT_OK) {
        r = request_send(identity->reissue.client, &request, &err);
    }
    identity->reissue.is_running = r == TT_OK;
    if (r != TT_OK) {
        log_reissue_failed(identity, &err);
    }
}

void identity_start_reissue(struct identity *identity, struct tt_loop *loop,
                            const struct agent_options *options)
{
    identity->reissue.loop = loop;
    identity->reissue.options = options;
}

void identity_stop_reissue(struct identity *identity)
{
    identity->reissue.loop = NULL;
    close_anonymous_client(identity);
}

void identity_tick(struct identity *identity, uint64_t wall_ms, uint64_t mono_ms)
{
    if (identity->reissue.loop != NULL && identity->expires_ms > 0 && !identity->is_renewing &&
        !is_valid_at(identity, wall_ms)) {
        reissue_when_due(identity, mono_ms);
        return;
    }
    close_anonymous_client(identity);
    poll_status(identity, mono_ms);
    if (identity->renew_at_ms == 0 || wall_ms < identity->renew_at_ms || identity->is_renewing ||
        mono_ms < identity->next_try_ms) {
        return;
    }
    if (wall_ms >= identity->expires_ms) {
        char why[96];
        char end[TT_TIME_TEXT_SIZE];
        (void)tt_time_format(identity->expires_ms, end);
        (void)snprintf(why, sizeof why, "%s certificate expired at %s",
                       identity->files->role == TT_IDENTITY_AGENT ? "this node's" : "the", end);
        identity->next_try_ms = mono_ms + REMIND_MS;
        log_rejoin_required(identity, why);
        return;
    }
    identity->next_try_ms = mono_ms + identity->retry_ms;
    renew(identity);
}

int identity_read_certificate(const char *path, struct tt_pki_info *ret_info, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf pem = {0};
    int r = tt_file_read(path, TT_PKI_PEM_SIZE_MAX, &pem, err);
    return r == TT_OK ? tt_pki_cert_info(tt_buf_view(&pem), ret_info, err) : r;
}

int identity_check(const struct agent_options *options, struct tt_err *err)
{
    struct tt_pki_info info;
    int r = identity_read_certificate(options->cert_path, &info, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r,
                       "--cert %s (create one with `tuttictl pki issue agent %s`, or request one "
                       "with --token-file)",
                       options->cert_path, options->name);
    }
    if (info.identity.role != TT_IDENTITY_AGENT || strcmp(info.identity.name, options->name) != 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--cert %s is for %s, not for agent %s: issue one with "
                       "`tuttictl pki issue agent %s`",
                       options->cert_path, info.identity.uri, options->name, options->name);
    }
    return TT_OK;
}
