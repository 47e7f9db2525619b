/* One packet socket receives the ARP packets of all interfaces that have an IPv4 subnet. It is
 * opened for the first address. A socket filter drops the packets of other interfaces, so that a
 * pod cannot fill the receive buffer. An address is announced only on interfaces whose subnet
 * contains it. */
#include "agent/network/proxy/announcer.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <linux/filter.h>
#include <net/if.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"

enum { BROADCASTS = 3, READS_MAX = 64, SUBNETS_MAX = 256 };

struct announcement {
    unsigned broadcasts_left;
};
/* An IPv4 subnet of an interface, in host byte order. */
struct announcer_subnet {
    char interface[IFNAMSIZ];
    unsigned index; /* of the interface */
    uint32_t address, mask;
};

/* Sends `packet` from `address` and the interface's hardware address to packet->arp_tha. */
static void send_arp(const struct announcer *announcer, const struct announcer_subnet *subnet,
                     uint32_t address, struct ether_arp *packet)
{
    struct ifreq request = {.ifr_mtu = 0};
    struct sockaddr_ll to = {.sll_family = AF_PACKET,
                             .sll_protocol = htons(ETH_P_ARP),
                             .sll_ifindex = (int)subnet->index,
                             .sll_halen = ETH_ALEN};
    const uint32_t bytes = htonl(address);
    (void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", subnet->interface);
    if (ioctl(announcer->fd, SIOCGIFHWADDR, &request) != 0 ||
        request.ifr_hwaddr.sa_family != ARPHRD_ETHER) {
        return;
    }
    memcpy(to.sll_addr, packet->arp_tha, ETH_ALEN);
    memcpy(packet->arp_sha, request.ifr_hwaddr.sa_data, ETH_ALEN);
    memcpy(packet->arp_spa, &bytes, sizeof bytes);
    /* A neighbour repeats its request if this fails. */
    (void)sendto(announcer->fd, packet, sizeof *packet, 0, (struct sockaddr *)&to, sizeof to);
}

static uint32_t address_of(const struct sockaddr *address)
{
    struct sockaddr_in in;
    memcpy(&in, address, sizeof in);
    return ntohl(in.sin_addr.s_addr);
}

/* Makes the socket accept only the packets of the interfaces in announcer->subnets. */
static void attach_filter(const struct announcer *announcer)
{
    struct sock_filter code[2 * SUBNETS_MAX + 2] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_IFINDEX))};
    struct sock_fprog program = {.len = 1, .filter = code};
    for (size_t i = 0; i < announcer->subnet_count; i++) {
        code[program.len++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K,
                                                           announcer->subnets[i].index, 0, 1);
        code[program.len++] =
            (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, sizeof(struct ether_arp));
    }
    code[program.len++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, 0);
    if (setsockopt(announcer->fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) != 0) {
        TT_LOG(TT_LOG_WARN, "network", "failed to filter ARP requests by interface; will retry",
               TT_F_C("err", strerror(errno)));
    }
}

/* Reads the subnets of the node's interfaces. Keeps the previous ones on failure. Logs a lasting
 * problem only once. */
static void read_subnets(struct announcer *announcer)
{
    struct ifaddrs *all = NULL;
    size_t ignored_count = 0;
    bool was_stale = announcer->is_stale;
    announcer->is_stale = getifaddrs(&all) != 0;
    if (announcer->is_stale) {
        if (!was_stale) {
            TT_LOG(TT_LOG_WARN, "network",
                   "failed to list the interfaces on which to announce load balancers; will retry",
                   TT_F_C("err", strerror(errno)));
        }
        return;
    }
    announcer->subnet_count = 0;
    for (const struct ifaddrs *at = all; at != NULL; at = at->ifa_next) {
        if (at->ifa_addr == NULL || at->ifa_netmask == NULL || at->ifa_addr->sa_family != AF_INET ||
            address_of(at->ifa_netmask) == UINT32_MAX) {
            continue;
        }
        if (announcer->subnet_count == SUBNETS_MAX) {
            ignored_count++;
            continue;
        }
        struct announcer_subnet *subnet = &announcer->subnets[announcer->subnet_count++];
        (void)snprintf(subnet->interface, sizeof subnet->interface, "%s", at->ifa_name);
        subnet->index = if_nametoindex(at->ifa_name);
        subnet->address = address_of(at->ifa_addr);
        subnet->mask = address_of(at->ifa_netmask);
    }
    freeifaddrs(all);
    if (ignored_count > 0 && !announcer->ignores_subnets) {
        TT_LOG(TT_LOG_WARN, "network",
               "the node has too many IPv4 subnets; load balancers are not announced on some",
               TT_F_U64("limit", SUBNETS_MAX), TT_F_U64("ignored", ignored_count));
    }
    announcer->ignores_subnets = ignored_count > 0;
    attach_filter(announcer);
}

/* Sends `packet` on each interface in the subnet of `address`, or only on the interface `index`. */
static void send_on_subnet(const struct announcer *announcer, uint32_t address, unsigned index,
                           struct ether_arp *packet)
{
    for (size_t i = 0; i < announcer->subnet_count; i++) {
        const struct announcer_subnet *subnet = &announcer->subnets[i];
        if (((subnet->address ^ address) & subnet->mask) == 0 &&
            (index == 0 || index == subnet->index)) {
            send_arp(announcer, subnet, address, packet);
        }
    }
}

