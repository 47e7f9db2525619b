/* A TLS context that can be reloaded while connections live: certificate, key, trusted CAs (several
 * during rotation), revocations.
 *
 * TLS 1.3 only, mutual, no tickets, no resumption, ALPN given by the user. New handshakes use the
 * newest files; old connections stay. Ownership: reference-counted. Thread: reload on any one
 * thread, use from any. Errors: a bad file keeps the old material. */
#ifndef LIB_TLS_CONTEXT_H
#define LIB_TLS_CONTEXT_H

#include <openssl/ssl.h>
#include <stdbool.h>

#include "base/mem.h"
#include "lib/tls/revocation.h"

struct tt_tls_context;
enum tt_tls_client_auth {
    TT_TLS_CLIENT_REQUIRED,
    TT_TLS_CLIENT_OPTIONAL, /* API: joining has no certificate; routes decide */
    /* Required, and revoked ones pass the handshake: the owner must ask tt_tls_context_is_revoked,
     * and can say why it refuses (raft/transport/transport_inbound.c) */
    TT_TLS_CLIENT_JUDGED
};
struct tt_tls_config {
    const char *cert_path; /* PEM chain; all paths copied */
    const char *key_path;  /* PEM of cert_path's private key */
    const char *ca_path;   /* PEM, one or more CAs; NULL only with pinned_ca_sha256 */
    const char *alpn; /* comma list in order of preference, e.g. "h2,http/1.1" or "tutti-raft/1" */
    enum tt_tls_client_auth client_auth; /* servers: whether a client must have a certificate */
    bool server;                         /* else a client context */
    bool needs_revocations; /* nobody counts before tt_tls_context_revoke was called once */
    /* Client contexts for joining: no certificate of its own (cert_path and key_path NULL); the CA,
     * which servers send in their chain, is pinned by SHA-256 of its DER (hex), or NULL. */
    const char *pinned_ca_sha256;
};
int tt_tls_context_new(const struct tt_tls_config *config, struct tt_tls_context **ret_context,
                       struct tt_err *err) TT_MUST_USE;
struct tt_tls_context *tt_tls_context_ref(struct tt_tls_context *context);
void tt_tls_context_unref(struct tt_tls_context *context);
/* Re-reads the files if they changed (mtime, size, inode). *ret_changed tells. */
int tt_tls_context_reload(struct tt_tls_context *context, bool *ret_changed,
                          struct tt_err *err) TT_MUST_USE;
/* Replaces the set of revocations; handshakes with a certificate that one of them covers fail from
 * now on. store_id: whose revisions count now, or "" (tt_revocation_covers). Copied. */
void tt_tls_context_revoke(struct tt_tls_context *context, const char *store_id,
                           const struct tt_revocation *revocations, size_t count);
bool tt_tls_context_is_revoked(struct tt_tls_context *context,
                               const struct tt_peer_identity *identity);
/* Unix times, in seconds, at which the certificate that is shown now ends, and the authority that
 * made it; 0: it shows none. */
void tt_tls_context_ends(struct tt_tls_context *context, uint64_t *ret_end_s,
                         uint64_t *ret_authority_end_s);
/* A new SSL of the newest material; SSL_free. The caller keeps a reference on the context at least
 * as long (verification asks it about revocations). NULL on failure. */
SSL *tt_tls_context_ssl(struct tt_tls_context *context, struct tt_err *err);

#endif
