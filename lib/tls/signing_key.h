/* Keys that sign what others check without asking us: ECDSA on P-256 with SHA-256, which JOSE calls
 * ES256 (RFC 7518, 3.4).
 *
 * A key can do nothing else, so no document that names another algorithm can have it used
 * otherwise. Its id is the thumbprint of its public half (RFC 7638): two keys never share one.
 * Ownership: the caller owns a key. Thread: immutable; any number at once. Errors: as said; none
 * holds key material. */
#ifndef LIB_TLS_SIGNING_KEY_H
#define LIB_TLS_SIGNING_KEY_H

#include "base/buf.h"
#include "base/mem.h"

enum {
    TT_SIGNATURE_SIZE = 64,     /* r and s, 32 bytes each */
    TT_SIGNING_POINT_SIZE = 32, /* of each coordinate of the public half */
    TT_SIGNING_ID_SIZE = 44,    /* 43 characters of base64url and the NUL */
};

struct tt_signing_key;
int tt_signing_key_new(struct tt_signing_key **ret_key, struct tt_err *err) TT_MUST_USE;
/* From the text that tt_signing_key_pem gave; TT_EINVALID for anything but a private P-256 key. */
int tt_signing_key_load(struct tt_str pem, struct tt_signing_key **ret_key,
                        struct tt_err *err) TT_MUST_USE;
void tt_signing_key_free(struct tt_signing_key *key); /* NULL is fine */
TT_DEFINE_AUTO(tt_signing_key)

const char *tt_signing_key_id(const struct tt_signing_key *key); /* borrowed */
/* The private key; ret_pem is initialised here: wipe it with tt_pki_buf_wipe. */
int tt_signing_key_pem(const struct tt_signing_key *key, struct tt_buf *ret_pem,
                       struct tt_err *err) TT_MUST_USE;
/* The public half: what a JWK shows as x and y. */
void tt_signing_key_point(const struct tt_signing_key *key, uint8_t ret_x[TT_SIGNING_POINT_SIZE],
                          uint8_t ret_y[TT_SIGNING_POINT_SIZE]);
int tt_signing_key_sign(const struct tt_signing_key *key, struct tt_str text,
                        uint8_t ret_signature[TT_SIGNATURE_SIZE], struct tt_err *err) TT_MUST_USE;
bool tt_signing_key_verify(const struct tt_signing_key *key, struct tt_str text,
                           const uint8_t signature[TT_SIGNATURE_SIZE]);

#endif
