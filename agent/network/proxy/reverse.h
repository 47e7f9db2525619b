/* Indexes the endpoints and cluster IPs of the Service table by address, for reverse DNS lookups
 * (services_hosts and services_owner). Addresses are IPv4, in host byte order.
 *
 * Ownership: the index borrows the entries, which embed its links.
 * Thread: the network thread, with the table's write lock. A lookup needs only the read lock.
 * Errors: none. */
#ifndef AGENT_NETWORK_PROXY_REVERSE_H
#define AGENT_NETWORK_PROXY_REVERSE_H

#include <stddef.h>
#include <stdint.h>

enum { REVERSE_BUCKETS = 1 << 16, REVERSE_VISITS_MAX = 4096 };

struct endpoint;
struct services_host;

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

/* Adds an endpoint, whose address and Service are set, to an index that holds only endpoints. */
void reverse_add_endpoint(struct reverse_index *index, struct endpoint *endpoint);
/* Removes the endpoint from its index, if it is in one. */
void reverse_remove_endpoint(struct endpoint *endpoint);

/* Initialize only `hosts` and `count_max`. */
struct reverse_lookup {
    struct services_host *hosts; /* borrowed; has room for count_max names */
    size_t count_max, count;
    size_t visit_count; /* of endpoints */
};
/* Finds the names of `address` for services_hosts. Visits at most REVERSE_VISITS_MAX endpoints, or
 * two for each namespace that lists the address if that is more. */
void reverse_find_hosts(const struct reverse_index *index, uint32_t address,
                        struct reverse_lookup *lookup);

#endif
