/* Packets arrive on an nflog socket. Those of the node's own processes are replayed through a raw
 * socket, which leads to the output hook, and all others through a TUN device, which leads to the
 * prerouting and forward hooks. The device disappears when the agent exits. */
#include "agent/network/packets.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <linux/if_tun.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_log.h>

#include "agent/network/netlink.h"
#include "agent/network/node_link.h"
#include "base/mem.h"

#define DEVICE "wake-tutti"

enum { DEVICE_ADDRESS = 0x7f007475 }; /* a loopback address, which no other host can see */
enum { COPY_SIZE = 128, READS_MAX = 256, SOCKET_BUFFER_SIZE = 4 << 20, HOPS = 64 };

struct packets {
    uv_poll_t poll;
    struct netlink log;
    int device_fd, raw_fd;
    packets_callback *received;
    void *ctx;
};

bool syn_parse(struct tt_str packet, struct syn *ret_syn)
{
    struct iphdr ip;
    struct tcphdr tcp;
    if (packet.len < sizeof ip) {
        return false;
    }
    memcpy(&ip, packet.ptr, sizeof ip);
    size_t at = (size_t)ip.ihl * 4;
    if (ip.protocol != IPPROTO_TCP || at < sizeof ip || packet.len < at + sizeof tcp) {
        return false;
    }
    memcpy(&tcp, packet.ptr + at, sizeof tcp);
    size_t size = (size_t)tcp.doff * 4;
    if (!tcp.syn || tcp.ack || tcp.rst || size < sizeof tcp || packet.len < at + size) {
        return false;
    }
    *ret_syn =
        (struct syn){.flow = {ntohl(ip.saddr), ntohl(ip.daddr), ntohs(tcp.source), ntohs(tcp.dest)},
                     .tcp_size = (uint8_t)size};
    memcpy(ret_syn->tcp, packet.ptr + at, size);
    return true;
}

/* ---- sending ---- */

/* Returns the Internet checksum (RFC 1071) of an even number of bytes, starting from `sum`. */
static uint16_t checksum(const void *data, size_t size, uint32_t sum)
{
    const uint8_t *bytes = data;
    for (size_t i = 0; i < size; i += 2) {
        sum += (uint32_t)bytes[i] << 8 | bytes[i + 1];
    }
    sum = (sum & 0xffff) + (sum >> 16);
    return htons((uint16_t) ~(sum + (sum >> 16)));
}

/* Computes both checksums, because a logged packet may have left them to the hardware. */
static void send_segment(const struct packets *packets, const struct syn *segment)
{
    struct {
        struct iphdr ip;
        uint8_t tcp[SYN_TCP_SIZE_MAX];
    } out;
    uint32_t from = segment->flow.source, to = segment->flow.destination;
    size_t size = sizeof out.ip + segment->tcp_size;
    out.ip = (struct iphdr){.version = 4,
                            .ihl = sizeof out.ip / 4,
                            .tot_len = htons((uint16_t)size),
                            .frag_off = htons(IP_DF),
                            .ttl = HOPS,
                            .protocol = IPPROTO_TCP,
                            .saddr = htonl(from),
                            .daddr = htonl(to)};
    out.ip.check = checksum(&out.ip, sizeof out.ip, 0);
    memcpy(out.tcp, segment->tcp, segment->tcp_size);
    memset(out.tcp + offsetof(struct tcphdr, check), 0, sizeof(uint16_t));
    uint16_t sum = checksum(out.tcp, segment->tcp_size,
                            (from >> 16) + (from & 0xffff) + (to >> 16) + (to & 0xffff) +
                                IPPROTO_TCP + segment->tcp_size);
    memcpy(out.tcp + offsetof(struct tcphdr, check), &sum, sizeof sum);
    const struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(to)};
    ssize_t sent = segment->is_local ? sendto(packets->raw_fd, &out, size, 0,
                                              (const struct sockaddr *)&address, sizeof address)
                                     : write(packets->device_fd, &out, size);
    (void)sent; /* the client retransmits */
}

void packets_replay(struct packets *packets, const struct syn *syn)
{
    send_segment(packets, syn);
}

void packets_refuse(struct packets *packets, const struct syn *syn)
{
    struct tcphdr tcp;
    memcpy(&tcp, syn->tcp, sizeof tcp);
    const struct tcphdr header = {.source = tcp.dest,
                                  .dest = tcp.source,
                                  .ack_seq = htonl(ntohl(tcp.seq) + 1),
                                  .doff = sizeof header / 4,
                                  .rst = 1,
                                  .ack = 1};
    struct syn reset = {.flow = {.source = syn->flow.destination, .destination = syn->flow.source},
                        .tcp_size = sizeof header,
                        .is_local = true};
    memcpy(reset.tcp, &header, sizeof header);
    send_segment(packets, &reset);
}

/* ---- receiving ---- */

static int handle_message(void *ctx, struct tt_str body)
{
    struct packets *packets = ctx;
    struct syn syn;
    struct tt_str attributes = tt_str_skip(body, sizeof(struct nfgenmsg));
    struct tt_str header = netlink_find(attributes, NFULA_PACKET_HDR);
    struct tt_str key = netlink_find(attributes, NFULA_PREFIX); /* ends with a NUL */
    if (key.len > 1 && header.len >= sizeof(struct nfulnl_msg_packet_hdr) &&
        syn_parse(netlink_find(attributes, NFULA_PAYLOAD), &syn)) {
        syn.is_local =
            header.ptr[offsetof(struct nfulnl_msg_packet_hdr, hook)] == NF_INET_LOCAL_OUT;
        packets->received(packets->ctx, tt_str_head(key, key.len - 1), &syn);
    }
    return 0;
}

