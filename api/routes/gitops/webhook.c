/* Serves POST /tutti/v1/hooks/git/NAMESPACE/NAME, by which a Git host reports a push (ADR 0475).
 *
 * The route is public, and the request authenticates with the token that the GitRepository names.
 * A valid request sets the annotation that requests a fetch. Its body is never parsed.
 *
 * Failure: 401 for an invalid token and for a GitRepository that is missing or has no webhook.
 * That decision reads only the local store, so an unauthenticated request causes no work on other
 * servers. Its cost depends on the size of a tenant's objects, so it is charged (throttle.h). */
#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "api/admission/seal.h"
#include "api/routes/features.h"
#include "api/serve/audit/audit.h"
#include "api/serve/throttle.h"
#include "api/serve/worker.h"
#include "lib/http/gateway.h"
#include "model/kinds/gitops/repository.h"
#include "model/object/deletion.h"

enum { ATTEMPTS_MAX = 16 };

struct notification {
    struct tt_str key;
    uint64_t create_revision; /* of the GitRepository whose token was verified */
    unsigned attempt_count;
};

static int reject(struct tt_err *err)
{
    return TT_FAIL(err, TT_EUNAUTHORIZED,
                   "the signature or token is invalid, or no such GitRepository has a webhook");
}

static bool has_signature(const struct tt_http_request *http, struct tt_str token)
{
    static const char *const headers[] = {"x-hub-signature-256", "x-hub-signature", "x-signature"};
    const struct tt_str prefix = TT_STR("sha256=");
    uint8_t given[SHA256_DIGEST_LENGTH], expected[EVP_MAX_MD_SIZE];
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        struct tt_str text = tt_http_header_get(http, headers[i]);
        if (tt_str_starts(text, prefix)) {
            return tt_hex_decode(tt_str_skip(text, prefix.len), given, sizeof given) ==
                       (ptrdiff_t)sizeof given &&
                   HMAC(EVP_sha256(), token.ptr, (int)token.len, (const uint8_t *)http->body.ptr,
                        http->body.len, expected, NULL) != NULL &&
                   CRYPTO_memcmp(given, expected, sizeof given) == 0;
        }
    }
    return false;
}

static bool has_token(const struct tt_http_request *http, struct tt_str token)
{
    struct tt_str given = tt_http_header_get(http, "x-gitlab-token");
    return given.len == token.len && CRYPTO_memcmp(given.ptr, token.ptr, token.len) == 0;
}

