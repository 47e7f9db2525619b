/* Serves POST serviceaccounts/NAME/token, used by `kubectl create token` and by agents.
 *
 * Happy path: the spec is validated, the ServiceAccount and the bound object are looked up in an
 * up-to-date version, and the newest key signs the token. Nothing is stored. A node gets tokens
 * only for its pods' ServiceAccounts, bound to those pods, and for the audiences that they request.
 * Failure: with the messages of Kubernetes. */
#include "api/auth/jwt.h"
#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "base/json.h"
#include "base/rng.h"

#define TYPE_NAME "io.k8s.api.authentication.v1.TokenRequest"

struct spec {
    struct tt_str audiences[TT_TOKEN_AUDIENCES_MAX];
    size_t audience_count;        /* 0 means the API server */
    uint64_t ttl_s;               /* at most TT_TOKEN_TTL_S_MAX */
    struct tt_str bound_kind;     /* "Pod", "Secret" or "Node"; "" if unbound */
    struct tt_token_object bound; /* an empty uid matches any object of that name */
};

static int invalid(struct tt_err *err, const char *what)
{
    return TT_FAIL(err, TT_EINVALID, "TokenRequest.authentication.k8s.io \"\" is invalid: %s",
                   what);
}

static int read_audiences(yyjson_mut_val *list, struct spec *spec, struct tt_err *err)
{
    yyjson_mut_val *audience;
    yyjson_mut_arr_iter iter;
    yyjson_mut_arr_iter_init(list, &iter);
    while ((audience = yyjson_mut_arr_iter_next(&iter))) {
        struct tt_str text = tt_json_mut_str_of(audience);
        if (spec->audience_count == TT_TOKEN_AUDIENCES_MAX || text.len == 0) {
            return invalid(err, "spec.audiences: must have at most 16 items, none of them empty");
        }
        spec->audiences[spec->audience_count++] = text;
    }
    return TT_OK;
}

static int read_spec(yyjson_mut_val *root, struct spec *spec, struct tt_err *err)
{
    int64_t ttl_s = tt_json_mut_get_i64(root, "spec.expirationSeconds", TT_TOKEN_TTL_S_DEFAULT);
    if (ttl_s < TT_TOKEN_TTL_S_MIN) {
        return invalid(err, "spec.expirationSeconds: Invalid value: may not specify a duration "
                            "less than 10 minutes");
    }
    if (ttl_s > INT64_C(1) << 32) {
        return invalid(err, "spec.expirationSeconds: Invalid value: may not specify a duration "
                            "larger than 2^32 seconds");
    }
    spec->ttl_s = tt_u64_min((uint64_t)ttl_s, TT_TOKEN_TTL_S_MAX);
    spec->bound_kind = tt_json_mut_get_text(root, "spec.boundObjectRef.kind");
    spec->bound.name = tt_json_mut_get_text(root, "spec.boundObjectRef.name");
    spec->bound.uid = tt_json_mut_get_text(root, "spec.boundObjectRef.uid");
    struct tt_str version = tt_json_mut_get_text(root, "spec.boundObjectRef.apiVersion");
    bool known = tt_str_eq_c(spec->bound_kind, "Pod") || tt_str_eq_c(spec->bound_kind, "Secret") ||
                 tt_str_eq_c(spec->bound_kind, "Node");
    if (tt_json_mut_get(root, "spec.boundObjectRef") != NULL &&
        (!known || spec->bound.name.len == 0 || (version.len > 0 && !tt_str_eq_c(version, "v1")))) {
        return invalid(err, "spec.boundObjectRef: must name a Pod, Secret or Node (v1)");
    }
    return read_audiences(tt_json_mut_get(root, "spec.audiences"), spec, err);
}

/* ---- bound objects ---- */

static bool requests_audience(yyjson_val *pod, struct tt_str audience)
{
    size_t i, j, count, source_count;
    yyjson_val *volume;
    yyjson_val *source;
    yyjson_arr_foreach(tt_json_get(pod, "spec.volumes"), i, count, volume)
    {
        yyjson_arr_foreach(tt_json_get(volume, "projected.sources"), j, source_count, source)
        {
            if (tt_str_eq(tt_json_get_str(source, "serviceAccountToken.audience"), audience)) {
                return true;
            }
        }
    }
    return false;
}

