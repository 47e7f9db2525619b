/* Rotates the keys that sign ServiceAccount tokens, and publishes their public parts.
 *
 * Bootstrap creates the first set, and a rotation compares the row that it read. Failure: without
 * the encryption key there is no set and therefore no tokens. A set that cannot be decrypted
 * (restored with another encryption key) can only be replaced with `distrust`. */
#include "api/routes/features.h"
#include "api/serve/audit/audit.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "model/kinds/core/pod_account.h"

/* The operator's request. An empty body means a plain rotation. */
struct change {
    struct tt_str issuer; /* "" keeps the current issuer */
    bool distrust;        /* drop the old keys */
};

static int read_change(struct api_request *rq, struct change *ret_change, struct tt_err *err)
{
    struct tt_str json;
    yyjson_mut_doc *doc = NULL;
    *ret_change = (struct change){.issuer = TT_STR("")};
    int r = api_body_json(rq, &json, err);
    if (r || json.len == 0) {
        return r;
    }
    r = tt_json_parse(rq->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r) {
        return r;
    }
    yyjson_mut_val *key;
    yyjson_mut_obj_iter iter;
    yyjson_mut_obj_iter_init(yyjson_mut_doc_get_root(doc), &iter);
    while ((key = yyjson_mut_obj_iter_next(&iter))) {
        yyjson_mut_val *value = yyjson_mut_obj_iter_get_val(key);
        if (tt_str_eq_c(tt_json_mut_str_of(key), "issuer") && yyjson_mut_is_str(value)) {
            ret_change->issuer = tt_json_mut_str_of(value);
        } else if (tt_str_eq_c(tt_json_mut_str_of(key), "distrust") && yyjson_mut_is_bool(value)) {
            ret_change->distrust = yyjson_mut_get_bool(value);
        } else {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "the body may contain only issuer (a string) and distrust (a boolean)");
        }
    }
    return TT_OK;
}

static int changed(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    if (outcome->code) {
        return TT_FAIL(err, outcome->code,
                       outcome->code == TT_ECONFLICT
                           ? "the token signing keys were modified concurrently"
                           : "the token signing keys could not be updated");
    }
    api_respond_success(rq, 200, TT_STR(""), TT_STR(""));
    return TT_OK;
}

static int change_keys(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_api_config *config = &rq->worker->api->config;
    const struct change *change = rq->op;
    TT_AUTO(tt_token_keys) next = NULL;
    TT_AUTO(tt_token_keys) current = NULL;
    uint64_t wall_ms = tt_clock_wall_ms(config->clock);
    const struct tt_item *item = tt_version_get(version, TT_STR(TT_TOKEN_KEYS_ROW));
    if (!config->sealer) {
        return TT_FAIL(
            err, TT_EUNAVAILABLE,
            "this server cannot encrypt token signing keys: start it with --encryption-key");
    }
    int r = item ? api_token_keys_decrypt(config->sealer, item, &current, err) : TT_OK;
    if (r && !change->distrust) {
        return r;
    }
    struct tt_str first = change->issuer.len > 0 ? change->issuer : TT_STR(TT_TOKEN_ISSUER_DEFAULT);
    r = current
            ? tt_token_keys_rotate(current, change->issuer, change->distrust, wall_ms, &next, err)
            : tt_token_keys_new(first, wall_ms, &next, err);
    struct tt_txn_op op;
    if (r == TT_OK) {
        r = api_token_keys_put(config->sealer, next, rq->arena, &op, err);
    }
    if (r) {
        return r;
    }
    const struct tt_compare compare = {op.key, item ? item->mod_revision : 0};
    const struct tt_txn txn = {.compares = &compare,
                               .compare_count = 1,
                               .ops = &op,
                               .op_count = 1,
                               .actor = rq->subject.actor,
                               .verb = TT_STR("rotate"),
                               .request_id = rq->http->request_key};
    return api_audit_propose_essential(rq, &txn, changed, err);
}

/* ---- reading ---- */

/* Returns the key set of an up-to-date version, or fails if there is none. */
static int current_keys(struct api_request *rq, struct tt_version *version,
                        const struct tt_token_keys **ret_keys, struct tt_err *err)
{
    int r = api_token_keys(rq->worker, version, ret_keys, err);
    if (r == TT_OK && !*ret_keys) {
        return TT_FAIL(
            err, TT_EUNAVAILABLE,
            "this cluster has no token signing keys: start its servers with --encryption-key");
    }
    return r;
}

static int list_keys(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_token_keys *keys = NULL;
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    int r = current_keys(rq, version, &keys, err);
    if (r) {
        return r;
    }
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "issuer", tt_token_keys_at(keys, 0)->issuer);
    tt_json_array(&w, "keys");
    for (size_t i = 0; i < tt_token_keys_count(keys); i++) {
        const struct tt_token_key *key = tt_token_keys_at(keys, i);
        char time[TT_TIME_TEXT_SIZE];
        tt_json_object(&w, NULL);
        tt_json_c(&w, "id", tt_signing_key_id(key->key));
        tt_json_c(&w, "issuer", key->issuer);
        (void)tt_time_format(key->created_ms, time); /* fixed size */
        tt_json_c(&w, "created", time);
        if (key->retired_ms > 0) {
            (void)tt_time_format(key->retired_ms, time); /* fixed size */
            tt_json_c(&w, "retired", time);
        }
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static int handle_keys(struct api_request *rq, struct tt_err *err)
{
    if (rq->http->method == TT_HTTP_GET) {
        api_barrier(rq, list_keys);
        return TT_OK;
    }
    struct change *change = tt_arena_alloc(rq->arena, sizeof *change);
    int r = change ? read_change(rq, change, err) : api_no_memory(err);
    if (r == TT_OK) {
        rq->op = change;
        api_barrier(rq, change_keys);
    }
    return r;
}

/* Serves the discovery document for relying parties (OpenID Connect Discovery, section 4). */
static int show_issuer(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_token_keys *keys = NULL;
    struct tt_buf *buf = &rq->worker->text;
    int r = current_keys(rq, version, &keys, err);
    if (r) {
        return r;
    }
    const char *issuer = tt_token_keys_at(keys, 0)->issuer;
    tt_buf_reset(buf);
    tt_buf_printf(buf,
                  "{\"issuer\":\"%s\",\"jwks_uri\":\"%s/openid/v1/jwks\","
                  "\"response_types_supported\":[\"id_token\"],"
                  "\"subject_types_supported\":[\"public\"],"
                  "\"id_token_signing_alg_values_supported\":[\"ES256\"]}",
                  issuer, issuer);
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static int handle_issuer(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_barrier(rq, show_issuer);
    return TT_OK;
}

static int show_public_keys(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_token_keys *keys = NULL;
    struct tt_buf *buf = &rq->worker->text;
    int r = current_keys(rq, version, &keys, err);
    if (r) {
        return r;
    }
    tt_buf_reset(buf);
    tt_token_keys_jwks(keys, tt_clock_wall_ms(rq->worker->api->config.clock), buf);
    api_respond_typed(rq, 200, "application/jwk-set+json", tt_buf_view(buf));
    return TT_OK;
}

static int handle_public_keys(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_barrier(rq, show_public_keys);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/.well-known/openid-configuration", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_issuer},
    {"/openid/v1/jwks", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_public_keys},
    {"/tutti/v1/token-keys", TT_HTTP_GET, TT_ACCESS_OPERATIONS, handle_keys},
    {"/tutti/v1/token-keys", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_keys},
};
const struct api_feature api_token_keys_feature = {.name = "token keys", API_ROUTES(routes)};