/* Returns the parsed object, in the worker's scratch arena, or NULL if it is unavailable. */
static yyjson_val *read_object(struct api_request *rq, const struct tt_item *item)
{
    struct tt_arena *scratch = rq->worker->scratch;
    struct tt_str text;
    yyjson_doc *doc = NULL;
    return item != NULL &&
                   tt_item_text(item, rq->worker->api->config.sealer, scratch, &text, NULL) ==
                       TT_OK &&
                   tt_json_read(scratch, text, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

/* Reports whether the request proves knowledge of the token of the GitRepository `item`. */
static bool is_authentic(struct api_request *rq, struct tt_version *version,
                         const struct tt_item *item, struct tt_str ns)
{
    const struct tt_object_ref ref = {
        TT_STR(""), TT_STR("secrets"), ns,
        tt_json_get_str(read_object(rq, item), "spec.webhook.secretRef.name")};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (ref.name.len == 0 || tt_key_object(&key, &ref, NULL) != TT_OK) {
        return false;
    }
    yyjson_val *secret = read_object(rq, tt_version_get(version, tt_buf_view(&key)));
    struct tt_str encoded = tt_json_get_str(secret, "data.token");
    char *bytes = encoded.len > 0 ? tt_arena_alloc(rq->worker->scratch, encoded.len) : NULL;
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(encoded, bytes, encoded.len) : -1;
    /* A token that was read from a file ends in a newline, which no Git host's form accepts. */
    struct tt_str token = size > 0 ? tt_str_trim(tt_str(bytes, (size_t)size)) : TT_STR("");
    return token.len > 0 && (has_signature(rq->http, token) || has_token(rq->http, token));
}

static int acknowledge(struct api_request *rq)
{
    api_respond_json(rq, 202, TT_STR("{}"));
    return TT_OK;
}

static int request_fetch(struct api_request *rq, struct tt_version *version, struct tt_err *err);

static int on_committed(struct api_request *rq, const struct api_outcome *outcome,
                        struct tt_err *err)
{
    struct notification *notification = rq->op;
    if (outcome->code == TT_ECONFLICT && ++notification->attempt_count < ATTEMPTS_MAX) {
        api_barrier(rq, request_fetch);
        return TT_OK;
    }
    return outcome->code == TT_OK
               ? acknowledge(rq)
               : TT_FAIL(err, TT_EUNAVAILABLE, "the notification could not be stored: retry it");
}

static int propose(struct api_request *rq, const struct tt_version *version,
                   const struct tt_item *item, const struct tt_object *object, struct tt_err *err)
{
    struct tt_txn_op op = {.kind = TT_OP_PUT, .key = item->key, .value.codec = TT_CODEC_JSON};
    const struct tt_compare compare = {.key = item->key, .mod_revision = item->mod_revision};
    const struct tt_txn txn = {.compares = &compare,
                               .compare_count = 1,
                               .ops = &op,
                               .op_count = 1,
                               .actor = TT_STR("system:git-webhook")};
    const struct tt_audit_event event = {
        .verb = TT_STR("patch"), .user = txn.actor, .key = item->key, .is_system = true};
    struct tt_bytes *command = NULL;
    tt_buf_reset(&rq->worker->text);
    int r = tt_object_encode(object, &rq->worker->text, &op.value.splice, err);
    if (r != TT_OK) {
        return r;
    }
    op.value.bytes = tt_buf_view(&rq->worker->text);
    r = api_throttle_write(rq, version, &txn, err);
    r = r ? r : api_audit_encode(rq, &txn, &event, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, on_committed);
    }
    return r;
}

/* Sets the annotation, unless it already requests a fetch that starts in the future. */
static int request_fetch(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct notification *notification = rq->op;
    const struct tt_item *item = tt_version_get(version, notification->key);
    const struct tt_kind *kind =
        tt_kinds_kind(rq->kinds, TT_STR(TT_GITOPS_GROUP "/v1"), TT_STR("GitRepository"));
    struct tt_object object;
    if (item == NULL || item->create_revision != notification->create_revision) {
        return reject(err);
    }
    tt_arena_reset(rq->worker->scratch);
    int r = tt_object_stored(kind, rq->worker->scratch, item->value.bytes, 0, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *annotations = tt_json_mut_get(object.root, "metadata.annotations");
    uint64_t at_ms = tt_clock_wall_ms(rq->worker->api->config.clock), last_ms = 0;
    (void)tt_time_parse(tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_GITOPS_REQUESTED_AT)),
                        &last_ms); /* users may set any text */
    bool is_recent =
        last_ms + TT_GITOPS_REQUEST_GAP_MS > at_ms && last_ms <= at_ms + TT_GITOPS_REQUEST_GAP_MS;
    if ((is_recent && last_ms > at_ms) || tt_object_is_deleting(&object)) {
        return acknowledge(rq);
    }
    char text[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format_ms(is_recent ? last_ms + TT_GITOPS_REQUEST_GAP_MS : at_ms, text);
    if (annotations == NULL) {
        annotations = yyjson_mut_obj(object.doc);
        if (!tt_json_set(object.doc, object.root, "metadata.annotations", annotations)) {
            return api_no_memory(err);
        }
    }
    return tt_json_put_str(object.doc, annotations, TT_STR(TT_GITOPS_REQUESTED_AT),
                           tt_str(text, size))
               ? propose(rq, version, item, &object, err)
               : api_no_memory(err);
}

static int serve_notification(struct api_request *rq, struct tt_err *err)
{
    struct tt_object_ref ref = {.group = TT_STR(TT_GITOPS_GROUP),
                                .resource = TT_STR(TT_GITOPS_PLURAL),
                                .name = rq->path.rest};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (!tt_str_cut(&ref.name, '/', &ref.ns) || ref.name.len == 0 ||
        tt_key_object(&key, &ref, NULL) != TT_OK) {
        return reject(err);
    }
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    const struct tt_item *item = tt_version_get(version, tt_buf_view(&key));
    tt_arena_reset(rq->worker->scratch);
    bool is_valid = item != NULL && is_authentic(rq, version, item, ref.ns);
    tt_arena_reset(rq->worker->scratch); /* wipes the token */
    if (!is_valid) {
        return reject(err);
    }
    struct notification *notification = tt_arena_alloc(rq->arena, sizeof *notification);
    const char *copy = tt_arena_strndup(rq->arena, key.ptr, key.len);
    if (notification == NULL || copy == NULL) {
        return api_no_memory(err);
    }
    *notification =
        (struct notification){.key = tt_str_c(copy), .create_revision = item->create_revision};
    rq->op = notification;
    return request_fetch(rq, version, err);
}

static int handle_notification(struct api_request *rq, struct tt_err *err)
{
    struct tt_str rest = rq->path.rest, ns;
    return tt_str_cut(&rest, '/', &ns) ? api_throttle_public(rq, ns, serve_notification, err)
                                       : reject(err);
}

static const struct api_route routes[] = {
    {"/tutti/v1/hooks/git/*", TT_HTTP_POST, TT_ACCESS_PUBLIC, handle_notification},
};
const struct api_feature api_git_webhook_feature = {.name = "git webhooks", API_ROUTES(routes)};
