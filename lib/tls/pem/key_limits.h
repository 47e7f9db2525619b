/* Checks the key in a DER structure before OpenSSL parses it. OpenSSL computes with a key while it
 * decodes it, and the author of the key chooses the cost: 200 ms for explicit curve parameters, and
 * minutes for a DSA or an encrypted private key. Only these keys are accepted:
 *   RSA with at most 8192 bits, two primes and a public exponent of at most 64 bits
 *   ECDSA on a named curve: P-256, P-384, P-521, secp256k1 or brainpoolP256r1, P384r1 or P512r1
 *   Ed25519 and Ed448
 *
 * Ownership: arguments are borrowed; results are static.
 * Thread: any.
 * Errors: each function returns NULL, or a sentence that says why the input is rejected. */
#ifndef LIB_TLS_PEM_KEY_LIMITS_H
#define LIB_TLS_PEM_KEY_LIMITS_H

#include "base/str.h"

/* Checks the public key of a certificate (RFC 5280). Also rejects CRL distribution points with a
 * relative name, which can cost OpenSSL gigabytes of memory. */
const char *tls_check_cert(struct tt_str der);
/* Checks the public key of a certificate request (RFC 2986). */
const char *tls_check_csr_key(struct tt_str der);
/* Checks a private key in the format of PKCS #8 (RFC 5958), PKCS #1 (RFC 8017) or SEC 1
 * (RFC 5915). */
const char *tls_check_private_key(struct tt_str der);

#endif
