/* Setup creates the veth pair with one end already in the pod's namespace, then adds the node's
 * route to the pod, then the pod's address and routes. Both sides get static neighbour entries, so
 * ARP is not needed and cannot be spoofed. On failure the pair is deleted, which also removes
 * everything attached to it. */
#include "agent/network/pod_link.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/pkt_cls.h>
#include <linux/veth.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "agent/network/netlink.h"
#include "agent/network/node_link.h"

enum { MAC_SIZE = 6, HOST_PREFIX_LEN = 32, LOOPBACK_INDEX = 1 };
enum { IP_LENGTH_OFFSET = 2, IP_FRAGMENT_OFFSET = 6, IP_FRAGMENT_MASK = 0x3fff };

/* Derives a locally administered MAC from `address`. */
static void mac_of(uint32_t address, uint8_t out[MAC_SIZE])
{
    const uint8_t mac[MAC_SIZE] = {0x0a,
                                   0x58,
                                   (uint8_t)(address >> 24),
                                   (uint8_t)(address >> 16),
                                   (uint8_t)(address >> 8),
                                   (uint8_t)address};
    memcpy(out, mac, MAC_SIZE);
}

void pod_link_name(struct tt_str sandbox_id, char out[IFNAMSIZ])
{
    (void)snprintf(out, IFNAMSIZ, POD_LINK_PREFIX "%.*s", TT_STR_ARG(tt_str_head(sandbox_id, 10)));
}

static void add_end(struct netlink *netlink, const char *name, uint32_t address, uint32_t mtu)
{
    uint8_t mac[MAC_SIZE];
    mac_of(address, mac);
    netlink_text(netlink, IFLA_IFNAME, name);
    netlink_u32(netlink, IFLA_MTU, mtu);
    netlink_attr(netlink, IFLA_ADDRESS, mac, sizeof mac);
}

static int add_pair(struct netlink *node, const struct pod_link *link, struct tt_err *err)
{
    const struct ifinfomsg up = {.ifi_flags = IFF_UP, .ifi_change = IFF_UP};
    const struct ifinfomsg peer = {.ifi_flags = 0};
    netlink_begin(node, RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, &up, sizeof up);
    add_end(node, link->name, link->gateway, link->mtu);
    size_t info = netlink_nest(node, IFLA_LINKINFO, NULL, 0);
    netlink_text(node, IFLA_INFO_KIND, "veth");
    size_t data = netlink_nest(node, IFLA_INFO_DATA, NULL, 0);
    size_t other = netlink_nest(node, VETH_INFO_PEER, &peer, sizeof peer);
    add_end(node, link->pod_ifname, link->address, link->mtu);
    netlink_u32(node, IFLA_NET_NS_FD, (uint32_t)link->namespace_fd);
    netlink_nest_end(node, other);
    netlink_nest_end(node, data);
    netlink_nest_end(node, info);
    return netlink_send(node, "create the pod's veth pair", err);
}

static int set_flags(struct netlink *netlink, int index, unsigned flags, struct tt_err *err)
{
    const struct ifinfomsg up = {.ifi_index = index, .ifi_flags = flags, .ifi_change = flags};
    netlink_begin(netlink, RTM_NEWLINK, 0, &up, sizeof up);
    return netlink_send(netlink, "bring up a pod interface", err);
}

static int add_neighbour(struct netlink *netlink, int index, uint32_t address, struct tt_err *err)
{
    const struct ndmsg neighbour = {
        .ndm_family = AF_INET, .ndm_ifindex = index, .ndm_state = NUD_PERMANENT};
    uint8_t mac[MAC_SIZE];
    mac_of(address, mac);
    netlink_begin(netlink, RTM_NEWNEIGH, NLM_F_CREATE | NLM_F_REPLACE, &neighbour,
                  sizeof neighbour);
    netlink_u32(netlink, NDA_DST, htonl(address));
    netlink_attr(netlink, NDA_LLADDR, mac, sizeof mac);
    return netlink_send(netlink, "add a neighbour entry for the pod's veth pair", err);
}

/* Adds a host route to `address` through the interface `index`. */
static int add_route(struct netlink *netlink, int index, uint32_t address, uint32_t source,
                     struct tt_err *err)
{
    const struct rtmsg route = {.rtm_family = AF_INET,
                                .rtm_dst_len = HOST_PREFIX_LEN,
                                .rtm_table = RT_TABLE_MAIN,
                                .rtm_protocol = RTPROT_STATIC,
                                .rtm_scope = RT_SCOPE_LINK,
                                .rtm_type = RTN_UNICAST};
    netlink_begin(netlink, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, &route, sizeof route);
    netlink_u32(netlink, RTA_DST, htonl(address));
    netlink_u32(netlink, RTA_OIF, (uint32_t)index);
    netlink_u32(netlink, RTA_PREFSRC, htonl(source));
    return netlink_create(netlink, "add the route between the pod and the node", err);
}

