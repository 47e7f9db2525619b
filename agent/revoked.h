/* The agent's copy of the certificate revocation list, polled every 2 s and stored on disk.
 *
 * The agent's port rejects revoked clients and the agent does not connect to revoked servers, even
 * after a restart while the servers are unreachable. Until the first list is loaded, the port
 * rejects all clients (tt_tls_config.needs_revocations).
 *
 * Ownership: borrows the client, the TLS contexts and root.
 * Thread: the loop thread.
 * Errors: logged; the last known list remains in effect. */
#ifndef AGENT_REVOKED_H
#define AGENT_REVOKED_H

#include "api/client/api_client.h"
#include "lib/tls/context.h"

struct revoked {
    struct tt_api_client *client;      /* borrowed */
    struct tt_tls_context *port_tls;   /* borrowed; may be NULL */
    struct tt_tls_context *client_tls; /* borrowed */
    const char *root;                  /* borrowed; directory of revoked.json */
    uint64_t revision;                 /* store revision of the list; 0 = no list */
    char store_id[TT_STORE_ID_SIZE];   /* store that the revision belongs to */
    uint64_t next_ms;                  /* monotonic time of the next poll */
    bool is_polling;                   /* a request is in flight (at most one) */
    bool is_failure_logged;            /* the current failure has been logged */
};
/* Deletes the certificate revocation list on disk unless it comes from `store_id`, the store that
 * the node has just joined with a token, so that the node can connect to a recreated cluster. An
 * unreadable file is kept. Call before revoked_init. */
void revoked_joined(const char *root, const char *store_id);
/* Initializes `revoked` and applies the certificate revocation list stored under `root`, if any, to
 * both TLS contexts. */
void revoked_init(struct revoked *revoked, struct tt_api_client *client,
                  struct tt_tls_context *port_tls, struct tt_tls_context *client_tls,
                  const char *root);
/* Applies the certificate revocation list stored under `root`, if any, to a client context. */
void revoked_apply_stored(struct tt_tls_context *client_tls, const char *root);
/* Starts fetching the certificate revocation list if a poll is due and none is in flight. A new
 * list is applied and saved when it arrives. Call about once a second with the monotonic time. */
void revoked_tick(struct revoked *revoked, uint64_t mono_ms);

#endif
