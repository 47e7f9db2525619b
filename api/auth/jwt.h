/* JSON Web Tokens in their compact form, signed by ES256 and nothing else (RFC 7515, 7519).
 *
 * What a token says about itself is believed only after its signature: the header gives the id of
 * a key, and the key alone decides how it is checked. A header that names another algorithm, or
 * demands what we do not know ("crit"), is no token of ours.
 * Ownership: parsed parts lie in the arena or borrow from the text. Thread: any.
 * Errors: TT_EUNAUTHORIZED for whatever is no such token; the text is never repeated. */
#ifndef API_AUTH_JWT_H
#define API_AUTH_JWT_H

#include "lib/json/json.h"
#include "lib/tls/signing_key.h"

enum { TT_JWT_SIZE_MAX = 16 << 10 };

struct tt_jwt {
    struct tt_str signed_text;            /* header and claims as they are signed; borrowed */
    struct tt_str key_id;                 /* that the header names */
    struct tt_str claims;                 /* JSON, not yet believed */
    uint8_t signature[TT_SIGNATURE_SIZE]; /* over signed_text */
};
int tt_jwt_parse(struct tt_arena *arena, struct tt_str text, struct tt_jwt *ret_jwt,
                 struct tt_err *err) TT_MUST_USE;
/* The claims of a token that this key has signed: an object. */
int tt_jwt_open(struct tt_arena *arena, const struct tt_jwt *jwt, const struct tt_signing_key *key,
                yyjson_mut_val **ret_claims, struct tt_err *err) TT_MUST_USE;
/* Appends the token of these claims. TT_ETOOLARGE beyond TT_JWT_SIZE_MAX. */
int tt_jwt_sign(const struct tt_signing_key *key, struct tt_str claims, struct tt_buf *buf,
                struct tt_err *err) TT_MUST_USE;

#endif
