/* Happy path: build the canonical request, hash it with the time and scope, sign the result with
 * the key derived from the secret, and compare in constant time. A duplicated header is rejected,
 * because one value could be signed and the other used. The caller is not authenticated yet, so no
 * CPU share applies, and the work must stay linear in the size of the request. */
#include "api/auth/signature.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>

#include "base/clock.h"

enum {
    DIGEST_SIZE = 32,
    CANONICAL_SIZE_MAX = 64 << 10, /* headers; the body contributes only its digest */
    SECRET_SIZE_MAX = 256,
    SCOPE_PARTS = 4, /* date, region, service and "aws4_request"; each costs an HMAC */
    DATE_SIZE = 8,   /* "20260102" */
    TIME_SIZE = 16,  /* "20260102T030405Z" */
};
#define ALGORITHM "AWS4-HMAC-SHA256"

struct tt_signature_hasher {
    EVP_MD_CTX *sha256; /* owned */
    EVP_MAC_CTX *hmac;  /* owned */
};

struct tt_signature_hasher *tt_signature_hasher_new(void)
{
    char name[] = "SHA256";
    const OSSL_PARAM params[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, name, 0),
                                 OSSL_PARAM_construct_end()};
    struct tt_signature_hasher *hasher = TT_NEW(struct tt_signature_hasher);
    EVP_MD *sha256 = EVP_MD_fetch(NULL, name, NULL);
    EVP_MAC *hmac = EVP_MAC_fetch(NULL, "HMAC", NULL);
    TT_ASSERT(sha256 != NULL && hmac != NULL); /* TLS needs both */
    hasher->sha256 = EVP_MD_CTX_new();
    hasher->hmac = EVP_MAC_CTX_new(hmac);
    bool ok = hasher->sha256 != NULL && hasher->hmac != NULL &&
              EVP_DigestInit_ex2(hasher->sha256, sha256, NULL) == 1 &&
              EVP_MAC_CTX_set_params(hasher->hmac, params) == 1;
    TT_ASSERT(ok);
    EVP_MD_free(sha256); /* the contexts have their own references */
    EVP_MAC_free(hmac);
    return hasher;
}

void tt_signature_hasher_free(struct tt_signature_hasher *hasher)
{
    if (hasher != NULL) {
        EVP_MD_CTX_free(hasher->sha256);
        EVP_MAC_CTX_free(hasher->hmac);
        tt_free(hasher);
    }
}

/* ---- Authorization header ---- */

static bool cut_field(struct tt_str field, const char *name, struct tt_str *ret)
{
    if (!tt_str_starts(field, tt_str_c(name))) {
        return false;
    }
    *ret = tt_str_skip(field, strlen(name));
    return true;
}

static size_t count_parts(struct tt_str scope)
{
    size_t count = 1;
    for (size_t i = 0; i < scope.len; i++) {
        count += scope.ptr[i] == '/';
    }
    return count;
}

int tt_signature_parse(struct tt_str authorization, struct tt_signature *ret_signature,
                       struct tt_err *err)
{
    struct tt_str rest = tt_str_trim(authorization);
    struct tt_str scheme, field;
    struct tt_signature out = {.key_id = TT_STR("")};
    if (!tt_str_cut(&rest, ' ', &scheme) || !tt_str_eq_c(scheme, ALGORITHM)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "requests must be signed with " ALGORITHM);
    }
    while (rest.len > 0 && tt_str_cut(&rest, ',', &field)) {
        field = tt_str_trim(field);
        if (!cut_field(field, "Credential=", &out.scope) &&
            !cut_field(field, "SignedHeaders=", &out.headers) &&
            !cut_field(field, "Signature=", &out.digest)) {
            return TT_FAIL(err, TT_EUNAUTHORIZED, "the Authorization header has an unknown field");
        }
    }
    if (!tt_str_cut(&out.scope, '/', &out.key_id) || out.key_id.len == 0 || out.headers.len == 0 ||
        out.digest.len != (size_t)DIGEST_SIZE * 2) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the Authorization header is incomplete");
    }
    if (!tt_str_ends(out.scope, TT_STR("/states/aws4_request")) &&
        !tt_str_ends(out.scope, TT_STR("/events/aws4_request"))) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the credential must be scoped to the service states or events");
    }
    if (count_parts(out.scope) != SCOPE_PARTS) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the credential must have the form KEY/DATE/REGION/SERVICE/aws4_request");
    }
    *ret_signature = out;
    return TT_OK;
}

