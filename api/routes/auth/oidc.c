/* A step runs from its beginning each time that the request resumes: it finds the issuer, gets the
 * provider's documents, posts the grant unless the response has arrived, and verifies the token.
 * The issuer and the revocations are therefore those of the version that `done` receives.
 *
 * Failure: a signature that no cached key verifies causes one fetch of the keys, because the
 * provider may have rotated them. */
#include "api/routes/auth/oidc.h"

#include <stdio.h>

#include "api/auth/id_token.h"
#include "api/routes/auth/oidc_provider.h"
#include "api/serve/names.h"
#include "api/serve/throttle.h"
#include "api/serve/worker.h"
#include "lib/http/uri.h"
#include "lib/tls/pki.h"

#define SECRET_TYPE "auth.tutti.dev/oidc-client"
enum { FORM_SIZE_MAX = 16 << 10, SECRET_SIZE_MAX = 1024, PERSON_TTL_S = 43200, JOB_TTL_S = 3600 };

struct sign_in {
    struct oidc_wait wait;
    struct api_oidc_grant grant;
    api_oidc_done done;
    void *caller_op;
    /* Set again each time that the request resumes. */
    struct tt_version *version;
    yyjson_mut_val *issuer;
    struct oidc_documents documents;
    struct api_oidc_result result;
};

static struct tt_str client_id(const struct sign_in *op)
{
    return tt_json_mut_get_text(op->issuer, "spec.clientID");
}

/* Reports whether the issuer supports the step. `url` is the issuer that a token names. */
static bool fits(const struct api_oidc_grant *grant, yyjson_mut_val *issuer, struct tt_str url)
{
    if (grant->issuer.len > 0 &&
        !tt_str_eq(grant->issuer, tt_json_mut_get_text(issuer, "metadata.name"))) {
        return false;
    }
    if (grant->step != API_OIDC_TOKEN) {
        return tt_json_mut_get_text(issuer, "spec.clientID").len > 0;
    }
    return yyjson_mut_arr_size(tt_json_mut_get(issuer, "spec.audiences")) > 0 &&
           (grant->issuer.len > 0 || tt_str_eq(url, tt_json_mut_get_text(issuer, "spec.url")));
}

static int find_issuer(struct api_request *rq, struct sign_in *op, struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, 1024);
    bool is_token = op->grant.step == API_OIDC_TOKEN;
    struct tt_str url = is_token ? tt_id_token_issuer(rq->arena, op->grant.value) : TT_STR("");
    int r =
        tt_scan_new(op->version, TT_STR(OIDC_ISSUERS_FROM), TT_STR(OIDC_ISSUERS_TO), 0, &scan, err);
    if (r != TT_OK) {
        return r;
    }
    size_t count = 0;
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        yyjson_mut_val *issuer = oidc_parse(rq->arena, item->value.bytes);
        if (fits(&op->grant, issuer, url)) {
            op->issuer = issuer;
            op->result.issuer = tt_json_mut_get_text(issuer, "metadata.name");
            tt_buf_printf(&names, "%s%.*s", count++ ? ", " : "", TT_STR_ARG(op->result.issuer));
        }
    }
    if (count == 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "no OIDCIssuer%s %s",
                       op->grant.issuer.len > 0 ? " of that name" : "",
                       is_token ? "has audiences and the token's issuer URL" : "has a clientID");
    }
    return count == 1 ? TT_OK
                      : TT_FAIL(err, TT_EBADREQUEST, "choose an issuer with --issuer: %.*s",
                                TT_STR_ARG(tt_buf_view(&names)));
}

/* ---- requests to the provider ---- */

static void add_param(struct tt_buf *form, const char *name, struct tt_str value)
{
    tt_buf_printf(form, "&%s=", name);
    tt_uri_encode(form, value);
}

static void add_scopes(const struct sign_in *op, struct tt_buf *form)
{
    yyjson_mut_val *scopes = tt_json_mut_get(op->issuer, "spec.scopes"), *scope;
    size_t index, count;
    if (scopes == NULL) {
        add_param(form, "scope", TT_STR("openid email profile"));
        return;
    }
    add_param(form, "scope", TT_STR("openid"));
    yyjson_mut_arr_foreach(scopes, index, count, scope)
    {
        tt_buf_c(form, "%20");
        tt_uri_encode(form, tt_json_mut_str_of(scope));
    }
}

