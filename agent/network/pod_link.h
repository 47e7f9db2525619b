/* Connects a pod's network namespace to the node with a veth pair and routes.
 *
 * There is no bridge: the node has a route to each pod and is the pod's only neighbour, so every
 * packet passes through the node's rules (docs/adr/0140).
 *
 * Ownership: values only.
 * Thread: a single thread that may block on the kernel.
 * Errors: as in netlink.h; a failed pod_link_add leaves nothing behind. */
#ifndef AGENT_NETWORK_POD_LINK_H
#define AGENT_NETWORK_POD_LINK_H

#include <net/if.h>

#include "base/cidr.h"

#define POD_LINK_PREFIX "tutti" /* name prefix of host-side interfaces */

struct pod_link {
    char name[IFNAMSIZ];    /* host-side interface name */
    const char *pod_ifname; /* pod-side interface name, e.g. "eth0" */
    int namespace_fd;       /* the pod's network namespace */
    uint32_t address;       /* pod IP; host byte order */
    uint32_t gateway;       /* the node's address as seen by pods; host byte order */
    uint32_t mtu;           /* in bytes, for both ends */
};
/* Formats the host-side interface name: POD_LINK_PREFIX and the first 10 characters of the ID. */
void pod_link_name(struct tt_str sandbox_id, char out[IFNAMSIZ]);
int pod_link_add(const struct pod_link *link, struct tt_err *err) TT_MUST_USE;
/* Deletes the veth pair with the host-side interface `name`, and its routes. Succeeds if it does
 * not exist. */
int pod_link_remove(const char *name, struct tt_err *err) TT_MUST_USE;
struct netlink;
/* Configures the node's end of the veth pair, if it exists: its state, sysctls, neighbour entry and
 * route. Uses only the name, address and gateway of `link`. */
int pod_link_configure_host(struct netlink *node, const struct pod_link *link,
                            struct tt_err *err) TT_MUST_USE;
/* Adds the filter for IP fragments (ADR 0879) to the host-side interface `name`, if that exists.
 * Fails if the kernel lacks sch_ingress or cls_bpf. pod_link_add ignores that failure. */
int pod_link_filter_fragments(struct netlink *node, const char *name,
                              struct tt_err *err) TT_MUST_USE;

#endif