/* Allows a node only tokens that are bound to its own pods, for the audiences that they request. */
static int check_node(struct api_request *rq, const struct spec *spec, yyjson_val *bound,
                      struct tt_err *err)
{
    struct tt_str node = rq->grant.token_node;
    bool allowed = tt_str_eq_c(spec->bound_kind, "Pod") && spec->bound.uid.len > 0 &&
                   tt_str_eq(tt_json_get_str(bound, "spec.nodeName"), node);
    for (size_t i = 0; allowed && i < spec->audience_count; i++) {
        allowed = requests_audience(bound, spec->audiences[i]);
    }
    return allowed
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "serviceaccounts \"%.*s\" is forbidden: node \"%.*s\" may only request "
                         "tokens that are bound to its own pods, for the audiences they specify",
                         TT_STR_ARG(rq->path.name), TT_STR_ARG(node));
}

/* Checks that the ServiceAccount's token may be bound to `object`. */
static int check_bound(struct api_request *rq, const struct spec *spec, yyjson_val *object,
                       struct tt_err *err)
{
    struct tt_str uid = tt_json_get_str(object, "metadata.uid");
    if (!object) {
        return TT_FAIL(err, TT_ENOTFOUND, "%.*s \"%.*s\" not found", TT_STR_ARG(spec->bound_kind),
                       TT_STR_ARG(spec->bound.name));
    }
    if (spec->bound.uid.len > 0 && !tt_str_eq(uid, spec->bound.uid)) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "the UID in the bound object reference (%.*s) does not match that of %.*s "
                       "\"%.*s\": it was deleted and recreated",
                       TT_STR_ARG(spec->bound.uid), TT_STR_ARG(spec->bound_kind),
                       TT_STR_ARG(spec->bound.name));
    }
    if (tt_str_eq_c(spec->bound_kind, "Pod") &&
        !tt_str_eq(tt_json_get_str(object, "spec.serviceAccountName"), rq->path.name)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "cannot bind token for serviceaccount \"%.*s\" to pod running with "
                       "different serviceaccount name",
                       TT_STR_ARG(rq->path.name));
    }
    return rq->grant.token_node.len > 0 ? check_node(rq, spec, object, err) : TT_OK;
}

/* Records the pod's node in the token, for information only. */
static int set_node(const struct tt_token_source *source, yyjson_val *pod,
                    struct tt_account_token *token, struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(pod, "spec.nodeName");
    yyjson_val *node = NULL;
    int r = tt_token_find(source, "nodes", TT_STR(""), name, &node, err);
    if (node) {
        token->node = (struct tt_token_object){name, tt_json_get_str(node, "metadata.uid")};
    }
    return r;
}

static int bind_to(struct api_request *rq, const struct tt_token_source *source,
                   const struct spec *spec, struct tt_account_token *token, struct tt_err *err)
{
    bool is_pod = tt_str_eq_c(spec->bound_kind, "Pod");
    bool is_node = tt_str_eq_c(spec->bound_kind, "Node");
    const char *resource = is_pod ? "pods" : is_node ? "nodes" : "secrets";
    struct tt_token_object *binding = is_pod    ? &token->pod
                                      : is_node ? &token->node
                                                : &token->secret;
    yyjson_val *object = NULL;
    int r = tt_token_find(source, resource, is_node ? TT_STR("") : rq->path.ns, spec->bound.name,
                          &object, err);
    if (r == TT_OK) {
        r = check_bound(rq, spec, object, err);
    }
    if (r) {
        return r;
    }
    *binding = (struct tt_token_object){spec->bound.name, tt_json_get_str(object, "metadata.uid")};
    return is_pod ? set_node(source, object, token, err) : TT_OK;
}

/* ---- response ---- */

static void write_response(struct api_request *rq, const struct spec *spec,
                           const struct tt_account_token *token, struct tt_str text)
{
    char time[TT_TIME_TEXT_SIZE];
    struct tt_json_writer w;
    tt_buf_reset(&rq->worker->text);
    tt_json_begin(&w, &rq->worker->text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "TokenRequest");
    tt_json_c(&w, "apiVersion", "authentication.k8s.io/v1");
    tt_json_object(&w, "metadata");
    tt_json_str(&w, "name", rq->path.name);
    tt_json_str(&w, "namespace", rq->path.ns);
    (void)tt_time_format(token->issued_s * 1000, time); /* fixed size */
    tt_json_c(&w, "creationTimestamp", time);
    tt_json_object_end(&w);
    tt_json_object(&w, "spec");
    tt_json_array(&w, "audiences");
    for (size_t i = 0; i < token->audience_count; i++) {
        tt_json_str(&w, NULL, token->audiences[i]);
    }
    tt_json_array_end(&w);
    tt_json_u64(&w, "expirationSeconds", token->expires_s - token->issued_s);
    if (spec->bound_kind.len > 0) {
        tt_json_object(&w, "boundObjectRef");
        tt_json_str(&w, "kind", spec->bound_kind);
        tt_json_c(&w, "apiVersion", "v1");
        tt_json_str(&w, "name", spec->bound.name);
        tt_json_str(&w, "uid", spec->bound.uid);
        tt_json_object_end(&w);
    }
    tt_json_object_end(&w);
    tt_json_object(&w, "status");
    tt_json_str(&w, "token", text);
    (void)tt_time_format(token->expires_s * 1000, time); /* fixed size */
    tt_json_c(&w, "expirationTimestamp", time);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}

