/* An update carries the resourceVersion that the agent last saw, so it never overwrites the
 * certificate of a later `tuttictl site join`. A certificate stays valid after its renewal, so the
 * Secret remains usable until an update succeeds.
 *
 * A restore of the site reverts the Secret. The agent therefore reads it periodically, and replaces
 * a certificate that is older than its own (docs/adr/0739). */
#include "agent/site/hub_secret.h"

#include "agent/request.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "lib/json/json.h"
#include "lib/tls/context.h"
#include "lib/tls/pki.h"
#include "lib/tls/revocation.h"

enum { KEY, CERT, CA, FILES };
enum {
    BODY_MAX = 512 << 10,
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 32 << 20,
    RETRY_TICKS = 30,
    CHECK_TICKS = 30
};

static const struct tt_api_resource secrets = {"", "v1", "secrets"};
static const char *const keys[FILES] = {"tls.key", "tls.crt", "ca.crt"};

struct hub_secret {
    const char *paths[FILES];        /* borrowed; indexed like `keys` */
    struct tt_str namespace, name;   /* borrowed */
    char *version;                   /* owned; the last resourceVersion seen */
    uint64_t stored_hash, sent_hash; /* of the files in the Secret, and in the running update */
    unsigned pause_ticks;            /* until the next attempt */
    unsigned check_ticks;            /* since the Secret was last read */
    bool is_updating;                /* a request is in flight */
    bool is_stale;                   /* `version` was rejected, so the Secret must be read */
    bool has_conflict;
};

/* Writes the merge patch that stores the files, and returns their hash in *ret_hash. */
static int write_patch(const struct hub_secret *secret, struct tt_buf *body, uint64_t *ret_hash,
                       struct tt_err *err)
{
    int r = TT_OK;
    tt_buf_c(body, "{\"data\":{");
    for (size_t i = 0; i < FILES && r == TT_OK; i++) {
        struct tt_buf pem;
        r = tt_file_read(secret->paths[i], TT_PKI_PEM_SIZE_MAX, &pem, err);
        tt_buf_printf(body, "%s\"%s\":\"", i > 0 ? "," : "", keys[i]);
        char *at = tt_buf_reserve(body, tt_base64_encoded_size(pem.len) + 1);
        if (at != NULL) {
            body->len += tt_base64_encode(pem.ptr, pem.len, at);
        }
        tt_buf_char(body, '"');
        tt_pki_buf_wipe(&pem);
    }
    *ret_hash = tt_str_hash(tt_buf_view(body));
    tt_buf_c(body, "},\"metadata\":{\"resourceVersion\":");
    tt_json_quote(body, tt_str_c(secret->version));
    tt_buf_c(body, "}}");
    return r;
}

/* Returns the decoded value of a key of the Secret, or an empty string. */
static struct tt_str decode(struct tt_arena *arena, yyjson_val *root, const char *key)
{
    struct tt_str text = tt_json_str_of(yyjson_obj_get(yyjson_obj_get(root, "data"), key));
    char *pem = tt_arena_alloc(arena, text.len + 1);
    ptrdiff_t size = pem != NULL ? tt_base64_decode(text, pem, text.len) : -1;
    return size > 0 ? tt_str(pem, (size_t)size) : TT_STR("");
}

/* Returns the part of the issuer's store ID that restores and CA rotations keep, or "" if the
 * certificate does not record it. */
static struct tt_str origin_of(const struct tt_peer_identity *identity)
{
    struct tt_str origin = tt_str_skip(tt_str_c(identity->issued_store_id), TT_STORE_ID_HALF + 1);
    return origin.len == TT_STORE_ID_HALF ? origin : TT_STR("");
}

/* Reports whether one hub issued both certificates for one site. Hubs can have the same name. */
static bool is_same_identity(const struct tt_peer_identity *a, const struct tt_peer_identity *b)
{
    return strcmp(a->uri, b->uri) == 0 && origin_of(a).len > 0 &&
           tt_str_eq(origin_of(a), origin_of(b));
}

