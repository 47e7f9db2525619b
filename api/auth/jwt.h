/* JSON Web Tokens in compact serialization, signed with ES256 only (RFC 7515, 7519).
 *
 * Claims are trusted only after the signature is verified. The header supplies a key ID, and the
 * key alone determines the algorithm. A header with another algorithm or with "crit" is rejected.
 *
 * Ownership: parsed parts live in the arena or are borrowed from the text.
 * Thread: any.
 * Errors: TT_EUNAUTHORIZED for an invalid token. Messages never include the token. */
#ifndef API_AUTH_JWT_H
#define API_AUTH_JWT_H

#include "lib/json/json.h"
#include "lib/tls/signing_key.h"

enum { TT_JWT_SIZE_MAX = 16 << 10 };

struct tt_jwt {
    struct tt_str signed_text;            /* borrowed; the encoded header and claims */
    struct tt_str key_id;                 /* from the header */
    struct tt_str claims;                 /* JSON; not verified yet */
    uint8_t signature[TT_SIGNATURE_SIZE]; /* over signed_text */
};
/* Decodes the token `text` into *ret_jwt and checks its header. Does not verify the signature: pass
 * the key named by ret_jwt->key_id to tt_jwt_verify. */
int tt_jwt_parse(struct tt_arena *arena, struct tt_str text, struct tt_jwt *ret_jwt,
                 struct tt_err *err) TT_MUST_USE;
/* Verifies that the parsed token names `key` and was signed with it, and sets *ret_claims to its
 * claims, a JSON object. Checks no claim, not even the expiry. */
int tt_jwt_verify(struct tt_arena *arena, const struct tt_jwt *jwt,
                  const struct tt_signing_key *key, yyjson_mut_val **ret_claims,
                  struct tt_err *err) TT_MUST_USE;
/* Signs `claims` and appends the token to `buf`. Returns TT_ETOOLARGE beyond TT_JWT_SIZE_MAX. */
int tt_jwt_sign(const struct tt_signing_key *key, struct tt_str claims, struct tt_buf *buf,
                struct tt_err *err) TT_MUST_USE;

#endif
