/* The cache replaces its entries in turn. A tenant that evicts a bundle costs the others one
 * further parse. */
#include "lib/curl/bundles.h"

#include <openssl/bio.h>

#include "base/mem.h"
#include "lib/tls/pem/reader.h"

enum { SHORT_BLOCKS_MAX = 4 };
#define BLOCK_START "-----BEGIN "
#define BLOCK_END   "-----END CERTIFICATE-----\n"

bool bundle_is_long(struct tt_str pem)
{
    size_t count = 0;
    ptrdiff_t at;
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

/* Adds the certificates of a filtered bundle to `store`. Returns the shortest block that OpenSSL
 * has accepted, or "". */
static struct tt_str add_certificates(X509_STORE *store, struct tt_str pem)
{
    struct tt_str shortest = TT_STR("");
    for (ptrdiff_t at; (at = tt_str_find_str(pem, TT_STR(BLOCK_END))) >= 0;) {
        struct tt_str block = tt_str_head(pem, (size_t)at + strlen(BLOCK_END));
        BIO *in = BIO_new_mem_buf(block.ptr, (int)block.len);
        X509 *cert = NULL;
        if (tt_pem_read_cert(in, &cert, NULL) == TT_OK && X509_STORE_add_cert(store, cert) == 1 &&
            (shortest.len == 0 || block.len < shortest.len)) {
            shortest = block;
        }
        X509_free(cert);
        BIO_free(in);
        pem = tt_str_skip(pem, block.len);
    }
    return shortest;
}

static int parse(struct bundle *bundle, struct tt_str pem, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf filtered = {0};
    char hex[2 * SHA256_DIGEST_LENGTH + 1];
    int r = tt_pem_filter_bundle(pem, &filtered, err);
    if (r != TT_OK) {
        return r;
    }
    bundle->store = X509_STORE_new();
    TT_ASSERT(bundle->store != NULL);
    /* Like libcurl, trusts an intermediate CA without its root. This call cannot fail. */
    (void)X509_STORE_set_flags(bundle->store,
                               X509_V_FLAG_TRUSTED_FIRST | X509_V_FLAG_PARTIAL_CHAIN);
    struct tt_str block = add_certificates(bundle->store, tt_buf_view(&filtered));
    if (block.len == 0) {
        return TT_FAIL(err, TT_ETLS, "the CA bundle has no usable certificate: all are malformed");
    }
    digest_of(pem, bundle->digest);
    (void)tt_hex_encode(bundle->digest, sizeof bundle->digest, hex); /* the size is known */
    tt_buf_init(&bundle->blob, block.len + sizeof hex + 1);
    tt_buf_printf(&bundle->blob, "%.*s%s\n", TT_STR_ARG(block), hex);
    TT_ASSERT(tt_buf_ok(&bundle->blob));
    return TT_OK;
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
