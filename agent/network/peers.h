/* Tracks the cluster's other nodes from their Node objects and maintains routes to their pods.
 *
 * A Node is writable by its own agent, so it is not fully trusted: a CIDR that this or another node
 * already uses is logged and ignored.
 *
 * Ownership: borrows the ruleset.
 * Thread: a single thread that may block on the kernel.
 * Errors: logged; the next peers_apply retries. */
#ifndef AGENT_NETWORK_PEERS_H
#define AGENT_NETWORK_PEERS_H

#include "agent/network/overlay.h"
#include "agent/network/ruleset.h"
#include "lib/json/json.h"

struct peers;
struct peers *peers_new(void);
/* Frees the table of other nodes but keeps their routes in the kernel. Accepts NULL. */
void peers_free(struct peers *peers);
/* Records the pod CIDR and address of the other node `name`. `node` is copied; it is NULL if the
 * Node was deleted or has no CIDR or address yet. Returns true if this node's routes need an update
 * by peers_apply. A node that `is_dedicated` to a namespace yields its address to a shared node. */
bool peers_set(struct peers *peers, struct tt_str name, const struct overlay_node *node,
               bool is_dedicated);

struct peers_local {
    struct overlay_node node; /* this node */
    uint32_t gateway;         /* this node's gateway address; host byte order */
    struct ruleset *rules;    /* receives the peers' rules; the caller commits */
    const char *table;        /* nftables table name */
};
/* Updates the kernel's routes to the pods of the other nodes that have changed, and records their
 * nftables rules in own->rules, which the caller must commit. With `is_new`, as for a new ruleset,
 * adds those of all nodes again. Skips a node whose CIDR overlaps this or another node's, or whose
 * address a third node has. A node that shares this node's address gets rules but no route. */
void peers_apply(struct peers *peers, const struct peers_local *own, bool is_new);
/* Returns a number that changes whenever peers_list does. Any thread may call it. */
uint64_t peers_version(const struct peers *peers);
enum { PEERS_OWN_COUNT = 2 };
/* Returns the pod CIDRs and the addresses (as /32) of all nodes as of the last peers_apply, if any.
 * The first PEERS_OWN_COUNT are this node's, and the others are sorted. The caller frees the array.
 * Any thread may call this function. */
struct tt_cidr *peers_list(struct peers *peers, size_t *ret_count);
/* Stores the first InternalIP of the Node object `node` in *ret_address. Returns false if there is
 * none or it is not an IPv4 address. */
bool peers_read_address(yyjson_val *node, uint32_t *ret_address);
/* Restores the routes that peers_apply has added. Tries all, and returns the first error. */
int peers_repair(const struct peers *peers, struct netlink *netlink, const struct peers_local *own,
                 struct tt_err *err) TT_MUST_USE;

#endif
