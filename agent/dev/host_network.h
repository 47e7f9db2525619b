/* The changes that a development node makes to the host's network, and their removal.
 *
 * Ownership: dev_network_release undoes a successful dev_network_claim.
 * Thread: the only thread; calls block.
 * Errors: the reason why this machine cannot have a development node. */
#ifndef AGENT_DEV_HOST_NETWORK_H
#define AGENT_DEV_HOST_NETWORK_H

#include <stdbool.h>

#include "base/err.h"

struct dev_network {
    int lock_fd;         /* an abstract socket, which is unique in the network namespace */
    bool was_forwarding; /* net.ipv4.ip_forward before the claim */
};

/* Reserves the host's network for this node, removes what a killed node left behind, and adds
 * DEV_NODE_IP to the loopback interface. Fails if another development node is running, an interface
 * has an address of the pod network, or a program listens on UDP port 53 of all addresses. */
int dev_network_claim(struct dev_network *network, struct tt_err *err) TT_MUST_USE;
/* Removes the node's interfaces, addresses, routes and nftables table, restores IP forwarding, and
 * closes lock_fd. The reservation ends once forked processes have closed their copies too. */
void dev_network_release(struct dev_network *network);
/* Reports whether the iptables FORWARD chain has a drop policy, as Docker and ufw configure it, and
 * no rule that names the pods' interfaces. Does not detect iptables-legacy rules. */
bool dev_network_is_firewalled(void);

#endif
