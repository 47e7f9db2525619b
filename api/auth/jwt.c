/* A token is HEADER.CLAIMS.SIGNATURE, each part in base64url.
 *
 * Happy path: decode the three parts, and require the one header and signature format that this
 * module produces. Failure: all malformed tokens share one message prefix, because only their
 * issuer can fix them. */
#include "api/auth/jwt.h"

#include <stdio.h>

enum { HEADER_SIZE_MAX = 1024 };

static int malformed(struct tt_err *err, const char *why)
{
    return TT_FAIL(err, TT_EUNAUTHORIZED, "the bearer token is malformed: %s", why);
}

/* Decodes one part into the arena. */
static int decode(struct tt_arena *arena, struct tt_str part, struct tt_str *ret_bytes,
                  struct tt_err *err)
{
    char *out = tt_arena_alloc(arena, part.len + 1);
    if (!out) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    ptrdiff_t size = tt_base64url_decode(part, out, part.len);
    if (size <= 0) {
        return malformed(err, "a part is empty or not base64url");
    }
    *ret_bytes = tt_str(out, (size_t)size);
    return TT_OK;
}

static int read_object(struct tt_arena *arena, struct tt_str text, yyjson_mut_val **ret_object,
                       struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    if (tt_json_parse(arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) != TT_OK ||
        !yyjson_mut_is_obj(yyjson_mut_doc_get_root(doc))) {
        return malformed(err, "a part is not a JSON object");
    }
    *ret_object = yyjson_mut_doc_get_root(doc);
    return TT_OK;
}

static int read_header(struct tt_arena *arena, struct tt_str part, struct tt_jwt *jwt,
                       struct tt_err *err)
{
    struct tt_str text = {0};
    yyjson_mut_val *header = NULL;
    if (part.len > HEADER_SIZE_MAX) {
        return malformed(err, "its header is too long");
    }
    int r = decode(arena, part, &text, err);
    if (r == TT_OK) {
        r = read_object(arena, text, &header, err);
    }
    if (r) {
        return r;
    }
    jwt->key_id = tt_json_mut_get_str(header, "kid");
    if (!tt_str_eq_c(tt_json_mut_get_str(header, "alg"), "ES256") || jwt->key_id.len == 0 ||
        yyjson_mut_obj_get(header, "crit") != NULL) {
        return malformed(err, "its header must specify ES256 and a key ID");
    }
    return TT_OK;
}

int tt_jwt_parse(struct tt_arena *arena, struct tt_str text, struct tt_jwt *ret_jwt,
                 struct tt_err *err)
{
    struct tt_str rest = text;
    struct tt_str header = TT_STR_NONE;
    struct tt_str claims = TT_STR_NONE;
    struct tt_jwt jwt = {.key_id = TT_STR_NONE};
    if (text.len > TT_JWT_SIZE_MAX) {
        return malformed(err, "it is too long");
    }
    if (!tt_str_cut(&rest, '.', &header) || !tt_str_cut(&rest, '.', &claims) || rest.len == 0) {
        return malformed(err, "it does not have three parts");
    }
    if (tt_base64url_decode(rest, jwt.signature, sizeof jwt.signature) != sizeof jwt.signature) {
        return malformed(err, "its signature has the wrong size for ES256");
    }
    jwt.signed_text = tt_str_head(text, header.len + 1 + claims.len);
    int r = read_header(arena, header, &jwt, err);
    if (r == TT_OK) {
        r = decode(arena, claims, &jwt.claims, err);
    }
    if (r == TT_OK) {
        *ret_jwt = jwt;
    }
    return r;
}

int tt_jwt_verify(struct tt_arena *arena, const struct tt_jwt *jwt,
                  const struct tt_signing_key *key, yyjson_mut_val **ret_claims, struct tt_err *err)
{
    if (!tt_str_eq_c(jwt->key_id, tt_signing_key_id(key)) ||
        !tt_signing_key_verify(key, jwt->signed_text, jwt->signature)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the bearer token's signature is invalid");
    }
    return read_object(arena, jwt->claims, ret_claims, err);
}

static void append(struct tt_buf *buf, struct tt_str bytes)
{
    TT_AUTO_FREE char *text = tt_xmalloc(tt_base64_encoded_size(bytes.len) + 1);
    tt_buf_str(buf, tt_str(text, tt_base64url_encode(bytes.ptr, bytes.len, text)));
}

int tt_jwt_sign(const struct tt_signing_key *key, struct tt_str claims, struct tt_buf *buf,
                struct tt_err *err)
{
    char header[128];
    uint8_t signature[TT_SIGNATURE_SIZE];
    int size = snprintf(header, sizeof header, "{\"alg\":\"ES256\",\"kid\":\"%s\"}",
                        tt_signing_key_id(key));
    TT_ASSERT(size > 0 && (size_t)size < sizeof header);
    size_t start = buf->len;
    append(buf, tt_str(header, (size_t)size));
    tt_buf_char(buf, '.');
    append(buf, claims);
    if (!tt_buf_ok(buf)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the token would be too long");
    }
    int r = tt_signing_key_sign(key, tt_str(buf->ptr + start, buf->len - start), signature, err);
    if (r) {
        return r;
    }
    tt_buf_char(buf, '.');
    append(buf, tt_str((const char *)signature, sizeof signature));
    return tt_buf_ok(buf) && buf->len - start <= TT_JWT_SIZE_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the token would be too long");
}
