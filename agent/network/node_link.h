/* Configures the host side of the pod network: the gateway address and IP forwarding.
 *
 * Ownership: values only.
 * Thread: a single thread that may block on the kernel.
 * Errors: as in netlink.h. */
#ifndef AGENT_NETWORK_NODE_LINK_H
#define AGENT_NETWORK_NODE_LINK_H

#include "base/cidr.h"

enum { NODE_LINK_MTU_MIN = 1280 };

struct netlink;
/* Enables IP forwarding and adds the gateway and DNS addresses to the loopback interface, where
 * changes to other interfaces cannot affect them. Both are IPv4 addresses in host byte order. Also
 * sizes the neighbour table and the memory for IP reassembly. */
int node_link_set_up(struct netlink *netlink, uint32_t gateway, uint32_t dns_address,
                     struct tt_err *err) TT_MUST_USE;
struct ifaddrs;
/* Raises the limit of the neighbour table in the file `path` if the addresses of the IPv4 subnets
 * in `interfaces` could fill it, because a pod can make the node resolve each. Ignores errors: only
 * the initial network namespace has the setting. */
void node_link_size_neighbours(const struct ifaddrs *interfaces, const char *path);
/* Adds an IPv4 address, in host byte order, to the loopback interface. */
int node_link_add_address(uint32_t address, struct tt_err *err) TT_MUST_USE;
/* Removes an address that node_link_add_address added, if it exists. */
void node_link_remove_address(uint32_t address);
/* Returns the MTU for pod interfaces: the node's MTU minus 50 bytes of VXLAN overhead, but at least
 * NODE_LINK_MTU_MIN. The node's MTU is that of the non-loopback interface with the IPv4 address
 * `node_address`, in host byte order, or 1500 if there is none. */
uint32_t node_link_mtu(uint32_t node_address);
/* Sets the one-digit sysctl in the file `path`. Increments *changes if it had another value. */
int node_link_set_sysctl(const char *path, char digit, unsigned *changes,
                         struct tt_err *err) TT_MUST_USE;

#endif
