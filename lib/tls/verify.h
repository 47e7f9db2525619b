/* Does a peer's certificate count? The one rule for every connection, of servers, agents and
 * clients, in both directions.
 *
 * Of this trust domain, by an authority of this trust domain: ca.crt may hold several authorities,
 * and one that names another domain (another site's) makes nobody here, whatever it signs. Two of
 * the same domain both count, so that one can replace the other. Revocation is asked for by the
 * context, which knows it. Ownership: everything is borrowed. Thread: any. Errors: TT_ETLS with
 * what is wrong and what to do; the store's verification error, from which the peer gets its alert.
 */
#ifndef LIB_TLS_VERIFY_H
#define LIB_TLS_VERIFY_H

#include "lib/tls/identity.h"

/* After OpenSSL found the chain good. domain "": that of the authority, which is pinned. */
int tls_verify_identity(X509_STORE_CTX *store, const char *domain,
                        struct tt_peer_identity *ret_identity, struct tt_err *err) TT_MUST_USE;
/* After it did not: says why. Returns TT_ETLS. is_pinned: a join token named the authority. */
int tls_verify_explain(X509_STORE_CTX *store, bool is_pinned, struct tt_err *err);

/* The domain a context belongs to: that of its own certificate, else (it has none) that of the
 * first authority in the file. own may be NULL. */
int tls_verify_domain(X509 *own, const char *ca_path, char out[TT_CLUSTER_NAME_SIZE],
                      struct tt_err *err) TT_MUST_USE;

#endif