static void readable(uv_poll_t *poll, int status, int events)
{
    struct packets *packets = poll->data;
    (void)status, (void)events; /* NETLINK_NO_ENOBUFS suppresses the only error */
    for (size_t i = 0; i < READS_MAX; i++) {
        if (!netlink_receive(&packets->log, handle_message, packets)) {
            return;
        }
    }
}

/* ---- lifecycle ---- */

#define RP_FILTER "/proc/sys/net/ipv4/conf/" DEVICE "/rp_filter"

static int open_log(struct packets *packets, struct tt_err *err)
{
    const int size = SOCKET_BUFFER_SIZE, on = 1;
    const struct nfgenmsg header = {.res_id = htons(PACKETS_LOG_GROUP)};
    const struct nfulnl_msg_config_cmd command = {NFULNL_CFG_CMD_BIND};
    const struct nfulnl_msg_config_mode mode = {.copy_range = htonl(COPY_SIZE),
                                                .copy_mode = NFULNL_COPY_PACKET};
    struct netlink *log = &packets->log;
    int r = netlink_open_netfilter(log, err);
    if (r != TT_OK) {
        return r;
    }
    (void)setsockopt(log->fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof size); /* optional */
    (void)setsockopt(log->fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, &on, sizeof on);
    netlink_begin(log, NFNL_SUBSYS_ULOG << 8 | NFULNL_MSG_CONFIG, 0, &header, sizeof header);
    netlink_attr(log, NFULA_CFG_CMD, &command, sizeof command);
    netlink_attr(log, NFULA_CFG_MODE, &mode, sizeof mode);
    netlink_u32(log, NFULA_CFG_QTHRESH, htonl(1));
    return netlink_send(log, "subscribe to the nftables log", err);
}

static int open_device(struct packets *packets, struct tt_err *err)
{
    struct ifreq request = {.ifr_name = DEVICE, .ifr_flags = IFF_TUN | IFF_NO_PI};
    packets->device_fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);
    if (packets->device_fd < 0 || ioctl(packets->device_fd, TUNSETIFF, &request) != 0) {
        return TT_FAIL_ERRNO(err, errno, "create the TUN device " DEVICE);
    }
    /* Replies leave through another interface, so only loose reverse path filtering passes the
     * packets, and only on an interface with an address. */
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_addr.s_addr = htonl(DEVICE_ADDRESS)};
    memcpy(&request.ifr_addr, &address, sizeof address);
    unsigned changes = 0;
    bool ok = node_link_set_sysctl(RP_FILTER, '2', &changes, NULL) == TT_OK;
    ok = ok && ioctl(packets->raw_fd, SIOCSIFADDR, &request) == 0;
    request.ifr_flags = IFF_UP;
    return ok && ioctl(packets->raw_fd, SIOCSIFFLAGS, &request) == 0
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "configure the TUN device " DEVICE);
}

int packets_repair(struct packets *packets, unsigned *changes, struct tt_err *err)
{
    struct ifreq request = {.ifr_name = DEVICE};
    if (ioctl(packets->raw_fd, SIOCGIFADDR, &request) == 0 &&
        ioctl(packets->raw_fd, SIOCGIFFLAGS, &request) == 0 && (request.ifr_flags & IFF_UP) != 0) {
        return node_link_set_sysctl(RP_FILTER, '2', changes, err);
    }
    (void)close(packets->device_fd); /* deletes the device */
    int r = open_device(packets, err);
    *changes += r == TT_OK;
    return r;
}

static void packets_free(struct packets *packets)
{
    netlink_close(&packets->log);
    (void)close(packets->device_fd); /* either may be -1 */
    (void)close(packets->raw_fd);
    tt_free(packets);
}

static int open_all(struct packets *packets, struct tt_loop *loop, struct tt_err *err)
{
    packets->raw_fd = socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_RAW);
    if (packets->raw_fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open a raw socket");
    }
    int r = open_device(packets, err);
    if (r != TT_OK) {
        return r;
    }
    r = open_log(packets, err);
    if (r != TT_OK) {
        return r;
    }
    r = uv_poll_init(tt_loop_uv(loop), &packets->poll, packets->log.fd);
    return r == 0 ? TT_OK : TT_FAIL_UV(err, r, "watch the nftables log");
}

int packets_new(struct tt_loop *loop, packets_callback *received, void *ctx,
                struct packets **ret_packets, struct tt_err *err)
{
    struct packets *packets = TT_NEW(struct packets);
    *packets = (struct packets){.log.fd = -1, .device_fd = -1, .received = received, .ctx = ctx};
    int r = open_all(packets, loop, err);
    if (r != TT_OK) {
        packets_free(packets);
        return r;
    }
    packets->poll.data = packets;
    (void)uv_poll_start(&packets->poll, UV_READABLE, readable); /* the descriptor is new */
    *ret_packets = packets;
    return TT_OK;
}

static void poll_closed(uv_handle_t *handle)
{
    packets_free(handle->data);
}

void packets_close(struct packets *packets)
{
    if (packets != NULL) {
        uv_close((uv_handle_t *)&packets->poll, poll_closed);
    }
}
