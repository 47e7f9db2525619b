/* A TLS context that can be reloaded while connections are open. It holds the certificate, the key,
 * the trusted CAs (several during rotation) and the revocations.
 * Supports only mutual TLS 1.3, without tickets or resumption; the caller sets ALPN. New handshakes
 * use the newest files, and existing connections stay open.
 *
 * Ownership: reference-counted.
 * Thread: reload on any single thread; use from any thread.
 * Errors: if a file is invalid, the context keeps the previous certificates and key. */
#ifndef LIB_TLS_CONTEXT_H
#define LIB_TLS_CONTEXT_H

#include <openssl/ssl.h>
#include <stdbool.h>

#include "base/mem.h"
#include "lib/tls/revocation.h"

struct tt_tls_context;
enum tt_tls_client_auth {
    TT_TLS_CLIENT_REQUIRED,
    TT_TLS_CLIENT_OPTIONAL, /* API: joins have no certificate; routes decide */
    /* Requires a certificate, but accepts revoked ones in the handshake. The owner must call
     * tt_tls_context_is_revoked, and can then report the reason for the rejection
     * (raft/transport/transport_inbound.c). */
    TT_TLS_CLIENT_OWNER_CHECKS,
    /* For browsers: requests no certificate, takes no ca_path, and serves any CA's certificate. */
    TT_TLS_CLIENT_NONE
};
struct tt_tls_config {
    const char *cert_path; /* PEM chain; all paths are copied */
    const char *key_path;  /* PEM private key for cert_path */
    const char *ca_path;   /* PEM, one or more CAs; NULL only with pinned_ca_sha256 */
    /* comma-separated, in order of preference, e.g. "h2,http/1.1" or "tutti-raft/1". */
    const char *alpn;
    enum tt_tls_client_auth client_auth; /* server contexts only */
    bool server;                         /* false for a client context */
    bool needs_revocations; /* reject all peers until the first call of tt_tls_context_revoke */
    /* Hex SHA-256 of the CA's DER encoding, or NULL. Used by client contexts for joining, which
     * have no certificate (cert_path and key_path are NULL). Servers send the CA in their chain. */
    const char *pinned_ca_sha256;
};
int tt_tls_context_new(const struct tt_tls_config *config, struct tt_tls_context **ret_context,
                       struct tt_err *err) TT_MUST_USE;
struct tt_tls_context *tt_tls_context_ref(struct tt_tls_context *context);
void tt_tls_context_unref(struct tt_tls_context *context);
/* Reloads the certificate, key and CA files if the mtime, size or inode of any changed, and on
 * success sets *ret_changed accordingly. Only new connections use them. If a file is missing,
 * invalid or for another cluster, returns an error and keeps the previous ones. */
int tt_tls_context_reload(struct tt_tls_context *context, bool *ret_changed,
                          struct tt_err *err) TT_MUST_USE;
/* Replaces the set of revocations. Later handshakes fail if a revocation covers the peer's
 * certificate, unless the context uses TT_TLS_CLIENT_OWNER_CHECKS. A context with
 * `needs_revocations` accepts peers only after the first call. `store_id` is the ID of the current
 * store, or "" (see tt_revocation_covers). Copies its arguments. */
void tt_tls_context_revoke(struct tt_tls_context *context, const char *store_id,
                           const struct tt_revocation *revocations, size_t count);
bool tt_tls_context_is_revoked(struct tt_tls_context *context,
                               const struct tt_peer_identity *identity);
/* Returns the expiry of the current certificate and of its issuing CA, in Unix seconds. Both are 0
 * if the context has no certificate, and the CA's is 0 if no trusted CA signed it. */
void tt_tls_context_expiry(struct tt_tls_context *context, uint64_t *ret_expiry_s,
                           uint64_t *ret_ca_expiry_s);
/* Creates an OpenSSL connection object with the most recently loaded certificates, or returns NULL
 * on failure. The caller frees it with SSL_free and must hold a reference on the context until
 * then, because verification reads the context's revocations. */
SSL *tt_tls_context_ssl(struct tt_tls_context *context, struct tt_err *err);

#endif
