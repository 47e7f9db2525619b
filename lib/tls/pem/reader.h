/* Reads certificates, certificate requests and private keys from untrusted PEM text. Use these
 * functions instead of PEM_read_bio_*: they apply key_limits.h before OpenSSL parses a block.
 *
 * Ownership: arguments are borrowed; the caller frees the results.
 * Thread: any.
 * Errors: TT_EINVALID with the reason, which never contains the input. A NULL `in` is empty. */
#ifndef LIB_TLS_PEM_READER_H
#define LIB_TLS_PEM_READER_H

#include <openssl/x509.h>

#include "base/buf.h"

enum { TT_PEM_BUNDLE_CERTS_MAX = 512 };

/* Reads the next certificate. Returns TT_ENOTFOUND if `in` has no further well-formed block. */
int tt_pem_read_cert(BIO *in, X509 **ret_cert, struct tt_err *err) TT_MUST_USE;
/* Reads the next certificate request. Returns TT_ENOTFOUND like tt_pem_read_cert. */
int tt_pem_read_csr(BIO *in, X509_REQ **ret_csr, struct tt_err *err) TT_MUST_USE;
/* Reads the next private key, which must be unencrypted. Returns TT_ENOTFOUND like
 * tt_pem_read_cert. */
int tt_pem_read_key(BIO *in, EVP_PKEY **ret_key, struct tt_err *err) TT_MUST_USE;

/* Initialises `ret_pem` with the certificates of a CA bundle that are safe to pass to OpenSSL or
 * libcurl. Like Go's AppendCertsFromPEM, it omits other blocks and certificates with unsupported
 * keys. Returns TT_ETLS if none remains, or more than TT_PEM_BUNDLE_CERTS_MAX. */
int tt_pem_filter_bundle(struct tt_str pem, struct tt_buf *ret_pem, struct tt_err *err) TT_MUST_USE;
/* Estimates the bytes that a TLS server needs to load a certificate chain, without parsing it. The
 * result was above the measured memory of HAProxy with OpenSSL 3.0 for all chains in ADR 0804. */
size_t tt_pem_chain_memory(struct tt_str pem);

#endif