/* ---- canonical request ---- */

struct tt_str tt_signature_header(const struct tt_http_request *request, struct tt_str name)
{
    struct tt_str found = TT_STR_NONE;
    bool is_known = false;
    if (tt_str_eq_c(name, "host")) {
        return request->authority; /* HTTP/2 calls it :authority */
    }
    for (const struct tt_http_repeated *at = request->headers; at != NULL; at = at->next) {
        if (!tt_str_eq(at->header.name, name)) {
            continue;
        }
        if (is_known) {
            return TT_STR_NONE;
        }
        is_known = true;
        found = at->header.value;
    }
    return found;
}

/* Collapses runs of spaces. */
static void write_value(struct tt_buf *buf, struct tt_str value)
{
    struct tt_str text = tt_str_trim(value);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != ' ' || text.ptr[i - 1] != ' ') {
            tt_buf_char(buf, text.ptr[i]);
        }
    }
}

static void digest_of(struct tt_signature_hasher *hasher, struct tt_str text,
                      char out[DIGEST_SIZE * 2 + 1])
{
    uint8_t digest[DIGEST_SIZE];
    unsigned size = 0;
    bool ok = EVP_DigestInit_ex2(hasher->sha256, NULL, NULL) == 1 &&
              EVP_DigestUpdate(hasher->sha256, text.ptr, text.len) == 1 &&
              EVP_DigestFinal_ex(hasher->sha256, digest, &size) == 1;
    TT_ASSERT(ok && size == DIGEST_SIZE); /* SHA-256 over memory cannot fail */
    (void)tt_hex_encode(digest, DIGEST_SIZE, out);
}

static int write_canonical(struct tt_signature_hasher *hasher, struct tt_buf *buf,
                           const struct tt_signature *signature,
                           const struct tt_http_request *request, struct tt_err *err)
{
    static const char *const needed[] = {"host", "x-amz-date", "x-amz-target"};
    char body[DIGEST_SIZE * 2 + 1];
    struct tt_str rest = signature->headers, name, previous = TT_STR("");
    size_t found = 0;
    tt_buf_c(buf, "POST\n/\n\n");
    while (rest.len > 0 && tt_str_cut(&rest, ';', &name)) {
        if (tt_str_cmp(previous, name) >= 0) {
            return TT_FAIL(err, TT_EUNAUTHORIZED, "SignedHeaders must be sorted and unique");
        }
        previous = name;
        struct tt_str value = tt_signature_header(request, name);
        if (value.ptr == NULL) {
            return TT_FAIL(err, TT_EUNAUTHORIZED, "signed header is missing or duplicated: %.*s",
                           TT_STR_ARG(tt_str_head(name, 80)));
        }
        found += found < 3 && tt_str_eq_c(name, needed[found]);
        tt_buf_str(buf, name);
        tt_buf_char(buf, ':');
        write_value(buf, value);
        tt_buf_char(buf, '\n');
    }
    if (found < 3) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "%s must be signed", needed[found]);
    }
    digest_of(hasher, request->body, body);
    tt_buf_char(buf, '\n');
    tt_buf_str(buf, signature->headers);
    tt_buf_printf(buf, "\n%s", body);
    return tt_buf_ok(buf)
               ? TT_OK
               : TT_FAIL(err, TT_EUNAUTHORIZED, "the signed headers exceed the size limit");
}

/* ---- verification ---- */

static void sign(struct tt_signature_hasher *hasher, const uint8_t *key, size_t key_size,
                 struct tt_str text, uint8_t out[DIGEST_SIZE])
{
    size_t size = 0;
    TT_ASSERT(key != NULL && key_size > 0); /* without a key, OpenSSL would reuse the last one */
    bool ok = EVP_MAC_init(hasher->hmac, key, key_size, NULL) == 1 &&
              EVP_MAC_update(hasher->hmac, (const uint8_t *)text.ptr, text.len) == 1 &&
              EVP_MAC_final(hasher->hmac, out, &size, DIGEST_SIZE) == 1;
    TT_ASSERT(ok && size == DIGEST_SIZE);
}

