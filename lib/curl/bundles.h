/* Parses long CA bundles before their connections begin, and keeps the recent ones (ADR 0914).
 * libcurl parses a bundle for each connection, at about 0.25 ms per certificate, and at a moment
 * that the peer chooses.
 *
 * Ownership: a cache and each caller hold a reference to a bundle.
 * Thread: one.
 * Errors: TT_ETLS, as for tt_pem_filter_bundle. */
#ifndef LIB_CURL_BUNDLES_H
#define LIB_CURL_BUNDLES_H

#include <openssl/sha.h>
#include <openssl/x509.h>

#include "base/buf.h"

enum { BUNDLES_MAX = 16 };

struct bundle {
    size_t ref_count;
    uint8_t digest[SHA256_DIGEST_LENGTH]; /* of the text */
    X509_STORE *store;                    /* owned; replaces the one that libcurl creates */
    /* For CURLOPT_CAINFO_BLOB: one of the certificates, followed by the digest as a comment.
     * libcurl reuses a connection or a session only for the same blob. */
    struct tt_buf blob;
};
/* A zeroed struct is empty. */
struct bundles {
    struct bundle *recent[BUNDLES_MAX];
    size_t next; /* index of the next entry to replace */
};

/* Reports whether `pem` has more than four blocks or 10 KiB. Parsing such a bundle for each
 * connection would take too long. */
bool bundle_is_long(struct tt_str pem);
/* Returns a new reference to the cached bundle of `pem`, or NULL. */
struct bundle *bundles_find(const struct bundles *cache, struct tt_str pem);
/* Sets *ret_bundle like bundles_find, and parses `pem` if it is not cached. */
int bundles_load(struct bundles *cache, struct tt_str pem, struct bundle **ret_bundle,
                 struct tt_err *err) TT_MUST_USE;
void bundle_unref(struct bundle *bundle); /* accepts NULL */
void bundles_fini(struct bundles *cache);

#endif