static int sign(struct api_request *rq, const struct tt_token_source *source,
                const struct spec *spec, struct tt_account_token *token, struct tt_err *err)
{
    const struct tt_token_keys *keys = NULL;
    /* In the arena because *token refers to it. */
    char *id = tt_arena_alloc(rq->arena, TT_UUID_TEXT_SIZE);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JWT_SIZE_MAX);
    if (!id) {
        return api_no_memory(err);
    }
    int r = api_token_keys(rq->worker, source->version, &keys, err);
    if (r == TT_OK && !keys) {
        return TT_FAIL(
            err, TT_EUNAVAILABLE,
            "this cluster has no token signing keys: start its servers with --encryption-key");
    }
    if (r) {
        return r;
    }
    const struct tt_token_key *key = tt_token_keys_at(keys, 0);
    token->audience_count = spec->audience_count;
    memcpy(token->audiences, spec->audiences, sizeof token->audiences);
    if (token->audience_count == 0) {
        token->audiences[token->audience_count++] = tt_str_c(key->issuer);
    }
    tt_uuid_v4(id);
    token->id = tt_str_c(id);
    token->issued_s = source->wall_ms / 1000;
    token->expires_s = token->issued_s + spec->ttl_s;
    r = tt_account_token_sign(key, token, &text, err);
    if (r == TT_OK) {
        write_response(rq, spec, token, tt_buf_view(&text));
        api_respond_json(rq, 201, tt_buf_view(&rq->worker->text));
    }
    return r;
}

static int create_token(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_api_config *config = &rq->worker->api->config;
    const struct spec *spec = rq->op;
    struct tt_account_token token = {.ns = rq->path.ns};
    yyjson_val *account = NULL;
    const struct tt_token_source source = {version, config->sealer, rq->arena,
                                           tt_clock_wall_ms(config->clock)};
    int r = tt_token_find(&source, "serviceaccounts", rq->path.ns, rq->path.name, &account, err);
    if (r == TT_OK && !account) {
        return api_not_found(rq, rq->path.name, err);
    }
    if (r == TT_OK) {
        token.account =
            (struct tt_token_object){rq->path.name, tt_json_get_str(account, "metadata.uid")};
        r = spec->bound_kind.len > 0 ? bind_to(rq, &source, spec, &token, err) : TT_OK;
    }
    if (r == TT_OK && spec->bound_kind.len == 0 && rq->grant.token_node.len > 0) {
        r = check_node(rq, spec, NULL, err);
    }
    return r ? r : sign(rq, &source, spec, &token, err);
}

static int handle_token_request(struct api_request *rq, struct tt_err *err)
{
    struct tt_str json = {0};
    yyjson_mut_doc *doc = NULL;
    struct spec *spec = tt_arena_alloc(rq->arena, sizeof *spec);
    if (!spec) {
        return api_no_memory(err);
    }
    int r = api_body_json(rq, &json, err);
    if (r == TT_OK) {
        r = tt_json_parse(rq->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    }
    if (r == TT_OK) {
        r = api_check_body(rq, TYPE_NAME, doc, TT_FIELDS_WARN, err);
    }
    if (r) {
        return r;
    }
    struct tt_str name = tt_json_mut_get_str(yyjson_mut_doc_get_root(doc), "metadata.name");
    if (name.len > 0 && !tt_str_eq(name, rq->path.name)) {
        return invalid(err, "metadata.name: Invalid value: must match the service account name if "
                            "specified");
    }
    memset(spec, 0, sizeof *spec);
    r = read_spec(yyjson_mut_doc_get_root(doc), spec, err);
    if (r == TT_OK) {
        rq->op = spec;
        /* The objects may have just been created on another server. */
        api_barrier(rq, create_token);
    }
    return r;
}

static const struct api_operation operations[] = {
    {TT_VERB_CREATE, "token", NULL, handle_token_request},
};
const struct api_feature api_token_request_feature = {.name = "token requests",
                                                      API_OPERATIONS(operations)};