/* Chains an HMAC over each part of the scope. */
int tt_signature_derive_key(struct tt_signature_hasher *hasher,
                            const struct tt_signature *signature, struct tt_str secret,
                            struct tt_signature_key *ret_key, struct tt_err *err)
{
    if (secret.len == 0 || secret.len > SECRET_SIZE_MAX) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "a secret access key must have 1 to %d bytes",
                       SECRET_SIZE_MAX);
    }
    uint8_t key[SECRET_SIZE_MAX + 4] = "AWS4";
    struct tt_str rest = signature->scope, part;
    size_t size = secret.len + 4;
    memcpy(key + 4, secret.ptr, secret.len);
    while (rest.len > 0 && tt_str_cut(&rest, '/', &part)) {
        sign(hasher, key, size, part, ret_key->bytes);
        memcpy(key, ret_key->bytes, DIGEST_SIZE);
        size = DIGEST_SIZE;
    }
    OPENSSL_cleanse(key, sizeof key);
    return TT_OK;
}

/* Parses a time such as "20260102T030405Z". */
static bool parse_time(struct tt_str text, uint64_t *ret_ms)
{
    char spaced[32];
    const char *t = text.ptr;
    if (text.len != TIME_SIZE) {
        return false;
    }
    int size = snprintf(spaced, sizeof spaced, "%.4s-%.2s-%.2s%.3s:%.2s:%.3s", t, t + 4, t + 6,
                        t + 8, t + 11, t + 13);
    return tt_time_parse(tt_str(spaced, (size_t)size), ret_ms);
}

static int check_time(const struct tt_signature *signature, struct tt_str time, uint64_t wall_ms,
                      struct tt_err *err)
{
    const uint64_t skew_ms = (uint64_t)TT_SIGNATURE_SKEW_S * 1000;
    uint64_t signed_ms;
    if (!parse_time(time, &signed_ms) ||
        !tt_str_eq(tt_str_head(time, DATE_SIZE), tt_str_head(signature->scope, DATE_SIZE))) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "x-amz-date is invalid or does not match the credential scope");
    }
    if (signed_ms + skew_ms < wall_ms || wall_ms + skew_ms < signed_ms) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "Signature expired: the clocks of client and server differ by more than %d "
                       "minutes",
                       TT_SIGNATURE_SKEW_S / 60);
    }
    return TT_OK;
}

int tt_signature_check(struct tt_signature_hasher *hasher, const struct tt_signature *signature,
                       const struct tt_http_request *request, const struct tt_signature_key *key,
                       uint64_t wall_ms, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    char digest[DIGEST_SIZE * 2 + 1];
    uint8_t mac[DIGEST_SIZE];
    struct tt_str time = tt_signature_header(request, TT_STR("x-amz-date"));
    if (request->method != TT_HTTP_POST || !tt_str_eq_c(request->path, "/") ||
        request->query.len > 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "only POST / is supported");
    }
    tt_buf_init(&text, CANONICAL_SIZE_MAX);
    int r = check_time(signature, time, wall_ms, err);
    r = r ? r : write_canonical(hasher, &text, signature, request, err);
    if (r) {
        return r;
    }
    digest_of(hasher, tt_buf_view(&text), digest);
    tt_buf_reset(&text);
    tt_buf_printf(&text, ALGORITHM "\n%.*s\n%.*s\n%s", TT_STR_ARG(time),
                  TT_STR_ARG(signature->scope), digest);
    sign(hasher, key->bytes, sizeof key->bytes, tt_buf_view(&text), mac);
    (void)tt_hex_encode(mac, sizeof mac, digest);
    return CRYPTO_memcmp(digest, signature->digest.ptr, signature->digest.len) == 0
               ? TT_OK
               : TT_FAIL(err, TT_ENOTFOUND,
                         "The request signature we calculated does not match the signature you "
                         "provided. Check your AWS Secret Access Key and signing method.");
}
