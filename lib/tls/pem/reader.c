/* Decodes one PEM block, checks its bytes, and passes the same bytes to OpenSSL's DER parser.
 * Failure: a malformed block ends the text, and an encrypted block is never decrypted. */
#include "lib/tls/pem/reader.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/pem/key_limits.h"

enum {
    FORM_INDEFINITE = 0x01, /* results of ASN1_get_object */
    FORM_INVALID = 0x80,
    DEPTH_MAX = 16,
    CONTEXT_SIZE = 20 << 10, /* a TLS context with its key */
    PUBLIC_KEY_SIZE = 2 << 10,
    DER_COPIES = 3,
    ELEMENT_SIZE = 120
};

struct block {
    char *label, *headers; /* owned */
    unsigned char *der;    /* owned; wiped when freed */
    long size;
};
#define AUTO_BLOCK __attribute__((cleanup(block_fini))) struct block

static void block_fini(struct block *block)
{
    OPENSSL_free(block->label);
    OPENSSL_free(block->headers);
    OPENSSL_clear_free(block->der, (size_t)block->size);
    *block = (struct block){0};
}

static struct tt_str der_of(const struct block *block)
{
    return tt_str((const char *)block->der, (size_t)block->size);
}

/* Replaces `block` with the next block whose label ends in `suffix`. Returns false at the end. */
static bool next_block(BIO *in, const char *suffix, struct block *block)
{
    do {
        block_fini(block);
        if (in == NULL ||
            PEM_read_bio(in, &block->label, &block->headers, &block->der, &block->size) != 1) {
            *block = (struct block){0};
            ERR_clear_error();
            return false;
        }
    } while (!tt_str_ends(tt_str_c(block->label), tt_str_c(suffix)));
    return true;
}

/* Reads the next block whose label ends in `suffix`, and applies `check` to its content. */
static int read_block(BIO *in, const char *suffix, const char *(*check)(struct tt_str der),
                      struct block *block, struct tt_err *err)
{
    if (!next_block(in, suffix, block)) {
        return TT_FAIL(err, TT_ENOTFOUND, "the text has no valid PEM block of type %s", suffix);
    }
    if (strstr(block->label, "ENCRYPTED") != NULL || strstr(block->headers, "ENCRYPTED") != NULL) {
        return TT_FAIL(err, TT_EINVALID, "the PEM block is encrypted; remove its passphrase");
    }
    const char *problem = check(der_of(block));
    return problem == NULL ? TT_OK : TT_FAIL(err, TT_EINVALID, "%s", problem);
}

int tt_pem_read_cert(BIO *in, X509 **ret_cert, struct tt_err *err)
{
    AUTO_BLOCK block = {0};
    int r = read_block(in, PEM_STRING_X509, tls_check_cert, &block, err);
    if (r != TT_OK) {
        return r;
    }
    const unsigned char *at = block.der;
    *ret_cert = d2i_X509(NULL, &at, block.size);
    return *ret_cert != NULL ? TT_OK : TT_FAIL_SSL(err, TT_EINVALID, "parse the certificate");
}

int tt_pem_read_csr(BIO *in, X509_REQ **ret_csr, struct tt_err *err)
{
    AUTO_BLOCK block = {0};
    int r = read_block(in, PEM_STRING_X509_REQ, tls_check_csr_key, &block, err);
    if (r != TT_OK) {
        return r;
    }
    const unsigned char *at = block.der;
    *ret_csr = d2i_X509_REQ(NULL, &at, block.size);
    return *ret_csr != NULL ? TT_OK : TT_FAIL_SSL(err, TT_EINVALID, "parse the request");
}

int tt_pem_read_key(BIO *in, EVP_PKEY **ret_key, struct tt_err *err)
{
    AUTO_BLOCK block = {0};
    int r = read_block(in, PEM_STRING_PKCS8INF, tls_check_private_key, &block, err);
    if (r != TT_OK) {
        return r;
    }
    const unsigned char *at = block.der;
    *ret_key = d2i_AutoPrivateKey(NULL, &at, block.size);
    return *ret_key != NULL ? TT_OK : TT_FAIL_SSL(err, TT_EINVALID, "parse the private key");
}

int tt_pem_filter_bundle(struct tt_str pem, struct tt_buf *ret_pem, struct tt_err *err)
{
    AUTO_BLOCK block = {0};
    BIO *in = BIO_new_mem_buf(pem.ptr, (int)pem.len), *out = BIO_new(BIO_s_mem());
    const char *problem = "it is not PEM text";
    size_t count = 0;
    while (out != NULL && count <= TT_PEM_BUNDLE_CERTS_MAX &&
           next_block(in, PEM_STRING_X509, &block)) {
        problem = tls_check_cert(der_of(&block));
        count += problem == NULL && PEM_write_bio(out, block.label, "", block.der, block.size) > 0;
    }
    char *text = NULL;
    size_t size = count > 0 ? (size_t)BIO_get_mem_data(out, &text) : 0;
    tt_buf_init(ret_pem, size + 1);
    tt_buf_append(ret_pem, size > 0 ? text : "", size);
    BIO_free(in);
    BIO_free(out);
    if (count > TT_PEM_BUNDLE_CERTS_MAX) {
        return TT_FAIL(err, TT_ETLS,
                       "the CA bundle has more than %d certificates; remove those that are unused",
                       TT_PEM_BUNDLE_CERTS_MAX);
    }
    return count > 0 ? TT_OK
                     : TT_FAIL(err, TT_ETLS, "the CA bundle has no usable certificate: %s",
                               problem != NULL ? problem : "out of memory");
}

/* Returns an upper bound on the ASN.1 elements for which OpenSSL allocates memory. Any content can
 * hold elements, because extensions are strings and OpenSSL accepts a primitive SEQUENCE OF. */
static size_t count_elements(const unsigned char *at, const unsigned char *end, int depth)
{
    size_t count = 0;
    while (at < end) {
        long size = 0;
        int tag = 0, class = 0;
        int form = ASN1_get_object(&at, &size, &tag, &class, end - at);
        int type = class == V_ASN1_UNIVERSAL ? tag : V_ASN1_UNDEF;
        if ((form & FORM_INVALID) != 0) {
            break;
        }
        if ((form & FORM_INDEFINITE) != 0 || depth == DEPTH_MAX ||
            (type == V_ASN1_OCTET_STRING && form != 0)) {
            return count + 1 + (size_t)(end - at) / 2; /* BER can hide the boundaries */
        }
        if (type != V_ASN1_OBJECT) { /* an identifier is a part of its parent's allocation */
            count += 1 + (type != V_ASN1_BIT_STRING ? count_elements(at, at + size, depth + 1) : 0);
        }
        at += size;
    }
    return count;
}

size_t tt_pem_chain_memory(struct tt_str pem)
{
    AUTO_BLOCK block = {0};
    BIO *in = BIO_new_mem_buf(pem.ptr, (int)pem.len);
    size_t memory = CONTEXT_SIZE;
    while (next_block(in, PEM_STRING_X509, &block)) {
        memory += PUBLIC_KEY_SIZE + DER_COPIES * (size_t)block.size +
                  ELEMENT_SIZE * count_elements(block.der, block.der + block.size, 0);
    }
    BIO_free(in);
    return memory;
}
