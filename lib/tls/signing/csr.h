/* Reads and signs the PKCS #10 requests of CertificateSigningRequests, whose keys are chosen by
 * clients other than tutti's own.
 *
 * Ownership: the caller releases output buffers.
 * Thread: as in pki.h.
 * Errors: TT_EINVALID for a request that is malformed, not signed by its key, or has a weak key. */
#ifndef LIB_TLS_SIGNING_CSR_H
#define LIB_TLS_SIGNING_CSR_H

#include "lib/tls/pki.h"

struct tt_csr_names {
    char name[128];                             /* the only common name */
    char groups[TT_GROUPS_MAX * TT_GROUP_SIZE]; /* the organizations, separated by commas */
    char hosts[1024];                           /* the DNS and IP SANs, separated by commas */
};
/* Verifies the request's key and signature, and reads its names. Rejects a request without exactly
 * one common name, with a name that has spaces, commas or non-ASCII characters or does not fit, or
 * with a SAN other than a DNS name or an IP address. */
int tt_csr_read(struct tt_str csr_pem, struct tt_csr_names *ret_names,
                struct tt_err *err) TT_MUST_USE;
/* Verifies the request's key and signature, then issues a certificate for `subject` on that key at
 * the Unix time `wall_ms`. Copies nothing else from the request. Initialises `ret_cert_pem`, even
 * on failure. With the role TT_IDENTITY_NONE, the result is a TLS server certificate for
 * subject->hosts, which has no identity in a cluster. */
int tt_csr_issue(const struct tt_pki_ca *ca, struct tt_str csr_pem,
                 const struct tt_pki_subject *subject, uint64_t wall_ms,
                 struct tt_buf *ret_cert_pem, struct tt_err *err) TT_MUST_USE;

#endif
