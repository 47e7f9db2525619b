/* Attracts the traffic for addresses from AddressPools to this node, by answering ARP requests for
 * them (RFC 826). The addresses are not assigned to an interface, so the node's own processes do
 * not listen on them and nothing remains when the agent stops.
 *
 * Ownership: embedded in its owner, which must live until the loop has ended.
 * Thread: the network thread.
 * Errors: logged; the next announcer_set retries. */
#ifndef AGENT_NETWORK_PROXY_ANNOUNCER_H
#define AGENT_NETWORK_PROXY_ANNOUNCER_H

#include "base/loop.h"
#include "base/map.h"

struct announcer {
    struct tt_loop *loop;     /* borrowed */
    struct tt_map *addresses; /* owned; a key is an address in host byte order; NULL = none */
    uv_poll_t poll;           /* valid if is_open */
    int fd;                   /* valid if is_open */
    struct announcer_subnet *subnets; /* owned; valid if is_open */
    size_t subnet_count;
    bool is_open;
    bool is_stale;        /* the last attempt to read the subnets failed */
    bool ignores_subnets; /* the node has more than `subnets` holds */
};
enum { ANNOUNCER_ADDRESSES_MAX = 1 << 16 };
/* Adds an address, in host byte order, to a map for announcer_set. Create the map with tt_free as
 * its destructor. Does nothing if the address is present or the map is full. */
void announcer_add(struct tt_map *addresses, uint32_t address);
/* Replaces the addresses for which the node responds to ARP, and broadcasts the new ones (RFC 5227,
 * section 3). Each address is announced only on interfaces whose subnet contains it. Takes
 * ownership of `addresses`, which announcer_add fills; it may be empty but not NULL. */
void announcer_set(struct announcer *announcer, struct tt_map *addresses);
/* Reads the interfaces again, and repeats the broadcasts of recently added addresses in case a
 * neighbour missed them. */
void announcer_tick(struct announcer *announcer);
void announcer_close(struct announcer *announcer);

#endif
