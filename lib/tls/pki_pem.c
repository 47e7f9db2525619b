#include <openssl/bio.h>
#include <openssl/pem.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/pem/reader.h"
#include "lib/tls/pki_internal.h"

/* In-memory PEM conversion. The text is external input (CSRs, files that an operator edits), so its
 * size and its keys are checked before parsing (pem/reader.h).
 * Keys pass through OpenSSL's secure memory if it is set up; callers wipe the key buffers. */

/* Copies the contents of `bio` to `ret_pem` and frees `bio`. `ok` is false if writing to it
 * failed. */
static int bio_to_buf(BIO *bio, bool ok, struct tt_buf *ret_pem, struct tt_err *err)
{
    char *text = NULL;
    long size = ok ? BIO_get_mem_data(bio, &text) : 0;
    tt_buf_init(ret_pem, TT_PKI_PEM_SIZE_MAX);
    int r = 0;
    if (size <= 0) {
        r = TT_FAIL_SSL(err, TT_ETLS, "write PEM");
    } else {
        tt_buf_append(ret_pem, text, (size_t)size);
        r = tt_buf_ok(ret_pem) ? 0 : TT_FAIL(err, TT_ETOOLARGE, "PEM text is too long");
    }
    BIO_free(bio);
    return r;
}

int tt_pki_cert_to_pem(X509 *cert, struct tt_buf *ret_pem, struct tt_err *err)
{
    BIO *bio = BIO_new(BIO_s_mem());
    return bio_to_buf(bio, bio != NULL && PEM_write_bio_X509(bio, cert) == 1, ret_pem, err);
}

int tt_pki_key_to_pem(EVP_PKEY *key, struct tt_buf *ret_pem, struct tt_err *err)
{
    BIO *bio = BIO_new(BIO_s_secmem());
    bool ok =
        bio != NULL && PEM_write_bio_PKCS8PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL) == 1;
    return bio_to_buf(bio, ok, ret_pem, err);
}

int tt_pki_csr_to_pem(X509_REQ *csr, struct tt_buf *ret_pem, struct tt_err *err)
{
    BIO *bio = BIO_new(BIO_s_mem());
    return bio_to_buf(bio, bio != NULL && PEM_write_bio_X509_REQ(bio, csr) == 1, ret_pem, err);
}

static BIO *bio_of(struct tt_str pem)
{
    return pem.len > 0 && pem.len <= TT_PKI_PEM_SIZE_MAX ? BIO_new_mem_buf(pem.ptr, (int)pem.len)
                                                         : NULL;
}

int tt_pki_cert_from_pem(struct tt_str pem, X509 **ret_cert, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    BIO *bio = bio_of(pem);
    int r = tt_pem_read_cert(bio, ret_cert, &cause);
    BIO_free(bio);
    return r == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "read a PEM certificate: %s", tt_err_cause(&cause));
}

int tt_pki_key_from_pem(struct tt_str pem, EVP_PKEY **ret_key, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    BIO *bio = bio_of(pem);
    int r = tt_pem_read_key(bio, ret_key, &cause);
    BIO_free(bio);
    return r == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "read a PEM private key: %s", tt_err_cause(&cause));
}

int tt_pki_csr_from_pem(struct tt_str pem, X509_REQ **ret_csr, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    BIO *bio = bio_of(pem);
    int r = tt_pem_read_csr(bio, ret_csr, &cause);
    BIO_free(bio);
    return r == TT_OK ? TT_OK
                      : TT_FAIL(err, TT_EINVALID, "read a PEM certificate request: %s",
                                tt_err_cause(&cause));
}

void tt_pki_buf_wipe(struct tt_buf *buf)
{
    if (buf->ptr != NULL) {
        OPENSSL_cleanse(buf->ptr, buf->cap);
    }
    tt_buf_fini(buf);
}