/* Writes the parameters of the step. */
static void write_form(const struct sign_in *op, struct tt_buf *form)
{
    const struct api_oidc_grant *grant = &op->grant;
    tt_buf_c(form, "client_id=");
    tt_uri_encode(form, client_id(op));
    if (grant->step == API_OIDC_AUTHORIZE) {
        tt_buf_c(form, "&response_type=code&code_challenge_method=S256");
        add_param(form, "code_challenge", grant->verifier);
        add_param(form, "redirect_uri", grant->redirect_uri);
        add_param(form, "state", grant->value);
        add_param(form, "nonce", grant->nonce);
        add_scopes(op, form);
    } else if (grant->step == API_OIDC_CODE) {
        add_param(form, "grant_type", TT_STR("authorization_code"));
        add_param(form, "code", grant->value);
        add_param(form, "code_verifier", grant->verifier);
        add_param(form, "redirect_uri", grant->redirect_uri);
    } else if (grant->step == API_OIDC_DEVICE_CODE) {
        add_param(form, "grant_type", TT_STR("urn:ietf:params:oauth:grant-type:device_code"));
        add_param(form, "device_code", grant->value);
    } else {
        add_scopes(op, form);
    }
}

/* Reads the client's secret, or an empty string for a public client. The required type keeps an
 * OIDCIssuer from sending any other Secret to its provider. */
static int read_secret(struct api_request *rq, const struct sign_in *op, struct tt_str *ret_secret,
                       struct tt_err *err)
{
    struct tt_str name = tt_json_mut_get_text(op->issuer, "spec.clientSecretName"), text;
    *ret_secret = TT_STR("");
    if (name.len == 0) {
        return TT_OK;
    }
    TT_AUTO_FREE char *key = tt_xasprintf("o/core/secrets/kube-system/%.*s", TT_STR_ARG(name));
    const struct tt_item *item = tt_version_get(op->version, tt_str_c(key));
    yyjson_mut_val *root = NULL;
    if (item && tt_item_text(item, rq->worker->api->config.sealer, rq->arena, &text, NULL) == 0) {
        root = oidc_parse(rq->arena, text);
    }
    char *out = tt_arena_alloc(rq->arena, SECRET_SIZE_MAX);
    ptrdiff_t size = out ? tt_base64_decode(tt_json_mut_get_text(root, "data.clientSecret"), out,
                                            SECRET_SIZE_MAX)
                         : 0;
    if (size <= 0 || !tt_str_eq_c(tt_json_mut_get_text(root, "type"), SECRET_TYPE)) {
        return TT_FAIL(err, TT_EINTERNAL,
                       "the Secret kube-system/%.*s must exist, with the type " SECRET_TYPE
                       " and the key clientSecret",
                       TT_STR_ARG(name));
    }
    *ret_secret = tt_str_trim(tt_str(out, (size_t)size));
    return TT_OK;
}

/* Returns the Authorization header for the client (RFC 6749, 2.3.1). If the provider does not
 * support that method, adds the secret to `form` instead and returns an empty string. */
static struct tt_str authenticate_client(struct api_request *rq, const struct sign_in *op,
                                         struct tt_str secret, struct tt_buf *form)
{
    yyjson_mut_val *method, *methods = yyjson_mut_obj_get(op->documents.discovery,
                                                          "token_endpoint_auth_methods_supported");
    bool has_basic = methods == NULL;
    size_t index, count;
    yyjson_mut_arr_foreach(methods, index, count, method)
    {
        has_basic = has_basic || yyjson_mut_equals_str(method, "client_secret_basic");
    }
    if (!has_basic) {
        add_param(form, "client_secret", secret);
        return TT_STR("");
    }
    struct tt_buf pair;
    tt_buf_init(&pair, FORM_SIZE_MAX);
    tt_uri_encode(&pair, client_id(op));
    tt_buf_char(&pair, ':');
    tt_uri_encode(&pair, secret);
    char *header = tt_arena_alloc(rq->arena, sizeof "Basic " + tt_base64_encoded_size(pair.len));
    if (header != NULL) {
        (void)tt_base64_encode(pair.ptr, pair.len, stpcpy(header, "Basic "));
    }
    tt_pki_buf_wipe(&pair);
    return tt_str_c(header);
}

