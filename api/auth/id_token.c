/* Decodes the three parts of a token, tries the keys that match its header, and then checks the
 * claims. Sources: RFC 7515 (JWS), RFC 7517 (JWK) and RFC 7518, section 3 (algorithms).
 *
 * Failure: a key of an unsupported type or size is skipped, so it cannot disable the others. */
#include "api/auth/id_token.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>

enum { RSA_SIZE_MIN = 256, RSA_SIZE_MAX = 1024, COORDINATE_SIZE_MAX = 66, KEYS_TRIED_MAX = 16 };

struct algorithm {
    const char *name, *digest;
    const char *curve; /* NULL for RSA */
    size_t coordinate_size;
};
static const struct algorithm algorithms[] = {
    {"RS256", "SHA256", NULL, 0},     {"RS384", "SHA384", NULL, 0},
    {"RS512", "SHA512", NULL, 0},     {"PS256", "SHA256", NULL, 0},
    {"PS384", "SHA384", NULL, 0},     {"PS512", "SHA512", NULL, 0},
    {"ES256", "SHA256", "P-256", 32}, {"ES384", "SHA384", "P-384", 48},
    {"ES512", "SHA512", "P-521", 66},
};

struct parts {
    yyjson_mut_val *header, *claims; /* JSON objects; not verified */
    struct tt_str signed_text, signature;
};

/* Returns the decoded bytes, or an empty string. */
static struct tt_str decode(struct tt_arena *arena, struct tt_str text)
{
    char *out = tt_arena_alloc(arena, text.len + 1);
    ptrdiff_t size = out != NULL && text.len > 0 ? tt_base64url_decode(text, out, text.len) : 0;
    return size > 0 ? tt_str(out, (size_t)size) : TT_STR("");
}

static yyjson_mut_val *decode_object(struct tt_arena *arena, struct tt_str text)
{
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_parse(arena, decode(arena, text), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL);
    yyjson_mut_val *root = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    return yyjson_mut_is_obj(root) ? root : NULL;
}

static bool split(struct tt_arena *arena, struct tt_str token, struct parts *ret)
{
    struct tt_str rest = token, header, claims;
    if (token.len > TT_ID_TOKEN_SIZE_MAX || !tt_str_cut(&rest, '.', &header) ||
        !tt_str_cut(&rest, '.', &claims)) {
        return false;
    }
    *ret = (struct parts){decode_object(arena, header), decode_object(arena, claims),
                          tt_str_head(token, header.len + 1 + claims.len), decode(arena, rest)};
    return ret->header != NULL && ret->claims != NULL;
}

struct tt_str tt_id_token_issuer(struct tt_arena *arena, struct tt_str token)
{
    struct parts parts;
    return split(arena, token, &parts) ? tt_json_mut_get_text(parts.claims, "iss") : TT_STR("");
}

static EVP_PKEY *key_from(const char *type, OSSL_PARAM_BLD *builder)
{
    EVP_PKEY *key = NULL;
    OSSL_PARAM *params = OSSL_PARAM_BLD_to_param(builder);
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (params != NULL && ctx != NULL && EVP_PKEY_fromdata_init(ctx) == 1) {
        (void)EVP_PKEY_fromdata(ctx, &key, EVP_PKEY_PUBLIC_KEY, params); /* NULL on failure */
    }
    EVP_PKEY_CTX_free(ctx);
    OSSL_PARAM_free(params);
    return key;
}

static BIGNUM *number_of(struct tt_str bytes)
{
    return BN_bin2bn((const uint8_t *)bytes.ptr, (int)bytes.len, NULL);
}

static EVP_PKEY *rsa_key(struct tt_arena *arena, yyjson_mut_val *jwk, OSSL_PARAM_BLD *builder)
{
    BIGNUM *n = number_of(decode(arena, tt_json_mut_get_text(jwk, "n")));
    BIGNUM *e = number_of(decode(arena, tt_json_mut_get_text(jwk, "e")));
    bool ok = n != NULL && e != NULL && BN_num_bytes(n) >= RSA_SIZE_MIN &&
              BN_num_bytes(n) <= RSA_SIZE_MAX && BN_num_bits(e) > 1 && BN_num_bits(e) <= 64 &&
              OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
              OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e) == 1;
    EVP_PKEY *key = ok ? key_from("RSA", builder) : NULL;
    BN_free(n);
    BN_free(e);
    return key;
}