static int add_default_route(struct netlink *netlink, uint32_t gateway, struct tt_err *err)
{
    const struct rtmsg route = {.rtm_family = AF_INET,
                                .rtm_table = RT_TABLE_MAIN,
                                .rtm_protocol = RTPROT_STATIC,
                                .rtm_scope = RT_SCOPE_UNIVERSE,
                                .rtm_type = RTN_UNICAST};
    netlink_begin(netlink, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, &route, sizeof route);
    netlink_u32(netlink, RTA_GATEWAY, htonl(gateway));
    return netlink_send(netlink, "add the pod's default route", err);
}

static int add_address(struct netlink *netlink, int index, uint32_t address, struct tt_err *err)
{
    const struct ifaddrmsg message = {.ifa_family = AF_INET,
                                      .ifa_prefixlen = HOST_PREFIX_LEN,
                                      .ifa_scope = RT_SCOPE_UNIVERSE,
                                      .ifa_index = (uint32_t)index};
    netlink_begin(netlink, RTM_NEWADDR, NLM_F_CREATE | NLM_F_EXCL, &message, sizeof message);
    netlink_u32(netlink, IFA_LOCAL, htonl(address));
    netlink_u32(netlink, IFA_ADDRESS, htonl(address));
    return netlink_send(netlink, "assign the pod's address", err);
}

/* Looks up the pod-side interface index by name; netlink reports it only as IFLA_LINK. */
static int pod_ifindex(struct netlink *pod, const char *name, int *ret_index, struct tt_err *err)
{
    struct ifreq request = {.ifr_ifindex = 0};
    (void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    if (ioctl(pod->fd, SIOCGIFINDEX, &request) != 0) {
        return TT_FAIL_ERRNO(err, errno, "find the pod's interface %s", name);
    }
    *ret_index = request.ifr_ifindex;
    return TT_OK;
}

static int configure_pod(struct netlink *pod, const struct pod_link *link, struct tt_err *err)
{
    int index = 0;
    int r = pod_ifindex(pod, link->pod_ifname, &index, err);
    if (r == TT_OK) {
        r = set_flags(pod, LOOPBACK_INDEX, IFF_UP, err);
    }
    if (r == TT_OK) {
        /* All network namespaces share one neighbour table, and the kernel cannot reclaim an entry
         * while it resolves the address. MSG_DONTROUTE would let a pod resolve any address. */
        r = set_flags(pod, index, IFF_UP | IFF_NOARP, err);
    }
    if (r == TT_OK) {
        r = add_address(pod, index, link->address, err);
    }
    if (r == TT_OK) {
        r = add_neighbour(pod, index, link->gateway, err);
    }
    if (r == TT_OK) {
        r = add_route(pod, index, link->gateway, link->address, err);
    }
    return r != TT_OK ? r : add_default_route(pod, link->gateway, err);
}

static int set_sysctls(const char *name, unsigned *changes, struct tt_err *err)
{
    static const struct {
        int version;
        const char *name;
    } settings[] = {
        /* The rules cover only IPv4, and the node would accept the pod's router advertisements. */
        {6, "disable_ipv6"},
        /* An ARP request with a forged sender would take an entry of the neighbour table. */
        {4, "arp_filter"},
        /* Local processes reach host ports through 127.0.0.1. Packets that the pod sends to
         * loopback addresses are dropped (pod_rules.c). */
        {4, "route_localnet"},
        {4, "forwarding"},
    };
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof settings / sizeof settings[0]; i++) {
        char path[128];
        (void)snprintf(path, sizeof path, "/proc/sys/net/ipv%d/conf/%s/%s", settings[i].version,
                       name, settings[i].name);
        if (settings[i].version == 4 || access(path, F_OK) == 0) {
            r = node_link_set_sysctl(path, '1', changes, err);
        }
    }
    return r;
}

/* Drops the pod's fragments that have trailing bytes. The kernel removes those bytes before
 * nftables measures a fragment, but charges them to the reassembly memory (ADR 0879). Also drops
 * frames with nested VLAN tags, which could hide such a fragment. */