static void answer(const struct announcer *announcer, struct ether_arp *packet, unsigned index)
{
    uint32_t address;
    memcpy(&address, packet->arp_tpa, sizeof address);
    address = ntohl(address);
    bool is_broadcast = memcmp(packet->arp_spa, packet->arp_tpa, sizeof address) == 0;
    if (packet->arp_op != htons(ARPOP_REQUEST) || packet->arp_pro != htons(ETH_P_IP) ||
        packet->arp_hln != ETH_ALEN || is_broadcast ||
        tt_map_get(announcer->addresses, tt_str((const char *)&address, sizeof address)) == NULL) {
        return;
    }
    packet->arp_op = htons(ARPOP_REPLY);
    memcpy(packet->arp_tha, packet->arp_sha, ETH_ALEN);
    memcpy(packet->arp_tpa, packet->arp_spa, sizeof address);
    send_on_subnet(announcer, address, index, packet);
}

static void readable(uv_poll_t *poll, int status, int events)
{
    struct announcer *announcer = TT_CONTAINER_OF(poll, struct announcer, poll);
    (void)status, (void)events; /* a socket that is bound to no interface has no errors */
    for (int i = 0; i < READS_MAX; i++) {
        struct ether_arp packet;
        struct sockaddr_ll from = {.sll_ifindex = 0};
        socklen_t from_size = sizeof from;
        ssize_t size = recvfrom(announcer->fd, &packet, sizeof packet, 0, (struct sockaddr *)&from,
                                &from_size);
        if (size < 0) {
            return;
        }
        if ((size_t)size == sizeof packet && from.sll_pkttype != PACKET_OTHERHOST) {
            answer(announcer, &packet, (unsigned)from.sll_ifindex);
        }
    }
}

static void open_socket(struct announcer *announcer)
{
    announcer->fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, htons(ETH_P_ARP));
    if (announcer->fd < 0) {
        TT_LOG(TT_LOG_WARN, "network", "failed to open a socket to announce load balancers",
               TT_F_C("err", strerror(errno)));
        return;
    }
    int r = uv_poll_init(tt_loop_uv(announcer->loop), &announcer->poll, announcer->fd);
    TT_ASSERT(r == 0);
    (void)uv_poll_start(&announcer->poll, UV_READABLE, readable); /* the descriptor is new */
    announcer->is_open = true;
    announcer->subnets = tt_xcalloc(SUBNETS_MAX, sizeof *announcer->subnets);
    read_subnets(announcer);
}

/* Broadcasts each address that has at least `left_min` broadcasts left. */
static void broadcast(struct announcer *announcer, unsigned left_min)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    while (announcer->is_open && tt_map_next(announcer->addresses, &cursor, &key, &value)) {
        struct announcement *announcement = value;
        struct ether_arp packet = {.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN,
                                              sizeof(uint32_t), htons(ARPOP_REQUEST)}};
        uint32_t address;
        if (announcement->broadcasts_left >= left_min) {
            announcement->broadcasts_left--;
            memcpy(&address, key.ptr, sizeof address);
            const uint32_t bytes = htonl(address);
            memset(packet.arp_tha, 0xff, ETH_ALEN);
            memcpy(packet.arp_tpa, &bytes, sizeof bytes);
            send_on_subnet(announcer, address, 0, &packet);
        }
    }
}

void announcer_add(struct tt_map *addresses, uint32_t address)
{
    const struct tt_str key = tt_str((const char *)&address, sizeof address);
    struct announcement *announcement = TT_NEW(struct announcement);
    announcement->broadcasts_left = BROADCASTS;
    if (tt_map_get(addresses, key) != NULL ||
        tt_map_set(addresses, key, announcement, NULL) != TT_OK) {
        tt_free(announcement);
    }
}

void announcer_set(struct announcer *announcer, struct tt_map *addresses)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    while (announcer->addresses != NULL && tt_map_next(addresses, &cursor, &key, &value)) {
        const struct announcement *known = tt_map_get(announcer->addresses, key);
        if (known != NULL) {
            *(struct announcement *)value = *known;
        }
    }
    tt_map_free(announcer->addresses);
    announcer->addresses = addresses;
    if (!announcer->is_open && tt_map_count(addresses) > 0) {
        open_socket(announcer);
    }
    broadcast(announcer, BROADCASTS);
}

void announcer_tick(struct announcer *announcer)
{
    if (announcer->is_open) {
        read_subnets(announcer);
    }
    broadcast(announcer, 1);
}

void announcer_close(struct announcer *announcer)
{
    if (announcer->is_open) {
        uv_close((uv_handle_t *)&announcer->poll, NULL);
        (void)close(announcer->fd); /* no longer polled */
        announcer->is_open = false;
        tt_free(TT_TAKE(announcer->subnets));
    }
    tt_map_free(TT_TAKE(announcer->addresses));
}
