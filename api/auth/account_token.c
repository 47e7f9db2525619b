/* Happy path: parse, find the key by ID, verify the signature, then check the claims, issuer and
 * validity period. Failure: the first failed check, worded for the token's holder. An unknown key
 * has its own error code, because the key set may be stale. */
#include "api/auth/account_token.h"

#include <stdio.h>

#include "api/auth/jwt.h"
#include "base/json.h"
#include "base/service_account.h"

enum { CLAIMS_SIZE_MAX = TT_JWT_SIZE_MAX };
#define PRIVATE_CLAIM "kubernetes.io"

/* ---- writing ---- */

static void write_object(struct tt_json_writer *w, const char *key,
                         const struct tt_token_object *object)
{
    if (object->name.len > 0) {
        tt_json_object(w, key);
        tt_json_str(w, "name", object->name);
        tt_json_str(w, "uid", object->uid);
        tt_json_object_end(w);
    }
}

static void write_claims(struct tt_buf *buf, const struct tt_token_key *key,
                         const struct tt_account_token *token)
{
    struct tt_json_writer w;
    char subject[600];
    /* Names always fit. */
    (void)snprintf(subject, sizeof subject, "system:serviceaccount:%.*s:%.*s",
                   TT_STR_ARG(token->ns), TT_STR_ARG(token->account.name));
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "aud");
    for (size_t i = 0; i < token->audience_count; i++) {
        tt_json_str(&w, NULL, token->audiences[i]);
    }
    tt_json_array_end(&w);
    tt_json_u64(&w, "exp", token->expires_s);
    tt_json_u64(&w, "iat", token->issued_s);
    tt_json_c(&w, "iss", key->issuer);
    tt_json_str(&w, "jti", token->id);
    tt_json_object(&w, PRIVATE_CLAIM);
    tt_json_str(&w, "namespace", token->ns);
    write_object(&w, "node", &token->node);
    write_object(&w, "pod", &token->pod);
    write_object(&w, "secret", &token->secret);
    write_object(&w, "serviceaccount", &token->account);
    tt_json_object_end(&w);
    tt_json_u64(&w, "nbf", token->issued_s);
    tt_json_c(&w, "sub", subject);
    tt_json_object_end(&w);
}

int tt_account_token_sign(const struct tt_token_key *key, const struct tt_account_token *token,
                          struct tt_buf *buf, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf claims;
    TT_ASSERT(token->audience_count > 0 && token->audience_count <= TT_TOKEN_AUDIENCES_MAX);
    TT_ASSERT(token->account.uid.len > 0 && token->expires_s > token->issued_s);
    tt_buf_init(&claims, CLAIMS_SIZE_MAX);
    write_claims(&claims, key, token);
    if (!tt_buf_ok(&claims)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the token would be too long: request fewer audiences");
    }
    return tt_jwt_sign(key->key, tt_buf_view(&claims), buf, err);
}

/* ---- reading ---- */

static int reject(struct tt_err *err, const char *why)
{
    return TT_FAIL(err, TT_EUNAUTHORIZED, "the bearer token is invalid: %s", why);
}

static struct tt_token_object object_of(yyjson_mut_val *claim, const char *member)
{
    yyjson_mut_val *object = yyjson_mut_obj_get(claim, member);
    return (struct tt_token_object){tt_json_mut_get_text(object, "name"),
                                    tt_json_mut_get_text(object, "uid")};
}

/* The claim is a string or an array of strings. */
static bool read_audiences(yyjson_mut_val *claim, struct tt_account_token *token)
{
    if (yyjson_mut_is_str(claim)) {
        token->audiences[token->audience_count++] = tt_json_mut_str_of(claim);
        return true;
    }
    yyjson_mut_val *audience;
    yyjson_mut_arr_iter iter;
    yyjson_mut_arr_iter_init(claim, &iter);
    while ((audience = yyjson_mut_arr_iter_next(&iter))) {
        if (!yyjson_mut_is_str(audience) || token->audience_count == TT_TOKEN_AUDIENCES_MAX) {
            return false;
        }
        token->audiences[token->audience_count++] = tt_json_mut_str_of(audience);
    }
    return token->audience_count > 0;
}

