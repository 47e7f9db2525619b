/* Each remote node needs three entries: a route to its pod CIDR via its gateway address, a
 * neighbour entry from that address to a MAC, and an FDB entry from the MAC to the node address.
 * The MAC is derived from the node address, so it does not need to be published. */
#include "agent/network/overlay.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/network/netlink.h"
#include "agent/network/node_link.h"

enum { MAC_SIZE = 6, NETWORK_ID = 8473, GATEWAY = 1 /* gateway's offset in a pod CIDR */ };

static void mac_of(uint32_t address, uint8_t out[MAC_SIZE])
{
    const uint8_t mac[MAC_SIZE] = {0x0a,
                                   0x59,
                                   (uint8_t)(address >> 24),
                                   (uint8_t)(address >> 16),
                                   (uint8_t)(address >> 8),
                                   (uint8_t)address};
    memcpy(out, mac, MAC_SIZE);
}

/* ---- interface ---- */

static int add_link(struct netlink *netlink, uint32_t address, uint32_t mtu, struct tt_err *err)
{
    const struct ifinfomsg up = {.ifi_flags = IFF_UP, .ifi_change = IFF_UP};
    const uint16_t port = htons(OVERLAY_PORT);
    const uint8_t off = 0;
    uint8_t mac[MAC_SIZE];
    mac_of(address, mac);
    netlink_begin(netlink, RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, &up, sizeof up);
    netlink_text(netlink, IFLA_IFNAME, OVERLAY_LINK);
    netlink_u32(netlink, IFLA_MTU, mtu);
    netlink_attr(netlink, IFLA_ADDRESS, mac, sizeof mac);
    size_t info = netlink_nest(netlink, IFLA_LINKINFO, NULL, 0);
    netlink_text(netlink, IFLA_INFO_KIND, "vxlan");
    size_t data = netlink_nest(netlink, IFLA_INFO_DATA, NULL, 0);
    netlink_u32(netlink, IFLA_VXLAN_ID, NETWORK_ID);
    netlink_u32(netlink, IFLA_VXLAN_LOCAL, htonl(address));
    netlink_attr(netlink, IFLA_VXLAN_PORT, &port, sizeof port);
    netlink_attr(netlink, IFLA_VXLAN_LEARNING, &off, sizeof off);
    netlink_nest_end(netlink, data);
    netlink_nest_end(netlink, info);
    return netlink_send(netlink, "create the VXLAN interface", err);
}

static int remove_link(struct netlink *netlink, struct tt_err *err)
{
    const struct ifinfomsg any = {.ifi_index = 0};
    netlink_begin(netlink, RTM_DELLINK, 0, &any, sizeof any);
    netlink_text(netlink, IFLA_IFNAME, OVERLAY_LINK);
    return netlink_send(netlink, "remove the outdated VXLAN interface", err);
}

/* Reports whether the interface was created for `address`, based on its MAC. */
static bool has_local_address(uint32_t address)
{
    struct ifreq request = {.ifr_name = OVERLAY_LINK};
    uint8_t mac[MAC_SIZE];
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int r = fd >= 0 ? ioctl(fd, SIOCGIFHWADDR, &request) : -1;
    if (fd >= 0) {
        (void)close(fd); /* only used for the ioctl */
    }
    mac_of(address, mac);
    return r == 0 && memcmp(request.ifr_hwaddr.sa_data, mac, sizeof mac) == 0;
}

int overlay_set_up(uint32_t address, uint32_t mtu, struct tt_err *err)
{
    struct netlink netlink;
    bool exists = if_nametoindex(OVERLAY_LINK) != 0;
    if (exists && has_local_address(address)) {
        return TT_OK; /* left by a previous agent, and in use */
    }
    int r = netlink_open(&netlink, err);
    if (r == TT_OK) {
        r = exists ? remove_link(&netlink, err) : TT_OK;
        if (r == TT_OK) {
            r = add_link(&netlink, address, mtu, err);
        }
        netlink_close(&netlink);
    }
    return r;
}

/* Restores the MAC in place, because udev may assign its own to every new interface. */
static int set_mac(struct netlink *netlink, int index, uint32_t address, struct tt_err *err)
{
    const struct ifinfomsg link = {.ifi_index = index};
    uint8_t mac[MAC_SIZE];
    mac_of(address, mac);
    netlink_begin(netlink, RTM_SETLINK, 0, &link, sizeof link);
    netlink_attr(netlink, IFLA_ADDRESS, mac, sizeof mac);
    return netlink_send(netlink, "restore the MAC address of the VXLAN interface", err);
}