/* Reports whether the files are usable, and have a later certificate for the identity in `cert`. */
static bool has_newer_files(const struct hub_secret *secret, struct tt_str cert)
{
    TT_AUTO_BUF struct tt_buf pem = {0};
    struct tt_pki_info own, stored;
    struct tt_tls_context *tls = NULL;
    const struct tt_tls_config files = {.cert_path = secret->paths[CERT],
                                        .key_path = secret->paths[KEY],
                                        .ca_path = secret->paths[CA],
                                        .alpn = "h2"};
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real());
    bool is_newer = tt_file_read(files.cert_path, TT_PKI_PEM_SIZE_MAX, &pem, NULL) == TT_OK &&
                    tt_pki_cert_info(tt_buf_view(&pem), &own, NULL) == TT_OK &&
                    tt_pki_cert_info(cert, &stored, NULL) == TT_OK &&
                    is_same_identity(&own.identity, &stored.identity) &&
                    own.identity.issued_ms > stored.identity.issued_ms &&
                    own.not_before_ms <= now_ms && now_ms < own.not_after_ms &&
                    tt_tls_context_new(&files, &tls, NULL) == TT_OK;
    tt_tls_context_unref(tls);
    return is_newer;
}

static void set_version(struct hub_secret *secret, yyjson_val *root)
{
    tt_free(secret->version);
    secret->version = tt_str_xdup(tt_json_get_str(root, "metadata.resourceVersion"));
}

/* Schedules an update and returns true if the Secret `root` is older than the files. */
static bool update_if_older(struct hub_secret *secret, struct tt_arena *arena, yyjson_val *root)
{
    if (!has_newer_files(secret, decode(arena, root, keys[CERT]))) {
        return false;
    }
    set_version(secret, root);
    secret->stored_hash = 0;
    return true;
}