/* Checks that the "sub" claim agrees with the private claims. */
static bool is_subject(struct tt_str subject, const struct tt_account_token *token)
{
    struct tt_str ns, name;
    return tt_service_account_parse(subject, &ns, &name) && tt_str_eq(ns, token->ns) &&
           tt_str_eq(name, token->account.name);
}

static int read_claims(yyjson_mut_val *claims, const struct tt_token_key *key,
                       struct tt_account_token *token, struct tt_err *err)
{
    yyjson_mut_val *own = yyjson_mut_obj_get(claims, PRIVATE_CLAIM);
    int64_t issued_s = tt_json_mut_get_i64(claims, "nbf", -1);
    int64_t expires_s = tt_json_mut_get_i64(claims, "exp", -1);
    token->issuer = tt_json_mut_get_text(claims, "iss");
    token->id = tt_json_mut_get_text(claims, "jti");
    token->ns = tt_json_mut_get_text(own, "namespace");
    token->account = object_of(own, "serviceaccount");
    token->pod = object_of(own, "pod");
    token->secret = object_of(own, "secret");
    token->node = object_of(own, "node");
    if (!tt_str_eq_c(token->issuer, key->issuer)) {
        return reject(err, "its issuer does not match its key");
    }
    if (issued_s < 0 || expires_s <= issued_s || token->ns.len == 0 ||
        token->account.name.len == 0 || token->account.uid.len == 0 ||
        !is_subject(tt_json_mut_get_text(claims, "sub"), token) ||
        !read_audiences(yyjson_mut_obj_get(claims, "aud"), token)) {
        return reject(err, "it is not a ServiceAccount token");
    }
    token->issued_s = (uint64_t)issued_s;
    token->expires_s = (uint64_t)expires_s;
    return TT_OK;
}

static int check_times(const struct tt_account_token *token, uint64_t wall_ms, struct tt_err *err)
{
    uint64_t now_s = wall_ms / 1000;
    if (now_s >= token->expires_s) {
        return reject(err, "it has expired");
    }
    if (now_s + TT_TOKEN_SKEW_S < token->issued_s) {
        return reject(err, "it is not valid yet (check for clock skew)");
    }
    return TT_OK;
}

int tt_account_token_read(struct tt_arena *arena, const struct tt_token_keys *keys,
                          struct tt_str text, uint64_t wall_ms, struct tt_account_token *ret_token,
                          struct tt_err *err)
{
    struct tt_jwt jwt;
    struct tt_account_token token = {.audience_count = 0};
    yyjson_mut_val *claims = NULL;
    int r = tt_jwt_parse(arena, text, &jwt, err);
    if (r) {
        return r;
    }
    const struct tt_token_key *key = tt_token_keys_find(keys, jwt.key_id);
    if (!key || !tt_token_key_is_live(key, wall_ms)) {
        return TT_FAIL(err, TT_ENOTFOUND, "the bearer token was not signed by this cluster");
    }
    r = tt_jwt_verify(arena, &jwt, key->key, &claims, err);
    if (r == TT_OK) {
        r = read_claims(claims, key, &token, err);
    }
    if (r == TT_OK) {
        r = check_times(&token, wall_ms, err);
    }
    token.key_id = jwt.key_id;
    if (r == TT_OK) {
        *ret_token = token;
    }
    return r;
}

bool tt_account_token_has_audience(const struct tt_account_token *token, struct tt_str audience)
{
    for (size_t i = 0; i < token->audience_count; i++) {
        if (tt_str_eq(token->audiences[i], audience)) {
            return true;
        }
    }
    return false;
}
