/* Serves the rotation of the CA (docs/adr/0400).
 *
 * `tuttictl pki rotate-ca` replaces the CA files of each server through /tutti/v1/ca, and the
 * server reloads them. Agents and sites poll /tutti/v1/certificates/status, which gives them the
 * bundle and tells them to renew. While several CAs are trusted, the row t/ca-clients/<role>.<name>
 * records that a client has a certificate from the newest.
 *
 * Failure: a bundle that would lock the server out is rejected. Every prefix of the writes leaves
 * usable files, because the bundle that precedes a new key contains the CAs of both keys. */
#include "api/auth/site_agent.h"
#include "api/routes/auth/signer.h"
#include "api/routes/features.h"
#include "api/serve/names.h"
#include "api/serve/worker.h"
#include "base/file.h"
#include "base/json.h"
#include "base/log.h"
#include "lib/tls/reissue/rotation.h"

#define CLIENTS_FROM "t/ca-clients/"
#define CLIENTS_TO   "t/ca-clients0"

/* The CA files of this server, and the request's body. */
struct ca_op {
    struct tt_pki_ca *signer; /* borrowed until the handler returns */
    char fingerprint[TT_PKI_FINGERPRINT_SIZE];
    struct tt_buf bundle;              /* the file */
    struct tt_buf cert, loaded_bundle; /* what the listener uses */
    yyjson_mut_val *body;
    uint64_t wall_ms;
};

static void cleanup(struct api_request *rq)
{
    struct ca_op *op = rq->op;
    tt_buf_fini(&op->bundle);
    tt_buf_fini(&op->cert);
    tt_buf_fini(&op->loaded_bundle);
}

static int begin(struct api_request *rq, struct tt_err *err)
{
    struct ca_op *op = rq->op = tt_arena_alloc(rq->arena, sizeof *op);
    if (op == NULL) {
        return api_no_memory(err);
    }
    *op = (struct ca_op){.signer = api_signer(rq),
                         .wall_ms = tt_clock_wall_ms(rq->worker->api->config.clock)};
    rq->cleanup = cleanup;
    if (op->signer == NULL) {
        return TT_FAIL(err, TT_ECONFLICT, "this server has no CA key: start it with --ca-key");
    }
    if (rq->http->method == TT_HTTP_POST) {
        struct tt_str json;
        yyjson_mut_doc *doc = NULL;
        if (api_body_json(rq, &json, err) != TT_OK ||
            tt_json_parse(rq->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err) != TT_OK) {
            return TT_WRAP(err, TT_EBADREQUEST, "read the body");
        }
        op->body = yyjson_mut_doc_get_root(doc);
    }
    int r = tt_pki_ca_fingerprint(op->signer, op->fingerprint, err);
    return r != TT_OK ? r
                      : tt_file_read(rq->worker->api->config.ca_cert_path, TT_PKI_PEM_SIZE_MAX,
                                     &op->bundle, err);
}

static bool are_equal(struct tt_str a, struct tt_str b)
{
    return tt_str_eq(a, b) || (tt_pki_bundle_contains(a, b) && tt_pki_bundle_contains(b, a));
}

static int read_loaded(struct api_request *rq, struct tt_err *err)
{
    struct ca_op *op = rq->op;
    return tt_tls_context_loaded(rq->worker->api->config.server_tls, &op->cert, &op->loaded_bundle,
                                 err);
}

