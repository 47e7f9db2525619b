/* Who is revoked, as far as this agent knows: asked of the servers every other second, kept on
 * disk.
 *
 * The agent's own port refuses whom the cluster revoked, and the agent talks to no revoked server;
 * both also after a restart while the servers are away. Before it has been told once it lets nobody
 * in (tt_tls_config.needs_revocations). Ownership: client, contexts and root are kept. Thread: that
 * of the loop. Errors: logged; what was known stays. */
#ifndef AGENT_REVOKED_H
#define AGENT_REVOKED_H

#include "api/client/api_client.h"
#include "lib/tls/context.h"

struct revoked {
    struct tt_api_client *client;      /* kept; carries the question */
    struct tt_tls_context *port_tls;   /* kept */
    struct tt_tls_context *client_tls; /* kept */
    const char *root;                  /* kept; revoked.json lies there */
    uint64_t revision;                 /* of the store, as of which it is known; 0: not at all */
    char store_id[TT_STORE_ID_SIZE];   /* whose revision that is */
    uint64_t next_ms;                  /* monotonic: when to ask next */
    bool is_asking;                    /* a question is under way: at most one */
    bool is_silent;                    /* that it cannot be learnt has been said */
};
/* This store let the node in, with a token: what is on disk of another one counts no more, so that
 * the node can talk to a cluster that was made anew. Before revoked_init. */
void revoked_joined(const char *root, const char *store_id);
/* Takes over what is on disk. */
void revoked_init(struct revoked *revoked, struct tt_api_client *client,
                  struct tt_tls_context *port_tls, struct tt_tls_context *client_tls,
                  const char *root);
/* Call about every second. */
void revoked_tick(struct revoked *revoked, uint64_t mono_ms);

#endif
