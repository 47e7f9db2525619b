/* Indexes the endpoints and cluster IPs of the Service table by address, for reverse DNS lookups
 * (services_hosts and services_owner). Addresses are IPv4, in host byte order.
 *
 * Ownership: the index borrows the entries, which embed its links.
 * Thread: the network thread, with the table's write lock.
 * Errors: none. */
#ifndef AGENT_NETWORK_PROXY_REVERSE_H
#define AGENT_NETWORK_PROXY_REVERSE_H

#include <stdint.h>

enum { REVERSE_BUCKETS = 1 << 16 };

/* All zero while its entry is not indexed. */
struct reverse_link {
    struct reverse_link *next;
    struct reverse_link **previous; /* the pointer to this link */
};
/* All zero when empty, so that unused buckets occupy no physical memory. */
struct reverse_index {
    struct reverse_link *buckets[REVERSE_BUCKETS];
};
/* Adds `link`, which must not be in an index. */
void reverse_add(struct reverse_index *index, struct reverse_link *link, uint32_t address);
/* Removes `link` from its index, if it is in one. */
void reverse_remove(struct reverse_link *link);

#endif
