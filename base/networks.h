/* Lists of the networks that servers may connect to for a tenant's health checks and DNS updates
 * (ADR 0585). A list has comma-separated entries: IPv4 and IPv6 CIDR ranges, and the classes
 * "public" and "private". Loopback, link-local, multicast and reserved addresses are in no class.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: an invalid entry matches no address. */
#ifndef BASE_NETWORKS_H
#define BASE_NETWORKS_H

#include <sys/socket.h>

#include "base/str.h"

/* On a Namespace with tenants, its list. On kube-system, the default list. */
#define TT_NETWORKS_ANNOTATION "tutti.dev/allowed-networks"
#define TT_NETWORKS_REJECTION                                                                      \
    "the address is not allowed; an administrator must add it to the Namespace's "                 \
    "annotation " TT_NETWORKS_ANNOTATION

enum { TT_NETWORKS_SIZE_MAX = 1024 };

/* Reports whether `list` has only valid entries, at least one, and fits TT_NETWORKS_SIZE_MAX. */
bool tt_networks_valid(struct tt_str list);
/* Reports whether `list` contains an IPv4 or IPv6 address. A NULL list contains every address.
 * Treats an IPv4-mapped or NAT64 address as the IPv4 address that it embeds. */
bool tt_networks_contain(const char *list, const struct sockaddr *address);

#endif
