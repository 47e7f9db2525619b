/* The VXLAN overlay (RFC 7348) that carries pod traffic between nodes.
 *
 * Learning and ARP are not used: each node's CIDR and address are programmed statically, so there
 * are no broadcasts between nodes.
 *
 * Ownership: values only.
 * Thread: a single thread that may block on the kernel.
 * Errors: as in netlink.h. */
#ifndef AGENT_NETWORK_OVERLAY_H
#define AGENT_NETWORK_OVERLAY_H

#include "base/cidr.h"

#define OVERLAY_LINK "vxlan-tutti"

enum { OVERLAY_PORT = 8473 };

struct overlay_node {
    struct tt_cidr range; /* pod CIDR */
    uint32_t address;     /* node's IPv4 tunnel endpoint; host byte order */
};
/* Creates the VXLAN interface with this node's IPv4 `address`, in host byte order, as its tunnel
 * endpoint. Replaces an existing interface that has a different address; one with the same address
 * is left unchanged, including its MTU. */
int overlay_set_up(uint32_t address, uint32_t mtu, struct tt_err *err) TT_MUST_USE;
/* Adds or replaces the VXLAN route and neighbour entries for the pods of `node`. `gateway` is the
 * source address for this node's own packets, in host byte order, and must not be 0. Call
 * overlay_set_up first. */
int overlay_add(const struct overlay_node *node, uint32_t gateway, struct tt_err *err) TT_MUST_USE;
/* Removes the VXLAN route and neighbour entries for the pods of `node`, if they exist. Ignores
 * errors. */
void overlay_remove(const struct overlay_node *node);
struct netlink;
/* Adds the entries like overlay_add, through the caller's socket (see netlink_create). */
int overlay_add_with(struct netlink *netlink, const struct overlay_node *node, uint32_t gateway,
                     struct tt_err *err) TT_MUST_USE;
/* Creates the VXLAN interface if it is missing, brings it up and enables forwarding on it. */
int overlay_repair(struct netlink *netlink, uint32_t address, uint32_t mtu,
                   struct tt_err *err) TT_MUST_USE;

#endif