/* Builds the URL for the browser, or posts the grant and returns TT_EPENDING. */
static int send_grant(struct api_request *rq, struct sign_in *op, struct tt_err *err)
{
    const char *endpoint = op->grant.step == API_OIDC_AUTHORIZE ? "authorization_endpoint"
                           : op->grant.step == API_OIDC_DEVICE  ? "device_authorization_endpoint"
                                                                : "token_endpoint";
    struct tt_str url = tt_json_mut_get_text(op->documents.discovery, endpoint), secret;
    if (url.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the provider does not support this flow: it has no %s",
                       endpoint);
    }
    int r = read_secret(rq, op, &secret, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_buf form;
    tt_buf_init(&form, FORM_SIZE_MAX);
    write_form(op, &form);
    if (!tt_buf_ok(&form)) {
        r = api_no_memory(err);
    } else if (op->grant.step == API_OIDC_AUTHORIZE) {
        op->result.url = tt_str_c(tt_arena_printf(rq->arena, "%.*s%c%.*s", TT_STR_ARG(url),
                                                  tt_str_find(url, '?') < 0 ? '?' : '&',
                                                  TT_STR_ARG(tt_buf_view(&form))));
    } else {
        struct tt_str basic = secret.len > 0 ? authenticate_client(rq, op, secret, &form) : secret;
        r = oidc_post(&op->wait, op->issuer, url, tt_buf_view(&form), basic, err);
    }
    tt_pki_buf_wipe(&form);
    return r;
}

/* ---- verification ---- */

/* Rejects a token that predates the revocation of its user, because it may have been stolen. */
static int check_not_revoked(struct api_request *rq, const struct sign_in *op,
                             yyjson_mut_val *claims, struct tt_err *err)
{
    const char *id = tt_arena_printf(rq->arena, "user.%s", op->result.identity.user.ptr);
    struct tt_str key, time;
    int r = id ? api_row_key(rq, TT_STR("revocations"), tt_str_c(id), &key, NULL) : TT_ETOOLARGE;
    if (r != TT_OK) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the user name is too long or contains '/': change spec.username");
    }
    const struct tt_item *item = tt_version_get(op->version, key);
    struct tt_str text = item != NULL ? item->value.bytes : TT_STR_NONE;
    uint64_t revoked_ms = 0;
    double issued_s = 0;
    if (tt_str_cut(&text, ' ', &time) && tt_str_to_u64(time, &revoked_ms) &&
        tt_json_to_double(yyjson_mut_obj_get(claims, "iat"), &issued_s) &&
        issued_s * 1000 <= (double)revoked_ms) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the token was issued before its user was revoked: sign in again");
    }
    return TT_OK;
}

static int verify(struct api_request *rq, struct sign_in *op, struct tt_str token,
                  struct tt_err *err)
{
    bool is_job = op->grant.step == API_OIDC_TOKEN;
    yyjson_mut_val *list = tt_json_mut_get(op->issuer, "spec.audiences"), *claims = NULL;
    size_t count = is_job ? yyjson_mut_arr_size(list) : 1;
    struct tt_str *audiences = tt_arena_alloc(rq->arena, count * sizeof *audiences);
    if (audiences == NULL) {
        return api_no_memory(err);
    }
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(list);
    for (size_t i = 0; i < count; i++) {
        audiences[i] =
            is_job ? tt_json_mut_str_of(yyjson_mut_arr_iter_next(&items)) : client_id(op);
    }
    const struct tt_id_token_check check = {.keys = op->documents.keys,
                                            .issuer = tt_json_mut_get_text(op->issuer, "spec.url"),
                                            .audiences = audiences,
                                            .audience_count = count,
                                            .client_id = is_job ? TT_STR("") : client_id(op),
                                            .nonce = op->grant.nonce,
                                            .wall_ms =
                                                tt_clock_wall_ms(rq->worker->api->config.clock)};
    int r = tt_id_token_verify(rq->arena, token, &check, &claims, err);
    if (r == TT_ENOTFOUND) {
        tt_err_init(err);
        r = oidc_documents(&op->wait, op->issuer, true, &op->documents, err);
        return r != TT_OK ? r
                          : TT_FAIL(err, TT_EUNAUTHORIZED,
                                    "the token is not signed by a key of the provider");
    }
    if (r == TT_OK) {
        r = tt_oidc_map_claims(rq->arena, op->issuer, claims, &op->result.identity, err);
    }
    op->result.ttl_s = (uint64_t)tt_json_mut_get_i64(op->issuer, "spec.certificateTTLSeconds",
                                                     is_job ? JOB_TTL_S : PERSON_TTL_S);
    return r != TT_OK ? r : check_not_revoked(rq, op, claims, err);
}

