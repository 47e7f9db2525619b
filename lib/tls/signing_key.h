/* Keys for signatures that third parties verify offline: ECDSA on P-256 with SHA-256, which JOSE
 * calls ES256 (RFC 7518, 3.4).
 * A key supports only this algorithm, so a document that names another algorithm cannot misuse it.
 * The key ID is the thumbprint of the public key (RFC 7638) and is therefore unique.
 *
 * Ownership: the caller owns a key.
 * Thread: keys are immutable and may be used concurrently.
 * Errors: documented per function; messages never contain key material. */
#ifndef LIB_TLS_SIGNING_KEY_H
#define LIB_TLS_SIGNING_KEY_H

#include "base/buf.h"
#include "base/mem.h"

enum {
    TT_SIGNATURE_SIZE = 64,     /* r and s, 32 bytes each */
    TT_SIGNING_POINT_SIZE = 32, /* bytes per coordinate of the public key */
    TT_SIGNING_ID_SIZE = 44,    /* 43 characters of base64url and the NUL */
};

struct tt_signing_key;
int tt_signing_key_new(struct tt_signing_key **ret_key, struct tt_err *err) TT_MUST_USE;
/* Loads a key from the output of tt_signing_key_pem. Returns TT_EINVALID for anything but a private
 * P-256 key. */
int tt_signing_key_load(struct tt_str pem, struct tt_signing_key **ret_key,
                        struct tt_err *err) TT_MUST_USE;
void tt_signing_key_free(struct tt_signing_key *key); /* accepts NULL */
TT_DEFINE_AUTO(tt_signing_key)

/* Returns the key ID, borrowed from `key`. */
const char *tt_signing_key_id(const struct tt_signing_key *key);
/* Encodes the private key as PEM. Initialises `ret_pem`; release it with tt_pki_buf_wipe. */
int tt_signing_key_pem(const struct tt_signing_key *key, struct tt_buf *ret_pem,
                       struct tt_err *err) TT_MUST_USE;
/* Writes the big-endian coordinates of the public key, which a JWK encodes as x and y. */
void tt_signing_key_point(const struct tt_signing_key *key, uint8_t ret_x[TT_SIGNING_POINT_SIZE],
                          uint8_t ret_y[TT_SIGNING_POINT_SIZE]);
int tt_signing_key_sign(const struct tt_signing_key *key, struct tt_str text,
                        uint8_t ret_signature[TT_SIGNATURE_SIZE], struct tt_err *err) TT_MUST_USE;
bool tt_signing_key_verify(const struct tt_signing_key *key, struct tt_str text,
                           const uint8_t signature[TT_SIGNATURE_SIZE]);

#endif