static EVP_PKEY *ec_key(struct tt_arena *arena, yyjson_mut_val *jwk,
                        const struct algorithm *algorithm, OSSL_PARAM_BLD *builder)
{
    uint8_t point[1 + 2 * COORDINATE_SIZE_MAX] = {POINT_CONVERSION_UNCOMPRESSED};
    size_t size = algorithm->coordinate_size;
    struct tt_str x = decode(arena, tt_json_mut_get_text(jwk, "x"));
    struct tt_str y = decode(arena, tt_json_mut_get_text(jwk, "y"));
    if (!tt_str_eq_c(tt_json_mut_get_text(jwk, "crv"), algorithm->curve) || x.len > size ||
        y.len > size) {
        return NULL;
    }
    memcpy(point + 1 + size - x.len, x.ptr, x.len);
    memcpy(point + 1 + 2 * size - y.len, y.ptr, y.len);
    bool ok =
        OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, algorithm->curve, 0) &&
        OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, 1 + 2 * size);
    return ok ? key_from("EC", builder) : NULL;
}

/* Converts the pair r, s to DER, which OpenSSL expects. Returns an empty string on failure. */
static struct tt_str der_of(struct tt_arena *arena, struct tt_str signature, size_t size)
{
    uint8_t *der = tt_arena_alloc(arena, 2 * size + 16), *end = der;
    if (der == NULL || signature.len != 2 * size) {
        return TT_STR("");
    }
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = number_of(tt_str_head(signature, size));
    BIGNUM *s = number_of(tt_str_skip(signature, size));
    if (pair != NULL && ECDSA_SIG_set0(pair, r, s) == 1) {
        (void)i2d_ECDSA_SIG(pair, &end); /* `end` stays on failure */
    } else {
        BN_free(r);
        BN_free(s);
    }
    ECDSA_SIG_free(pair);
    return tt_str((const char *)der, (size_t)(end - der));
}

static bool is_signed_by(struct tt_arena *arena, const struct parts *parts,
                         const struct algorithm *algorithm, yyjson_mut_val *jwk)
{
    bool is_ec = algorithm->curve != NULL;
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    if (builder == NULL) {
        return false;
    }
    EVP_PKEY *key = is_ec ? ec_key(arena, jwk, algorithm, builder) : rsa_key(arena, jwk, builder);
    struct tt_str signature =
        is_ec ? der_of(arena, parts->signature, algorithm->coordinate_size) : parts->signature;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    bool ok = key != NULL && ctx != NULL &&
              EVP_DigestVerifyInit_ex(ctx, &options, algorithm->digest, NULL, NULL, key, NULL) == 1;
    if (ok && algorithm->name[0] == 'P') {
        ok = EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) == 1 &&
             EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) == 1;
    }
    ok = ok &&
         EVP_DigestVerify(ctx, (const uint8_t *)signature.ptr, signature.len,
                          (const uint8_t *)parts->signed_text.ptr, parts->signed_text.len) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(key);
    OSSL_PARAM_BLD_free(builder);
    ERR_clear_error();
    return ok;
}

/* Reports whether the member is absent or has this value. */
static bool permits(yyjson_mut_val *object, const char *member, struct tt_str value)
{
    yyjson_mut_val *val = yyjson_mut_obj_get(object, member);
    return val == NULL || tt_str_eq(tt_json_mut_str_of(val), value);
}