static int read_response(struct api_request *rq, struct sign_in *op, struct tt_err *err)
{
    const struct oidc_wait *wait = &op->wait;
    if (wait->status == 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot reach the provider: %.*s",
                       TT_STR_ARG(wait->body));
    }
    if (wait->status >= 500) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the provider responded with %u", wait->status);
    }
    yyjson_mut_val *root = oidc_parse(rq->arena, wait->body);
    struct tt_str error = tt_json_mut_get_text(root, "error");
    if (op->grant.step == API_OIDC_DEVICE_CODE &&
        (tt_str_eq_c(error, "authorization_pending") || tt_str_eq_c(error, "slow_down"))) {
        op->result.pending = error;
        return TT_OK;
    }
    if (wait->status != 200 || error.len > 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the provider rejected the request with %u: %.*s %.*s", wait->status,
                       TT_STR_ARG(error),
                       TT_STR_ARG(tt_json_mut_get_text(root, "error_description")));
    }
    if (op->grant.step == API_OIDC_DEVICE) {
        op->result.device = root;
        return TT_OK;
    }
    return verify(rq, op, tt_json_mut_get_text(root, "id_token"), err);
}

static int run_step(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct sign_in *op = rq->op;
    op->version = version;
    int r = find_issuer(rq, op, err);
    if (r != TT_OK) {
        return r;
    }
    r = oidc_documents(&op->wait, op->issuer, false, &op->documents, err);
    if (r == TT_OK) {
        r = op->grant.step == API_OIDC_TOKEN ? verify(rq, op, op->grant.value, err)
            : op->wait.has_response          ? read_response(rq, op, err)
                                             : send_grant(rq, op, err);
    }
    if (r == TT_EPENDING) {
        return TT_OK;
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "OIDCIssuer %.*s", TT_STR_ARG(op->result.issuer));
    }
    /* Issuing the credential costs far more than the verification, so it runs in a time slice. */
    if (op->result.identity.user.len > 0 && api_throttle_sign_in(rq, op->result.identity.user)) {
        api_barrier(rq, run_step);
        return TT_OK;
    }
    rq->cleanup = NULL;
    rq->op = op->caller_op;
    return op->done(rq, version, &op->result, err);
}

static void cancel(struct api_request *rq)
{
    oidc_wait_cancel(&((struct sign_in *)rq->op)->wait);
}

int api_oidc_start(struct api_request *rq, const struct api_oidc_grant *grant, api_oidc_done done,
                   struct tt_err *err)
{
    bool needs_pkce = grant->step == API_OIDC_AUTHORIZE || grant->step == API_OIDC_CODE;
    if ((grant->value.len == 0 && grant->step != API_OIDC_DEVICE) ||
        (needs_pkce &&
         (grant->verifier.len == 0 || grant->nonce.len == 0 || grant->redirect_uri.len == 0))) {
        return TT_FAIL(err, TT_EBADREQUEST, "a required parameter of the sign-in is missing");
    }
    struct sign_in *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (op == NULL) {
        return api_no_memory(err);
    }
    *op = (struct sign_in){
        .wait = {.rq = rq, .resume = run_step}, .grant = *grant, .done = done, .caller_op = rq->op};
    tt_arena_hold_secret(rq->arena);
    rq->op = op;
    rq->cleanup = cancel;
    api_barrier(rq, run_step);
    return TT_OK;
}
