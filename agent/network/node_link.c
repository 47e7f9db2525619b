/* Nothing is reverted when the agent exits, because its pods keep running. */
#include "agent/network/node_link.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "agent/network/netlink.h"
#include "agent/network/pod_link.h"
#include "base/file.h"
#include "base/intmath.h"

enum { LOOPBACK_INDEX = 1, HOST_PREFIX_LEN = 32, VXLAN_OVERHEAD = 50, MTU_DEFAULT = 1500 };
enum { NEIGHBOURS_SPARE = 768, NEIGHBOURS_MAX = 1 << 18, SYSCTL_SIZE_MAX = 64 };

#define DISABLE_IPV6(link) "/proc/sys/net/ipv6/conf/" link "/disable_ipv6"
#define ARP_FILTER(link)   "/proc/sys/net/ipv4/conf/" link "/arp_filter"

static int enable_sysctl(const char *path, struct tt_err *err)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r = write(fd, "1", 1) == 1 ? TT_OK : TT_FAIL_ERRNO(err, errno, "write %s", path);
    (void)close(fd); /* the write has taken effect */
    return r;
}

int node_link_disable_ipv6(const char *name, struct tt_err *err)
{
    char path[sizeof DISABLE_IPV6("") + IFNAMSIZ];
    (void)snprintf(path, sizeof path, DISABLE_IPV6("%s"), name); /* always fits */
    return access(path, F_OK) != 0 ? TT_OK : enable_sysctl(path, err);
}

int node_link_filter_arp(const char *name, struct tt_err *err)
{
    char path[sizeof ARP_FILTER("") + IFNAMSIZ];
    (void)snprintf(path, sizeof path, ARP_FILTER("%s"), name); /* always fits */
    return enable_sysctl(path, err);
}

/* Enables the settings that match `pattern`, for the pods that are already attached. */
static void enable_sysctls(const char *pattern)
{
    glob_t found = {.gl_pathc = 0};
    (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* may find none */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        TT_IGNORE(enable_sysctl(found.gl_pathv[i], NULL)); /* the pod may have been removed */
    }
    globfree(&found);
}

static int change_address(uint32_t address, bool is_new, struct tt_err *err)
{
    struct netlink netlink;
    const struct ifaddrmsg message = {.ifa_family = AF_INET,
                                      .ifa_prefixlen = HOST_PREFIX_LEN,
                                      .ifa_scope = RT_SCOPE_UNIVERSE,
                                      .ifa_index = LOOPBACK_INDEX};
    int r = netlink_open(&netlink, err);
    if (r != TT_OK) {
        return r;
    }
    netlink_begin(&netlink, is_new ? RTM_NEWADDR : RTM_DELADDR,
                  is_new ? NLM_F_CREATE | NLM_F_REPLACE : 0, &message, sizeof message);
    netlink_u32(&netlink, IFA_LOCAL, htonl(address));
    netlink_u32(&netlink, IFA_ADDRESS, htonl(address));
    r = netlink_send(&netlink, "change the addresses of the loopback interface", err);
    netlink_close(&netlink);
    return r;
}

int node_link_add_address(uint32_t address, struct tt_err *err)
{
    return change_address(address, true, err);
}

void node_link_remove_address(uint32_t address)
{
    TT_IGNORE(change_address(address, false, NULL));
}

void node_link_size_neighbours(const struct ifaddrs *interfaces, const char *path)
{
    uint64_t needed = NEIGHBOURS_SPARE, current = 0;
    for (const struct ifaddrs *one = interfaces; one != NULL; one = one->ifa_next) {
        struct sockaddr_in mask;
        if (one->ifa_netmask != NULL && one->ifa_netmask->sa_family == AF_INET &&
            (one->ifa_flags & (IFF_LOOPBACK | IFF_NOARP)) == 0) {
            memcpy(&mask, one->ifa_netmask, sizeof mask);
            needed += (uint64_t)~ntohl(mask.sin_addr.s_addr) + 1;
        }
    }
    needed = tt_u64_min(needed, NEIGHBOURS_MAX);
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    bool is_low = tt_file_read(path, SYSCTL_SIZE_MAX, &text, NULL) == TT_OK &&
                  tt_str_to_u64(tt_str_trim(tt_buf_view(&text)), &current) && current < needed;
    int fd = is_low ? open(path, O_WRONLY | O_TRUNC | O_CLOEXEC) : -1;
    if (fd >= 0) {
        (void)dprintf(fd, "%u", (unsigned)needed);
        (void)close(fd); /* the write has taken effect */
    }
}

int node_link_set_up(uint32_t gateway, uint32_t dns_address, struct tt_err *err)
{
    struct ifaddrs *all = NULL;
    if (getifaddrs(&all) == 0) {
        node_link_size_neighbours(all, "/proc/sys/net/ipv4/neigh/default/gc_thresh3");
        freeifaddrs(all);
    }
    enable_sysctls(DISABLE_IPV6(POD_LINK_PREFIX "*"));
    enable_sysctls(ARP_FILTER(POD_LINK_PREFIX "*"));
    int r = enable_sysctl("/proc/sys/net/ipv4/ip_forward", err);
    if (r == TT_OK) {
        r = node_link_add_address(gateway, err);
    }
    return r != TT_OK ? r : node_link_add_address(dns_address, err);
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
