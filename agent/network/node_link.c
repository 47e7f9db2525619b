/* Nothing is reverted when the agent exits, because its pods keep running. */
#include "agent/network/node_link.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "agent/network/netlink.h"
#include "base/file.h"
#include "base/intmath.h"

enum { LOOPBACK_INDEX = 1, HOST_PREFIX_LEN = 32, VXLAN_OVERHEAD = 50, MTU_DEFAULT = 1500 };
enum { NEIGHBOURS_SPARE = 768, NEIGHBOURS_MAX = 1 << 18, SYSCTL_SIZE_MAX = 64 };
/* With the limits in throttle.c, one namespace can fill about a third of this memory. */
enum { REASSEMBLY_SIZE_MIN = 64 << 20, REASSEMBLY_S_MAX = 3 };

int node_link_set_sysctl(const char *path, char digit, unsigned *changes, struct tt_err *err)
{
    char current = 0;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r = TT_OK;
    if (pread(fd, &current, 1, 0) != 1 || current != digit) {
        r = write(fd, &digit, 1) == 1 ? TT_OK : TT_FAIL_ERRNO(err, errno, "write %s", path);
        *changes += r == TT_OK;
    }
    (void)close(fd); /* the write has taken effect */
    return r;
}

static int change_address(struct netlink *netlink, uint32_t address, bool is_new,
                          struct tt_err *err)
{
    const struct ifaddrmsg message = {.ifa_family = AF_INET,
                                      .ifa_prefixlen = HOST_PREFIX_LEN,
                                      .ifa_scope = RT_SCOPE_UNIVERSE,
                                      .ifa_index = LOOPBACK_INDEX};
    netlink_begin(netlink, is_new ? RTM_NEWADDR : RTM_DELADDR,
                  is_new ? NLM_F_CREATE | NLM_F_REPLACE : 0, &message, sizeof message);
    netlink_u32(netlink, IFA_LOCAL, htonl(address));
    netlink_u32(netlink, IFA_ADDRESS, htonl(address));
    return is_new ? netlink_create(netlink, "add an address to the loopback interface", err)
                  : netlink_send(netlink, "remove an address from the loopback interface", err);
}

int node_link_add_address(uint32_t address, struct tt_err *err)
{
    struct netlink netlink;
    int r = netlink_open(&netlink, err);
    if (r == TT_OK) {
        r = change_address(&netlink, address, true, err);
        netlink_close(&netlink);
    }
    return r;
}

void node_link_remove_address(uint32_t address)
{
    struct netlink netlink;
    if (netlink_open(&netlink, NULL) == TT_OK) {
        TT_IGNORE(change_address(&netlink, address, false, NULL));
        netlink_close(&netlink);
    }
}

/* Changes a sysctl to the nearest value from `min` to `max`, if it exists and is writable. */
static void clamp_sysctl(const char *path, uint64_t min, uint64_t max)
{
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    uint64_t current = 0;
    bool is_outside = tt_file_read(path, SYSCTL_SIZE_MAX, &text, NULL) == TT_OK &&
                      tt_str_to_u64(tt_str_trim(tt_buf_view(&text)), &current) &&
                      (current < min || current > max);
    int fd = is_outside ? open(path, O_WRONLY | O_TRUNC | O_CLOEXEC) : -1;
    if (fd >= 0) {
        (void)dprintf(fd, "%u", (unsigned)(current < min ? min : max));
        (void)close(fd); /* the write has taken effect */
    }
}

void node_link_size_neighbours(const struct ifaddrs *interfaces, const char *path)
{
    uint64_t needed = NEIGHBOURS_SPARE;
    for (const struct ifaddrs *one = interfaces; one != NULL; one = one->ifa_next) {
        struct sockaddr_in mask;
        if (one->ifa_netmask != NULL && one->ifa_netmask->sa_family == AF_INET &&
            (one->ifa_flags & (IFF_LOOPBACK | IFF_NOARP)) == 0) {
            memcpy(&mask, one->ifa_netmask, sizeof mask);
            needed += (uint64_t)~ntohl(mask.sin_addr.s_addr) + 1;
        }
    }
    clamp_sysctl(path, tt_u64_min(needed, NEIGHBOURS_MAX), UINT64_MAX);
}

int node_link_set_up(struct netlink *netlink, uint32_t gateway, uint32_t dns_address,
                     struct tt_err *err)
{
    struct ifaddrs *all = NULL;
    if (getifaddrs(&all) == 0) {
        node_link_size_neighbours(all, "/proc/sys/net/ipv4/neigh/default/gc_thresh3");
        freeifaddrs(all);
    }
    clamp_sysctl("/proc/sys/net/ipv4/ipfrag_high_thresh", REASSEMBLY_SIZE_MIN, UINT64_MAX);
    clamp_sysctl("/proc/sys/net/ipv4/ipfrag_time", 0, REASSEMBLY_S_MAX);
    int r = node_link_set_sysctl("/proc/sys/net/ipv4/ip_forward", '1', &netlink->changes, err);
    if (r == TT_OK) {
        r = change_address(netlink, gateway, true, err);
    }
    return r != TT_OK ? r : change_address(netlink, dns_address, true, err);
}

static uint32_t mtu_of(const char *name)
{
    struct ifreq request = {.ifr_mtu = 0};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    (void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    int r = fd >= 0 ? ioctl(fd, SIOCGIFMTU, &request) : -1;
    if (fd >= 0) {
        (void)close(fd); /* only used for the ioctl */
    }
    return r == 0 && request.ifr_mtu > 0 ? (uint32_t)request.ifr_mtu : MTU_DEFAULT;
}

uint32_t node_link_mtu(uint32_t node_address)
{
    struct ifaddrs *all = NULL;
    uint32_t mtu = MTU_DEFAULT;
    if (getifaddrs(&all) != 0) {
        return MTU_DEFAULT - VXLAN_OVERHEAD;
    }
    for (const struct ifaddrs *one = all; one != NULL; one = one->ifa_next) {
        struct sockaddr_in address;
        if (one->ifa_addr == NULL || one->ifa_addr->sa_family != AF_INET ||
            (one->ifa_flags & IFF_LOOPBACK) != 0) {
            continue;
        }
        memcpy(&address, one->ifa_addr, sizeof address);
        if (ntohl(address.sin_addr.s_addr) == node_address) {
            mtu = mtu_of(one->ifa_name);
        }
    }
    freeifaddrs(all);
    return mtu > NODE_LINK_MTU_MIN + VXLAN_OVERHEAD ? mtu - VXLAN_OVERHEAD : NODE_LINK_MTU_MIN;
}