static int add_fragment_filter(struct netlink *node, int index, struct tt_err *err)
{
    static const struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_PROTOCOL)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETH_P_8021Q, 9, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETH_P_8021AD, 8, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETH_P_IP, 0, 8),
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, ETH_HLEN + IP_FRAGMENT_OFFSET),
        BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, IP_FRAGMENT_MASK, 0, 6),
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, ETH_HLEN + IP_LENGTH_OFFSET),
        BPF_STMT(BPF_ALU | BPF_ADD | BPF_K, ETH_ZLEN), /* the header and the padding */
        BPF_STMT(BPF_MISC | BPF_TAX, 0),
        BPF_STMT(BPF_LD | BPF_W | BPF_LEN, 0),
        BPF_JUMP(BPF_JMP | BPF_JGT | BPF_X, 0, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, TC_ACT_SHOT),
        BPF_STMT(BPF_RET | BPF_K, (uint32_t)TC_ACT_UNSPEC),
    };
    const uint16_t count = sizeof code / sizeof code[0];
    const struct tcmsg qdisc = {
        .tcm_ifindex = index, .tcm_handle = TC_H_MAKE(TC_H_CLSACT, 0), .tcm_parent = TC_H_CLSACT};
    const struct tcmsg filter = {.tcm_ifindex = index,
                                 .tcm_handle = 1,
                                 .tcm_parent = TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_INGRESS),
                                 .tcm_info = TC_H_MAKE(1U << 16, htons(ETH_P_ALL))};
    netlink_begin(node, RTM_NEWQDISC, NLM_F_CREATE | NLM_F_REPLACE, &qdisc, sizeof qdisc);
    netlink_text(node, TCA_KIND, "clsact");
    int r = netlink_create(node, "add a qdisc to the pod's veth pair", err);
    if (r != TT_OK) {
        return r;
    }
    netlink_begin(node, RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_REPLACE, &filter, sizeof filter);
    netlink_text(node, TCA_KIND, "bpf");
    size_t options = netlink_nest(node, TCA_OPTIONS, NULL, 0);
    netlink_attr(node, TCA_BPF_OPS_LEN, &count, sizeof count);
    netlink_attr(node, TCA_BPF_OPS, code, sizeof code);
    netlink_u32(node, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
    netlink_nest_end(node, options);
    return netlink_create(node, "add a filter to the pod's veth pair", err);
}

int pod_link_filter_fragments(struct netlink *node, const char *name, struct tt_err *err)
{
    int index = (int)if_nametoindex(name);
    int r = index != 0 ? add_fragment_filter(node, index, err) : TT_OK;
    return r != TT_OK && if_nametoindex(name) == 0 ? TT_OK : r; /* deleted with its namespace */
}

int pod_link_configure_host(struct netlink *node, const struct pod_link *link, struct tt_err *err)
{
    int index = 0;
    int r = netlink_ensure_up(node, link->name, &index, err);
    if (r != TT_OK || index == 0) {
        return r;
    }
    r = set_sysctls(link->name, &node->changes, err);
    if (r == TT_OK &&
        (!node->keeps_existing || netlink_lacks_neighbour(node, index, link->address))) {
        r = add_neighbour(node, index, link->address, err);
        node->changes += r == TT_OK;
    }
    return r != TT_OK ? r : add_route(node, index, link->address, link->gateway, err);
}

static int configure(struct netlink *node, const struct pod_link *link, struct tt_err *err)
{
    struct netlink pod;
    TT_IGNORE(pod_link_filter_fragments(node, link->name, NULL)); /* a resync reports a failure */
    int r = pod_link_configure_host(node, link, err);
    if (r == TT_OK) {
        r = netlink_open_in(&pod, link->namespace_fd, err);
    }
    if (r == TT_OK) {
        r = configure_pod(&pod, link, err);
        netlink_close(&pod);
    }
    return r;
}

int pod_link_add(const struct pod_link *link, struct tt_err *err)
{
    struct netlink node;
    int r = netlink_open(&node, err);
    if (r != TT_OK) {
        return r;
    }
    r = add_pair(&node, link, err);
    if (r == TT_OK) {
        r = configure(&node, link, err);
        if (r != TT_OK) {
            TT_IGNORE(pod_link_remove(link->name, NULL)); /* report the first error */
        }
    }
    netlink_close(&node);
    return r;
}

int pod_link_remove(const char *name, struct tt_err *err)
{
    const struct ifinfomsg any = {.ifi_index = 0};
    struct netlink node;
    if (if_nametoindex(name) == 0) {
        return TT_OK;
    }
    int r = netlink_open(&node, err);
    if (r != TT_OK) {
        return r;
    }
    netlink_begin(&node, RTM_DELLINK, 0, &any, sizeof any);
    netlink_text(&node, IFLA_IFNAME, name);
    r = netlink_send(&node, "delete the pod's veth pair", err);
    netlink_close(&node);
    return r != TT_OK && if_nametoindex(name) == 0 ? TT_OK : r; /* deleted with its namespace */
}