static int write_files(struct hub_secret *secret, struct tt_str response, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(arena);
    int r = tt_json_read(arena, response, &doc, err);
    yyjson_val *root = yyjson_doc_get_root(doc);
    if (r != TT_OK || update_if_older(secret, arena, root)) {
        return r;
    }
    for (size_t i = 0; i < FILES && r == TT_OK; i++) {
        struct tt_str pem = decode(arena, root, keys[i]);
        r = pem.len > 0 ? tt_file_write_atomic(secret->paths[i], pem, 0600, err)
                        : TT_FAIL(err, TT_EBADREQUEST,
                                  "the key %s is missing: run tuttictl site join again", keys[i]);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_buf body;
    tt_buf_init(&body, BODY_MAX);
    set_version(secret, root);
    r = write_patch(secret, &body, &secret->stored_hash, err);
    tt_pki_buf_wipe(&body);
    return r;
}

static int fetch(struct hub_secret *secret, const struct tt_kubeconfig *local, struct tt_err *err)
{
    const struct tt_api_client_config config = {.kubeconfig = local, .user_agent = "tuttid-site"};
    TT_AUTO(tt_api_blocking) client = NULL;
    TT_AUTO_BUF struct tt_buf path;
    struct tt_api_result result = {.status = 0};
    tt_buf_init(&path, BODY_MAX);
    tt_api_path(&path, &secrets, secret->namespace, secret->name, TT_STR_NONE, TT_STR_NONE);
    int r = tt_api_blocking_new(&config, &client, err);
    if (r == TT_OK) {
        r = tt_api_blocking_call(client, "GET", tt_buf_view(&path), TT_STR_NONE, &result, err);
    }
    if (r == TT_OK) {
        r = write_files(secret, tt_buf_view(&result.body), err);
    }
    tt_pki_buf_wipe(&result.body);
    return r;
}

int hub_secret_load(const struct site_options *options, const struct tt_kubeconfig *local,
                    struct hub_secret **ret_secret, struct tt_err *err)
{
    const struct site_side *hub = &options->hub;
    struct hub_secret *secret = TT_NEW(struct hub_secret);
    *secret = (struct hub_secret){.paths = {hub->key_path, hub->cert_path, hub->ca_path},
                                  .name = tt_str_c(options->hub_secret)};
    (void)tt_str_cut(&secret->name, '/', &secret->namespace); /* the options were validated */
    int r = tt_dir_create(hub->pki, 0700, err);
    if (r == TT_OK) {
        r = fetch(secret, local, err);
    }
    if (r != TT_OK) {
        hub_secret_free(secret);
        return TT_WRAP(err, r, "--hub-secret %s", options->hub_secret);
    }
    *ret_secret = secret;
    return TT_OK;
}

static void update_failed(struct hub_secret *secret, const struct tt_err *err)
{
    secret->pause_ticks = RETRY_TICKS;
    if (err->code != TT_ECANCELED) {
        TT_LOG(TT_LOG_WARN, "site", "failed to store the hub certificate in its Secret; will retry",
               TT_F_ERR(err));
    }
}

static void updated(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct hub_secret *secret = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(arena);
    secret->is_updating = false;
    secret->is_stale = status == 409;
    if (secret->is_stale) {
        return;
    }
    if (err != NULL) {
        update_failed(secret, err);
    } else if (tt_json_read(arena, response, &doc, NULL) == TT_OK) {
        set_version(secret, yyjson_doc_get_root(doc));
        secret->stored_hash = secret->sent_hash;
        TT_LOG(TT_LOG_INFO, "site", "the hub certificate was stored in its Secret");
    }
}

static void checked(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct hub_secret *secret = ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    (void)status; /* the heartbeat reports an outage */
    tt_arena_hold_secret(arena);
    secret->is_updating = false;
    if (err == NULL && tt_json_read(arena, response, &doc, NULL) == TT_OK) {
        bool is_older = update_if_older(secret, arena, yyjson_doc_get_root(doc));
        secret->has_conflict = secret->is_stale && !is_older;
    }
    secret->is_stale = false;
}

static void start_check(struct hub_secret *secret, struct tt_api_client *local)
{
    const struct request request = {.method = "GET",
                                    .resource = &secrets,
                                    .namespace = secret->namespace,
                                    .name = secret->name,
                                    .done = checked,
                                    .ctx = secret};
    secret->check_ticks = 0;
    secret->is_updating = request_send(local, &request, NULL) == TT_OK;
}

int hub_secret_tick(struct hub_secret *secret, struct tt_api_client *local, struct tt_err *err)
{
    if (secret->has_conflict) {
        return TT_FAIL(
            err, TT_ECONFLICT,
            "the Secret %.*s was changed by another writer: restart the site agent to load it",
            TT_STR_ARG(secret->name));
    }
    if (secret->is_updating || secret->pause_ticks > 0) {
        secret->pause_ticks -= secret->pause_ticks > 0;
        return TT_OK;
    }
    if (secret->is_stale || ++secret->check_ticks >= CHECK_TICKS) {
        start_check(secret, local);
        return TT_OK;
    }
    struct tt_buf body;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_buf_init(&body, BODY_MAX);
    int r = write_patch(secret, &body, &secret->sent_hash, &cause);
    if (r == TT_OK && secret->sent_hash != secret->stored_hash) {
        const struct request request = {.method = "PATCH",
                                        .resource = &secrets,
                                        .namespace = secret->namespace,
                                        .name = secret->name,
                                        .body = tt_buf_view(&body),
                                        .content_type = REQUEST_MERGE_PATCH,
                                        .done = updated,
                                        .ctx = secret};
        r = request_send(local, &request, &cause);
        secret->is_updating = r == TT_OK;
    }
    if (r != TT_OK) {
        update_failed(secret, &cause);
    }
    tt_pki_buf_wipe(&body);
    return TT_OK;
}

void hub_secret_free(struct hub_secret *secret)
{
    if (secret != NULL) {
        tt_free(secret->version);
        tt_free(secret);
    }
}