int overlay_repair(struct netlink *netlink, uint32_t address, uint32_t mtu, struct tt_err *err)
{
    int index = 0;
    int r = netlink_ensure_up(netlink, OVERLAY_LINK, &index, err);
    if (r == TT_OK && (index == 0 || !has_local_address(address))) {
        r = index == 0 ? add_link(netlink, address, mtu, err)
                       : set_mac(netlink, index, address, err);
        netlink->changes += r == TT_OK;
    }
    const char *path = "/proc/sys/net/ipv4/conf/" OVERLAY_LINK "/forwarding";
    return r != TT_OK ? r : node_link_set_sysctl(path, '1', &netlink->changes, err);
}

/* ---- per-node entries ---- */

/* Returns the index of the VXLAN interface, or 0 if it does not exist. */
static int link_index(const struct netlink *netlink)
{
    struct ifreq request = {.ifr_name = OVERLAY_LINK};
    return ioctl(netlink->fd, SIOCGIFINDEX, &request) == 0 ? request.ifr_ifindex : 0;
}

static int send_route(struct netlink *netlink, const struct overlay_node *node, uint32_t gateway,
                      struct tt_err *err)
{
    const struct rtmsg route = {.rtm_family = AF_INET,
                                .rtm_dst_len = (uint8_t)node->range.bits,
                                .rtm_table = RT_TABLE_MAIN,
                                .rtm_protocol = RTPROT_STATIC,
                                .rtm_scope = RT_SCOPE_UNIVERSE,
                                .rtm_type = RTN_UNICAST,
                                .rtm_flags = RTNH_F_ONLINK};
    bool is_new = gateway != 0;
    netlink_begin(netlink, is_new ? RTM_NEWROUTE : RTM_DELROUTE,
                  is_new ? NLM_F_CREATE | NLM_F_REPLACE : 0, &route, sizeof route);
    netlink_u32(netlink, RTA_DST, htonl(node->range.first));
    netlink_u32(netlink, RTA_OIF, (uint32_t)link_index(netlink));
    netlink_u32(netlink, RTA_GATEWAY, htonl(node->range.first + GATEWAY));
    if (is_new) {
        netlink_u32(netlink, RTA_PREFSRC, htonl(gateway));
        return netlink_create(netlink, "add the route to another node's pods", err);
    }
    return netlink_send(netlink, "delete the route to another node's pods", err);
}

/* Adds or deletes the node's neighbour entry (AF_INET: gateway to MAC) or FDB entry (AF_BRIDGE: MAC
 * to node address). */
static int send_neighbour(struct netlink *netlink, const struct overlay_node *node, uint8_t family,
                          bool is_new, struct tt_err *err)
{
    bool is_fdb = family == AF_BRIDGE;
    const struct ndmsg neighbour = {.ndm_family = family,
                                    .ndm_ifindex = link_index(netlink),
                                    .ndm_state = NUD_PERMANENT,
                                    .ndm_flags = is_fdb ? NTF_SELF : 0};
    uint8_t mac[MAC_SIZE];
    mac_of(node->address, mac);
    netlink_begin(netlink, is_new ? RTM_NEWNEIGH : RTM_DELNEIGH,
                  is_new ? NLM_F_CREATE | NLM_F_REPLACE : 0, &neighbour, sizeof neighbour);
    netlink_u32(netlink, NDA_DST, htonl(is_fdb ? node->address : node->range.first + GATEWAY));
    netlink_attr(netlink, NDA_LLADDR, mac, sizeof mac);
    if (is_new && is_fdb) {
        return netlink_create(netlink, "add the FDB entry of another node", err);
    }
    return netlink_send(netlink, "update the neighbour entry of another node", err);
}

int overlay_add_with(struct netlink *netlink, const struct overlay_node *node, uint32_t gateway,
                     struct tt_err *err)
{
    int r = send_neighbour(netlink, node, AF_BRIDGE, true, err);
    if (r == TT_OK &&
        (!netlink->keeps_existing ||
         netlink_lacks_neighbour(netlink, link_index(netlink), node->range.first + GATEWAY))) {
        r = send_neighbour(netlink, node, AF_INET, true, err);
        netlink->changes += r == TT_OK;
    }
    return r != TT_OK ? r : send_route(netlink, node, gateway, err);
}

int overlay_add(const struct overlay_node *node, uint32_t gateway, struct tt_err *err)
{
    struct netlink netlink;
    int r = netlink_open(&netlink, err);
    if (r != TT_OK) {
        return r;
    }
    r = overlay_add_with(&netlink, node, gateway, err);
    netlink_close(&netlink);
    return r;
}

void overlay_remove(const struct overlay_node *node)
{
    struct netlink netlink;
    if (netlink_open(&netlink, NULL) != TT_OK) {
        return;
    }
    /* Errors are harmless: the entry is either already absent or points to a deleted node. */
    TT_IGNORE(send_route(&netlink, node, 0, NULL));
    TT_IGNORE(send_neighbour(&netlink, node, AF_INET, false, NULL));
    TT_IGNORE(send_neighbour(&netlink, node, AF_BRIDGE, false, NULL));
    netlink_close(&netlink);
}
