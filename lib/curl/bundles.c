/* The cache replaces its entries in turn. A tenant that evicts a bundle costs the others one
 * further parse. */
#include "lib/curl/bundles.h"

#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/mem.h"
#include "lib/tls/pem/reader.h"

enum { SHORT_BLOCKS_MAX = 4, SHORT_SIZE_MAX = 10 << 10 };
#define BLOCK_START "-----BEGIN "

bool bundle_is_long(struct tt_str pem)
{
    size_t count = 0;
    ptrdiff_t at;
    if (pem.len > SHORT_SIZE_MAX) {
        return true;
    }
    while (count <= SHORT_BLOCKS_MAX && (at = tt_str_find_str(pem, TT_STR(BLOCK_START))) >= 0) {
        pem = tt_str_skip(pem, (size_t)at + strlen(BLOCK_START));
        count++;
    }
    return count > SHORT_BLOCKS_MAX;
}

static void digest_of(struct tt_str pem, uint8_t ret_digest[SHA256_DIGEST_LENGTH])
{
    const uint8_t *digest = SHA256((const uint8_t *)pem.ptr, pem.len, ret_digest);
    TT_ASSERT(digest != NULL); /* only without memory */
}

struct bundle *bundles_find(const struct bundles *cache, struct tt_str pem)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    digest_of(pem, digest);
    for (size_t i = 0; i < BUNDLES_MAX; i++) {
        struct bundle *bundle = cache->recent[i];
        if (bundle != NULL && memcmp(bundle->digest, digest, sizeof digest) == 0) {
            bundle->ref_count++;
            return bundle;
        }
    }
    return NULL;
}

/* Adds the certificates to `store`. Returns the smallest one, borrowed, or NULL. */
static X509 *add_certificates(X509_STORE *store, STACK_OF(X509_INFO) * infos)
{
    X509 *smallest = NULL;
    int smallest_size = INT_MAX;
    for (int i = 0; i < sk_X509_INFO_num(infos); i++) {
        X509 *cert = sk_X509_INFO_value(infos, i)->x509;
        int size =
            cert != NULL && X509_STORE_add_cert(store, cert) == 1 ? i2d_X509_AUX(cert, NULL) : 0;
        if (size > 0 && size < smallest_size) {
            smallest = cert;
            smallest_size = size;
        }
    }
    return smallest;
}

/* Writes the blob with the trust settings of `cert`, because libcurl may add it to the store. */
static bool write_blob(struct bundle *bundle, X509 *cert)
{
    char hex[2 * SHA256_DIGEST_LENGTH + 1];
    char *text = NULL;
    BIO *out = BIO_new(BIO_s_mem());
    (void)tt_hex_encode(bundle->digest, sizeof bundle->digest, hex); /* the size is known */
    bool ok =
        out != NULL && PEM_write_bio_X509_AUX(out, cert) == 1 && BIO_printf(out, "%s\n", hex) > 0;
    size_t size = ok ? (size_t)BIO_get_mem_data(out, &text) : 0;
    tt_buf_init(&bundle->blob, size + 1);
    tt_buf_append(&bundle->blob, ok ? text : "", size);
    BIO_free(out);
    return ok;
}

/* Reads the bundle with the same function as libcurl, so that labels and trust settings have the
 * same effect as in a short one. */
static int parse(struct bundle *bundle, struct tt_str pem, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf filtered = {0};
    int r = tt_pem_filter_bundle(pem, &filtered, err);
    if (r != TT_OK) {
        return r;
    }
    digest_of(pem, bundle->digest);
    bundle->store = X509_STORE_new();
    TT_ASSERT(bundle->store != NULL);
    /* Like libcurl, trusts an intermediate CA without its root. This call cannot fail. */
    (void)X509_STORE_set_flags(bundle->store,
                               X509_V_FLAG_TRUSTED_FIRST | X509_V_FLAG_PARTIAL_CHAIN);
    BIO *in = BIO_new_mem_buf(filtered.ptr, (int)filtered.len);
    STACK_OF(X509_INFO) *infos = in != NULL ? PEM_X509_INFO_read_bio(in, NULL, NULL, NULL) : NULL;
    X509 *smallest = add_certificates(bundle->store, infos);
    bool ok = smallest != NULL && write_blob(bundle, smallest);
    sk_X509_INFO_pop_free(infos, X509_INFO_free);
    BIO_free(in);
    ERR_clear_error();
    return ok ? TT_OK : TT_FAIL(err, TT_ETLS, "the CA bundle has a malformed certificate, or none");
}

int bundles_load(struct bundles *cache, struct tt_str pem, struct bundle **ret_bundle,
                 struct tt_err *err)
{
    if ((*ret_bundle = bundles_find(cache, pem)) != NULL) {
        return TT_OK;
    }
    struct bundle *bundle = TT_NEW(struct bundle);
    bundle->ref_count = 1;
    int r = parse(bundle, pem, err);
    if (r != TT_OK) {
        bundle_unref(bundle);
        return r;
    }
    bundle->ref_count++;
    bundle_unref(cache->recent[cache->next]);
    *ret_bundle = cache->recent[cache->next] = bundle;
    cache->next = (cache->next + 1) % BUNDLES_MAX;
    return TT_OK;
}

void bundle_unref(struct bundle *bundle)
{
    if (bundle != NULL && --bundle->ref_count == 0) {
        X509_STORE_free(bundle->store);
        tt_buf_fini(&bundle->blob);
        tt_free(bundle);
    }
}

void bundles_fini(struct bundles *cache)
{
    for (size_t i = 0; i < BUNDLES_MAX; i++) {
        bundle_unref(TT_TAKE(cache->recent[i]));
    }
}
