/* Verification applies the chain and identity checks of a TLS handshake, except for the time. */
#include "lib/tls/reissue/possession.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/pki_internal.h"
#include "lib/tls/verify.h"

int tt_possession_prove(struct tt_str key_pem, struct tt_buf *ret_csr_pem, struct tt_err *err)
{
    TT_PKI_AUTO_KEY key = NULL;
    TT_PKI_AUTO_CSR csr = X509_REQ_new();
    tt_buf_init(ret_csr_pem, TT_PKI_PEM_SIZE_MAX);
    int r = tt_pki_key_from_pem(key_pem, &key, err);
    if (r != TT_OK) {
        return r;
    }
    if (csr == NULL || X509_REQ_set_pubkey(csr, key) != 1 ||
        X509_REQ_sign(csr, key, EVP_sha256()) <= 0) {
        return TT_FAIL_SSL(err, TT_ETLS, "create a certificate request");
    }
    return tt_pki_csr_to_pem(csr, ret_csr_pem, err);
}

static bool add_trusted(X509_STORE *trusted, struct tt_str bundle_pem)
{
    BIO *bio = BIO_new_mem_buf(bundle_pem.ptr, (int)bundle_pem.len);
    X509 *ca = NULL;
    bool ok = bio != NULL;
    while (ok && (ca = PEM_read_bio_X509(bio, NULL, NULL, (char[]){""})) != NULL) {
        ok = X509_STORE_add_cert(trusted, ca) == 1;
        X509_free(ca);
    }
    BIO_free(bio);
    return ok;
}

static bool verify_chain(struct tt_str bundle_pem, X509 *cert,
                         struct tt_peer_identity *ret_identity)
{
    X509_STORE *trusted = X509_STORE_new();
    X509_STORE_CTX *chain = X509_STORE_CTX_new();
    bool ok = trusted != NULL && chain != NULL && add_trusted(trusted, bundle_pem) &&
              X509_STORE_set_flags(trusted, X509_V_FLAG_NO_CHECK_TIME) == 1 &&
              X509_STORE_CTX_init(chain, trusted, cert, NULL) == 1 &&
              X509_verify_cert(chain) == 1 &&
              tls_verify_identity(chain, "", ret_identity, NULL) == TT_OK;
    X509_STORE_CTX_free(chain);
    X509_STORE_free(trusted);
    return ok;
}

static bool is_for_key(X509_REQ *csr, EVP_PKEY *key)
{
    const EVP_PKEY *requested = X509_REQ_get0_pubkey(csr);
    return key != NULL && requested != NULL && EVP_PKEY_eq(key, requested) == 1 &&
           X509_REQ_verify(csr, key) == 1;
}

int tt_possession_verify(struct tt_str bundle_pem, struct tt_str cert_pem, struct tt_str csr_pem,
                         struct tt_peer_identity *ret_identity, struct tt_err *err)
{
    TT_PKI_AUTO_CERT cert = NULL;
    TT_PKI_AUTO_CSR csr = NULL;
    bool ok = cert_pem.len > 0 && csr_pem.len > 0 &&
              tt_pki_cert_from_pem(cert_pem, &cert, NULL) == TT_OK &&
              tt_pki_csr_from_pem(csr_pem, &csr, NULL) == TT_OK &&
              verify_chain(bundle_pem, cert, ret_identity) &&
              is_for_key(csr, X509_get0_pubkey(cert));
    ERR_clear_error();
    return ok ? TT_OK
              : TT_FAIL(err, TT_EUNAUTHORIZED,
                        "the request needs a certificate from this cluster's CA and a csr for the "
                        "key of that certificate");
}