static int check_signature(struct tt_arena *arena, const struct parts *parts, yyjson_mut_val *keys,
                           struct tt_err *err)
{
    struct tt_str name = tt_json_mut_get_text(parts->header, "alg");
    const struct algorithm *algorithm = NULL;
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++) {
        algorithm = tt_str_eq_c(name, algorithms[i].name) ? &algorithms[i] : algorithm;
    }
    if (algorithm == NULL || yyjson_mut_obj_get(parts->header, "crit") != NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the token must be signed with an RS, PS or ES algorithm, without critical "
                       "extensions");
    }
    yyjson_mut_val *jwk;
    size_t index, count, tried = 0;
    yyjson_mut_arr_foreach(keys, index, count, jwk)
    {
        if (permits(parts->header, "kid", tt_json_mut_get_text(jwk, "kid")) &&
            permits(jwk, "kty", tt_str_c(algorithm->curve != NULL ? "EC" : "RSA")) &&
            permits(jwk, "alg", name) && permits(jwk, "use", TT_STR("sig")) &&
            tried++ < KEYS_TRIED_MAX && is_signed_by(arena, parts, algorithm, jwk)) {
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_ENOTFOUND, "the token is not signed by a key of the provider");
}

static bool has_audience(yyjson_mut_val *claims, const struct tt_id_token_check *check)
{
    yyjson_mut_val *audience = yyjson_mut_obj_get(claims, "aud"), *item;
    bool found = false;
    for (size_t i = 0; i < check->audience_count; i++) {
        struct tt_str expected = check->audiences[i];
        size_t index, count;
        bool matches = tt_str_eq(tt_json_mut_str_of(audience), expected);
        yyjson_mut_arr_foreach(audience, index, count, item)
        {
            matches = matches || tt_str_eq(tt_json_mut_str_of(item), expected);
        }
        found = found || (matches && expected.len > 0);
    }
    return found;
}

/* Returns what is wrong with the token's validity period, or NULL. */
static const char *time_fault(yyjson_mut_val *claims, uint64_t wall_ms)
{
    double now = (double)wall_ms / 1000, expires = 0, issued = 0, not_before = 0;
    yyjson_mut_val *nbf = yyjson_mut_obj_get(claims, "nbf");
    if (!tt_json_to_double(yyjson_mut_obj_get(claims, "exp"), &expires) ||
        !tt_json_to_double(yyjson_mut_obj_get(claims, "iat"), &issued) ||
        (nbf != NULL && !tt_json_to_double(nbf, &not_before))) {
        return "lacks a numeric exp, iat or nbf claim";
    }
    if (now >= expires + TT_ID_TOKEN_SKEW_S) {
        return "has expired";
    }
    return issued > now + TT_ID_TOKEN_SKEW_S || not_before > now + TT_ID_TOKEN_SKEW_S
               ? "is not valid yet: check the clocks of the servers and the provider"
               : NULL;
}

/* Returns what is wrong with the claims, or NULL. */
static const char *claims_fault(yyjson_mut_val *claims, const struct tt_id_token_check *check)
{
    if (!tt_str_eq(tt_json_mut_get_text(claims, "iss"), check->issuer)) {
        return "is from another issuer";
    }
    if (!has_audience(claims, check) ||
        (check->client_id.len > 0 && !permits(claims, "azp", check->client_id))) {
        return "is for another audience";
    }
    if (check->nonce.len > 0 && !tt_str_eq(tt_json_mut_get_text(claims, "nonce"), check->nonce)) {
        return "belongs to another sign-in: its nonce differs";
    }
    return tt_json_mut_get_text(claims, "sub").len == 0 ? "has no subject"
                                                        : time_fault(claims, check->wall_ms);
}

int tt_id_token_verify(struct tt_arena *arena, struct tt_str token,
                       const struct tt_id_token_check *check, yyjson_mut_val **ret_claims,
                       struct tt_err *err)
{
    struct parts parts;
    if (!split(arena, token, &parts)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the token is not a JSON Web Token of at most 32 KiB");
    }
    int r = check_signature(arena, &parts, check->keys, err);
    if (r != TT_OK) {
        return r;
    }
    const char *fault = claims_fault(parts.claims, check);
    if (fault != NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the token %s", fault);
    }
    *ret_claims = parts.claims;
    return TT_OK;
}
