/* The DNS server for a node's pods. It resolves cluster names from the service table and forwards
 * all other names to the node's name servers.
 *
 * It listens on UDP and TCP at TT_SERVICE_DNS, a node-local address that is the same on all
 * nodes.
 *
 * Ownership: borrows `services` and `throttle`; owns its thread.
 * Thread: the server has its own, so that it responds while an nftables commit blocks the network
 * thread. Call these functions from other threads.
 * Errors: only from startup; a client that gets no response retries. */
#ifndef AGENT_NETWORK_DNS_DNS_SERVER_H
#define AGENT_NETWORK_DNS_DNS_SERVER_H

#include "agent/network/services.h"
#include "agent/network/throttle.h"

struct dns_server;
int dns_server_new(const struct services *services, struct throttle *throttle,
                   struct dns_server **ret_server, struct tt_err *err) TT_MUST_USE;
/* Stops the server's thread, waits for it to exit and frees `server`. Accepts NULL. */
void dns_server_free(struct dns_server *server);

#endif
