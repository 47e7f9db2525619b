/* Proves possession of a certificate's private key outside a TLS handshake, which rejects expired
 * certificates. The proof is a certificate signing request (CSR) for the certificate's own key. A
 * replayed proof therefore yields a certificate that only the key's holder can use.
 *
 * Ownership: output buffers are initialised here and released by the caller.
 * Thread: any.
 * Errors: TT_EUNAUTHORIZED for an invalid proof; otherwise as in pki.h. */
#ifndef LIB_TLS_REISSUE_POSSESSION_H
#define LIB_TLS_REISSUE_POSSESSION_H

#include "lib/tls/pki.h"

/* Creates a CSR for the existing private key `key_pem`. */
int tt_possession_prove(struct tt_str key_pem, struct tt_buf *ret_csr_pem,
                        struct tt_err *err) TT_MUST_USE;
/* Verifies that a CA in `bundle_pem` issued `cert_pem` for its own cluster, and that the key of the
 * certificate signed `csr_pem`. Checks neither validity periods nor revocations. */
int tt_possession_verify(struct tt_str bundle_pem, struct tt_str cert_pem, struct tt_str csr_pem,
                         struct tt_peer_identity *ret_identity, struct tt_err *err) TT_MUST_USE;

#endif
