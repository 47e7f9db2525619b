/* The table of UDP queries that were forwarded upstream for pods and await a response.
 *
 * The table has a fixed size and a per-pod limit, and namespaces share it as in base/share.h. When
 * a limit is reached, an entry is evicted; its client retries, as it would after packet loss.
 *
 * Ownership: a zero-initialized value; dns_pending_fini frees its contents.
 * Thread: a single thread.
 * Errors: none. */
#ifndef AGENT_NETWORK_DNS_DNS_PENDING_H
#define AGENT_NETWORK_DNS_DNS_PENDING_H

#include <netinet/in.h>
#include <stdint.h>

enum { DNS_PENDING_MAX = 1024, DNS_PENDING_CLIENT_MAX = 256 };

struct dns_forward {
    uint64_t until_ms;         /* monotonic deadline; 0 = free slot */
    struct sockaddr_in client; /* recipient of the response */
    uint64_t account;          /* identifies the client's namespace */
    uint64_t query_hash;       /* hash of the question section */
    uint16_t id;               /* message ID sent upstream */
    uint16_t client_id;        /* the client's message ID */
    uint8_t server;            /* index of the upstream server */
    uint16_t alias_size;
    /* The client's original query if it was for an alias of an external name; owned. NULL if the
     * query was forwarded unchanged. */
    char *alias;
};
struct dns_pending {
    struct dns_forward all[DNS_PENDING_MAX]; /* unordered */
};
/* Returns the entry in which to track a DNS query from `client` that is forwarded upstream; never
 * NULL. The caller overwrites it. If its until_ms is not 0, it holds the query that is evicted,
 * with its `alias` already freed: the oldest of a client or an account at its limit, or a random
 * one if the table is full. */
struct dns_forward *dns_pending_alloc(struct dns_pending *pending, const struct sockaddr_in *client,
                                      uint64_t account);
void dns_pending_fini(struct dns_pending *pending);

#endif
