/* The agent leaves the network configured when it exits, so the supervisor removes it. The node's
 * address is added first and removed last: while it exists, the rest belongs to a development node
 * rather than to an installed agent. Removal ignores errors, because any part may be absent. */
#include "agent/dev/host_network.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <nftables/libnftables.h>
#include <stdio.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/dev/state.h"
#include "agent/network/node_link.h"
#include "agent/network/overlay.h"
#include "agent/network/pod_link.h"
#include "agent/network/pod_rules.h"
#include "base/file.h"
#include "model/kinds/core/service_range.h"

#define IP_FORWARD "/proc/sys/net/ipv4/ip_forward"

static uint32_t node_address(void)
{
    uint32_t address = 0;
    TT_IGNORE(tt_ipv4_parse(TT_STR(DEV_NODE_IP), &address)); /* a constant */
    return address;
}

/* Returns the IPv4 address of an entry in host byte order, or 0. */
static uint32_t address_of(const struct ifaddrs *entry)
{
    struct sockaddr_in address = {0};
    if (entry->ifa_addr != NULL && entry->ifa_addr->sa_family == AF_INET) {
        memcpy(&address, entry->ifa_addr, sizeof address);
    }
    return ntohl(address.sin_addr.s_addr);
}

static bool is_in_pod_cidr(uint32_t address)
{
    struct tt_cidr pods;
    return tt_cidr_parse(TT_STR(DEV_POD_CIDR), &pods) && tt_cidr_has(pods, address);
}

/* Runs an nft command, and reports whether its output contains `text`. */
static bool nft_prints(const char *command, const char *text)
{
    struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
    if (nft == NULL) {
        return false;
    }
    bool found = nft_ctx_buffer_error(nft) == 0 && nft_ctx_buffer_output(nft) == 0 &&
                 nft_run_cmd_from_buffer(nft, command) == 0 &&
                 strstr(nft_ctx_get_output_buffer(nft), text) != NULL;
    nft_ctx_free(nft);
    return found;
}

static void remove_all(void)
{
    struct ifaddrs *all = NULL;
    char table[POD_RULES_TABLE_SIZE];
    pod_rules_table(DEV_NAME, table);
    TT_AUTO_FREE char *command = tt_xasprintf("delete table ip %s", table);
    TT_IGNORE(getifaddrs(&all));
    for (const struct ifaddrs *one = all; one != NULL; one = one->ifa_next) {
        struct tt_str name = tt_str_c(one->ifa_name);
        uint32_t address = address_of(one);
        bool is_pod = name.len == IFNAMSIZ - 1 && tt_str_starts(name, TT_STR(POD_LINK_PREFIX));
        if (is_pod || tt_str_eq_c(name, OVERLAY_LINK)) {
            TT_IGNORE(pod_link_remove(one->ifa_name, NULL));
        } else if (address == TT_SERVICE_DNS || (is_in_pod_cidr(address) && address % 256 == 1)) {
            node_link_remove_address(address);
        }
    }
    freeifaddrs(all);
    (void)nft_prints(command, "");
    node_link_remove_address(node_address());
}

/* Fails if an interface shows that the pod network's addresses are in use. Sets *ret_is_stale if
 * they were left behind by a development node. */
static int check_interfaces(bool *ret_is_stale, struct tt_err *err)
{
    struct ifaddrs *all = NULL;
    const char *user = NULL;
    if (getifaddrs(&all) != 0) {
        return TT_FAIL_ERRNO(err, errno, "list the network interfaces");
    }
    for (const struct ifaddrs *one = all; one != NULL; one = one->ifa_next) {
        uint32_t address = address_of(one);
        *ret_is_stale |= address == node_address();
        if (address == TT_SERVICE_DNS || is_in_pod_cidr(address)) {
            user = one->ifa_name;
        }
    }
    int r = TT_OK;
    if (user != NULL && !*ret_is_stale) {
        r = TT_FAIL(err, TT_ECONFLICT,
                    "interface %s has an address in " DEV_POD_CIDR " or " TT_SERVICE_RANGE_TEXT
                    ", so this machine seems to be a node of another cluster",
                    user);
    }
    freeifaddrs(all);
    return r;
}

/* Fails if a DNS server, such as dnsmasq, listens on every address of the host. */
static int check_dns_port(struct tt_err *err)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(53), .sin_addr = {htonl(node_address())}};
    const int on = 1;
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    (void)setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof on); /* the address is added later */
    bool is_used =
        bind(fd, (const struct sockaddr *)&address, sizeof address) != 0 && errno == EADDRINUSE;
    (void)close(fd); /* carries no data */
    return is_used ? TT_FAIL(err, TT_ECONFLICT,
                             "cluster DNS needs port 53, on which another program listens for "
                             "all addresses; restrict that program to specific addresses")
                   : TT_OK;
}

static int claim(struct dev_network *network, struct tt_err *err)
{
    const struct sockaddr_un name = {.sun_family = AF_UNIX, .sun_path = "\0tutti-dev-node"};
    TT_AUTO_BUF struct tt_buf forwarding = {0};
    bool is_stale = false;
    if (bind(network->lock_fd, (const struct sockaddr *)&name, sizeof name) != 0) {
        return errno == EADDRINUSE ? TT_FAIL(err, TT_ECONFLICT,
                                             "another \"tuttid dev\" runs a node on this machine")
                                   : TT_FAIL_ERRNO(err, errno, "reserve the pod network");
    }
    int r = check_interfaces(&is_stale, err);
    if (r != TT_OK) {
        return r;
    }
    if (is_stale) {
        remove_all();
    }
    r = check_dns_port(err);
    if (r != TT_OK) {
        return r;
    }
    network->was_forwarding = tt_file_read(IP_FORWARD, 4096, &forwarding, NULL) != TT_OK ||
                              !tt_str_starts(tt_buf_view(&forwarding), TT_STR("0"));
    return node_link_add_address(node_address(), err);
}

int dev_network_claim(struct dev_network *network, struct tt_err *err)
{
    network->lock_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int r = claim(network, err);
    if (r != TT_OK) {
        (void)close(network->lock_fd); /* carries no data */
    }
    return r;
}

void dev_network_release(struct dev_network *network)
{
    int fd = network->was_forwarding ? -1 : open(IP_FORWARD, O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        TT_IGNORE(write(fd, "0", 1));
        (void)close(fd);
    }
    remove_all();
    (void)close(network->lock_fd);
}

bool dev_network_is_firewalled(void)
{
    static const char list[] = "list chain ip filter FORWARD";
    return nft_prints(list, "policy drop") && !nft_prints(list, POD_LINK_PREFIX);
}
