/* Loads the pair into a TLS context, so that OpenSSL applies the checks that a server would. */
#include "lib/tls/pem/key_pair.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "base/mem.h"
#include "lib/tls/openssl_err.h"
#include "lib/tls/pem/reader.h"

enum {
    PEM_SIZE_MAX = 36 << 10,
    KEY_BITS_MAX = 4096,
    SECURITY_LEVEL = 2 /* 2048-bit RSA, no SHA-1 */
};

/* Returns a BIO with the decoded text, which is empty if the text is invalid or too large. */
static BIO *decode(struct tt_str base64)
{
    TT_AUTO_FREE char *text = tt_xmalloc(PEM_SIZE_MAX);
    BIO *bio = BIO_new(BIO_s_secmem());
    ptrdiff_t size = base64.len > 0 ? tt_base64_decode(base64, text, PEM_SIZE_MAX) : 0;
    if (bio != NULL && size > 0) {
        (void)BIO_write(bio, text, (int)size); /* a failure leaves it empty */
        OPENSSL_cleanse(text, (size_t)size);
    }
    return bio;
}

static int load_chain(SSL_CTX *context, BIO *in, BIO *out, struct tt_err *err)
{
    size_t count = 0;
    struct tt_err cause;
    tt_err_init(&cause);
    int r;
    for (X509 *cert; (r = tt_pem_read_cert(in, &cert, &cause)) == TT_OK;) {
        bool ok = (count++ == 0 ? SSL_CTX_use_certificate(context, cert)
                                : SSL_CTX_add1_chain_cert(context, cert)) == 1 &&
                  PEM_write_bio_X509(out, cert) == 1;
        X509_free(cert);
        if (!ok) {
            return TT_FAIL_SSL(err, TT_EINVALID, "tls.crt: certificate %zu is not usable", count);
        }
    }
    if (r != TT_ENOTFOUND) {
        return TT_FAIL(err, TT_EINVALID, "tls.crt: certificate %zu is not usable: %s", count + 1,
                       tt_err_cause(&cause));
    }
    return count > 0 ? TT_OK
                     : TT_FAIL(err, TT_EINVALID, "tls.crt is not a PEM chain of at most 36 KiB");
}

static int load_key(SSL_CTX *context, BIO *in, BIO *out, struct tt_err *err)
{
    EVP_PKEY *key = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_pem_read_key(in, &key, &cause) != TT_OK) {
        return TT_FAIL(err, TT_EINVALID, "tls.key is not usable: %s", tt_err_cause(&cause));
    }
    /* Oversized numbers make handshakes slow. An RSA key has 4.5 times the size of its modulus. */
    if (EVP_PKEY_get_bits(key) > KEY_BITS_MAX ||
        i2d_PrivateKey(key, NULL) > 5 * EVP_PKEY_get_size(key)) {
        EVP_PKEY_free(key);
        return TT_FAIL(err, TT_EINVALID, "tls.key is larger than %d bits", KEY_BITS_MAX);
    }
    bool ok = SSL_CTX_use_PrivateKey(context, key) == 1 &&
              SSL_CTX_check_private_key(context) == 1 &&
              PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL) == 1;
    EVP_PKEY_free(key);
    return ok ? TT_OK : TT_FAIL(err, TT_EINVALID, "tls.key does not match tls.crt");
}

int tt_key_pair_read(struct tt_str chain_base64, struct tt_str key_base64, struct tt_buf *ret_pem,
                     struct tt_err *err)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    BIO *chain = decode(chain_base64), *key = decode(key_base64), *out = BIO_new(BIO_s_secmem());
    int r;
    if (context == NULL || chain == NULL || key == NULL || out == NULL) {
        r = TT_FAIL_SSL(err, TT_EINTERNAL, "create a TLS context");
    } else {
        SSL_CTX_set_security_level(context, SECURITY_LEVEL);
        r = load_chain(context, chain, out, err);
    }
    if (r == TT_OK) {
        r = load_key(context, key, out, err);
    }
    if (r == TT_OK && ret_pem != NULL) {
        char *text;
        long size = BIO_get_mem_data(out, &text);
        tt_buf_append(ret_pem, text, (size_t)size);
    }
    ERR_clear_error();
    BIO_free(out);
    BIO_free(key);
    BIO_free(chain);
    SSL_CTX_free(context);
    return r;
}