static int handle_get(struct api_request *rq, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    TT_AUTO(tt_scan) scan = NULL;
    int r = begin(rq, err);
    if (r == TT_OK) {
        r = read_loaded(rq, err);
    }
    if (r == TT_OK) {
        r = tt_scan_new(version, TT_STR(CLIENTS_FROM), TT_STR(CLIENTS_TO), 0, &scan, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct ca_op *op = rq->op;
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "cluster", tt_pki_ca_cluster(op->signer));
    tt_json_str(&w, "bundle", tt_buf_view(&op->loaded_bundle));
    tt_json_c(&w, "signer", op->fingerprint);
    char target[TT_PKI_FINGERPRINT_SIZE];
    if (tt_pki_fingerprint(tt_buf_view(&op->bundle), target, NULL) == TT_OK) {
        tt_json_c(&w, "target", target);
    }
    tt_json_u64(&w, "timeMs", op->wall_ms);
    tt_json_bool(&w, "loaded",
                 are_equal(tt_buf_view(&op->bundle), tt_buf_view(&op->loaded_bundle)));
    tt_json_bool(&w, "reissued", tt_pki_ca_issued(op->signer, tt_buf_view(&op->cert)));
    tt_json_array(&w, "clients");
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        if (tt_str_eq_c(item->value.bytes, op->fingerprint)) {
            tt_json_str(&w, NULL, tt_str_skip(item->key, strlen(CLIENTS_FROM)));
        }
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    if (!tt_buf_ok(buf)) {
        return api_no_memory(err);
    }
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

/* Checks the validity periods of the bundle's first CA and of `next`, which may be NULL. */
static int check_validity(const struct ca_op *op, struct tt_str bundle,
                          const struct tt_pki_ca *next, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf cert = {0};
    int r = next != NULL ? tt_pki_ca_cert_pem(next, &cert, err) : TT_OK;
    if (r != TT_OK || (tt_pki_is_valid_at(bundle, op->wall_ms) &&
                       (next == NULL || tt_pki_is_valid_at(tt_buf_view(&cert), op->wall_ms)))) {
        return r;
    }
    char now[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(op->wall_ms, now);
    return TT_FAIL(err, TT_EINVALID,
                   "the new CA has expired or is not yet valid at this server's time, %s", now);
}

/* Checks that the server can still sign and be verified with this bundle and key. */
static int check_change(const struct ca_op *op, struct tt_str bundle, struct tt_str key,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf own = {0};
    TT_AUTO(tt_pki_ca) next = NULL;
    int r = tt_pki_ca_cert_pem(op->signer, &own, err);
    if (r == TT_OK && key.len > 0) {
        r = tt_pki_ca_from_pem(bundle, key, &next, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (next != NULL && strcmp(tt_pki_ca_cluster(next), tt_pki_ca_cluster(op->signer)) != 0) {
        return TT_FAIL(err, TT_EINVALID, "the CA is for another cluster");
    }
    if (next != NULL && !tt_str_eq(bundle, tt_buf_view(&op->bundle))) {
        return TT_FAIL(err, TT_ECONFLICT, "install the bundle before its key");
    }
    if (!tt_pki_bundle_contains(bundle, tt_buf_view(&own)) ||
        !tt_pki_bundle_issued(bundle, tt_buf_view(&op->cert))) {
        return TT_FAIL(err, TT_EINVALID,
                       "the bundle must contain the CAs of this server's signing key and "
                       "certificate");
    }
    return check_validity(op, bundle, next, err);
}

static int handle_change(struct api_request *rq, struct tt_err *err)
{
    const struct tt_api_config *config = &rq->worker->api->config;
    tt_arena_hold_secret(rq->arena);
    int r = begin(rq, err);
    if (r != TT_OK || (r = read_loaded(rq, err)) != TT_OK) {
        return r;
    }
    const struct ca_op *op = rq->op;
    struct tt_str bundle = tt_json_mut_get_text(op->body, "bundle");
    struct tt_str key = tt_json_mut_get_text(op->body, "key");
    TT_AUTO_BUF struct tt_buf cross = {0};
    TT_AUTO_FREE char *cross_path = tt_xasprintf("%s" TT_PKI_CROSS_SUFFIX, config->ca_cert_path);
    bool is_first = tt_pki_ca_is_first(op->signer, bundle);
    r = check_change(op, bundle, key, err);
    if (r == TT_OK && !is_first) {
        r = tt_pki_cross_sign(op->signer, bundle, &cross, err);
    }
    if (r == TT_OK && cross.len > 0) {
        r = tt_file_write_atomic(cross_path, tt_buf_view(&cross), 0644, err);
    }
    if (r == TT_OK && key.len > 0) {
        r = tt_file_write_atomic(config->ca_key_path, key, 0600, err);
    }
    if (r == TT_OK) { /* last, because this file triggers the reload */
        r = tt_file_write_atomic(config->ca_cert_path, bundle, 0644, err);
    }
    if (r != TT_OK) {
        return r;
    }
    TT_LOG(TT_LOG_WARN, "api", key.len > 0 ? "replaced the CA key" : "replaced the CA bundle",
           TT_F_STR("user", rq->subject.user));
    api_respond_json(
        rq, 200,
        tt_str_c(is_first || cross.len > 0 ? "{\"compatible\":true}" : "{\"compatible\":false}"));
    return TT_OK;
}

static int recorded(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    if (outcome->code != TT_OK) {
        return TT_FAIL(err, outcome->code, "the certificate's CA could not be recorded");
    }
    api_respond_json(rq, 200, TT_STR("{}"));
    return TT_OK;
}

/* Records that the caller uses the signing CA. Returns TT_EEXISTS if there is nothing to record. */
static int record_client(struct api_request *rq, struct tt_err *err)
{
    const struct ca_op *op = rq->op;
    const struct tt_peer_identity *peer = tt_http_peer(rq->ex);
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    if (peer == NULL || (peer->role != TT_IDENTITY_AGENT && peer->role != TT_IDENTITY_SITE &&
                         !tt_auth_is_site_agent(tt_str_c(peer->name)))) {
        return TT_EEXISTS;
    }
    TT_AUTO_FREE char *key =
        tt_xasprintf(CLIENTS_FROM "%s.%s", tt_role_name(peer->role), peer->name);
    const struct tt_item *item = tt_version_get(version, tt_str_c(key));
    if (item != NULL && tt_str_eq_c(item->value.bytes, op->fingerprint)) {
        return TT_EEXISTS;
    }
    const struct tt_txn_op put = {
        .kind = TT_OP_PUT,
        .key = tt_str_c(key),
        .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(op->fingerprint)}};
    const struct tt_txn txn = {
        .ops = &put, .op_count = 1, .actor = rq->subject.actor, .verb = TT_STR("seen")};
    return api_propose_txn(rq, &txn, recorded, err);
}

static int handle_status(struct api_request *rq, struct tt_err *err)
{
    int r = begin(rq, err);
    if (r != TT_OK) {
        return r;
    }
    const struct ca_op *op = rq->op;
    struct tt_str bundle = tt_buf_view(&op->bundle);
    struct tt_str end = TT_STR("-----END CERTIFICATE-----");
    size_t first_end = (size_t)tt_str_find_str(bundle, end);
    bool is_rotating = tt_str_find_str(tt_str_skip(bundle, first_end + 1), end) >= 0;
    /* A server that still signs with the previous CA must not make a client return to it. */
    bool is_newest = is_rotating && tt_pki_ca_is_first(op->signer, bundle);
    bool must_renew =
        is_newest && !tt_pki_ca_issued(op->signer, tt_json_mut_get_text(op->body, "certificate"));
    bool has_bundle = are_equal(bundle, tt_json_mut_get_text(op->body, "bundle"));
    if (is_newest && !must_renew && has_bundle && (r = record_client(rq, err)) != TT_EEXISTS) {
        return r;
    }
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_bool(&w, "renew", must_renew);
    if (!has_bundle) {
        tt_json_str(&w, "bundle", bundle);
    }
    tt_json_object_end(&w);
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/ca", TT_HTTP_GET, TT_ACCESS_ADMIN, handle_get},
    {"/tutti/v1/ca", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_change},
    {"/tutti/v1/certificates/status", TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_status},
};
const struct api_feature api_ca_feature = {.name = "CA", API_ROUTES(routes)};
