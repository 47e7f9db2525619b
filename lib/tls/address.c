#include "lib/tls/address.h"

#include <arpa/inet.h>
#include <endian.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/err.h"

/* Both address families store the port at the same offset. */
enum { PORT_AT = offsetof(struct sockaddr_in, sin_port) };
_Static_assert((size_t)PORT_AT == offsetof(struct sockaddr_in6, sin6_port),
               "the port must have the same offset in both families");

bool tt_address_parse(const char *numeric_host, uint16_t port, struct sockaddr_storage *ret)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    memset(ret, 0, sizeof *ret);
    if (inet_pton(AF_INET, numeric_host, &v4.sin_addr) == 1) {
        memcpy(ret, &v4, sizeof v4);
        return true;
    }
    if (inet_pton(AF_INET6, numeric_host, &v6.sin6_addr) == 1) {
        memcpy(ret, &v6, sizeof v6);
        return true;
    }
    return false;
}

socklen_t tt_address_size(const struct sockaddr_storage *address)
{
    return address->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                          : sizeof(struct sockaddr_in);
}

void tt_address_set_port(struct sockaddr_storage *address, uint16_t port)
{
    in_port_t net = htons(port);
    memcpy((char *)address + PORT_AT, &net, sizeof net);
}

uint16_t tt_address_port(const struct sockaddr_storage *address)
{
    in_port_t net;
    memcpy(&net, (const char *)address + PORT_AT, sizeof net);
    return ntohs(net);
}

void tt_address_format(const struct sockaddr_storage *address, char out[TT_REMOTE_SIZE])
{
    char host[INET6_ADDRSTRLEN] = "?";
    bool v6 = address->ss_family == AF_INET6;
    size_t at =
        v6 ? offsetof(struct sockaddr_in6, sin6_addr) : offsetof(struct sockaddr_in, sin_addr);
    if (inet_ntop(address->ss_family, (const char *)address + at, host, sizeof host) == NULL) {
        host[0] = '?';
        host[1] = '\0';
    }
    int size = snprintf(out, TT_REMOTE_SIZE, v6 ? "[%s]:%u" : "%s:%u", host,
                        (unsigned)tt_address_port(address));
    TT_ASSERT(size > 0 && size < TT_REMOTE_SIZE);
}

uint64_t tt_remote_network(const char *remote)
{
    enum { V4_TAG = 32 }; /* no /64 in use has only this bit set */
    char host[TT_REMOTE_SIZE];
    struct sockaddr_storage address;
    const char *port = strrchr(remote, ':');
    bool v6 = remote[0] == '[';
    size_t size = port ? (size_t)(port - remote) : 0;
    if (size < 3 || size >= sizeof host) {
        return 0;
    }
    size -= v6 ? 2 : 0;
    memcpy(host, remote + (v6 ? 1 : 0), size);
    host[size] = '\0';
    if (!tt_address_parse(host, 0, &address)) {
        return 0;
    }
    struct in6_addr six = ((const struct sockaddr_in6 *)&address)->sin6_addr;
    struct in_addr four = ((const struct sockaddr_in *)&address)->sin_addr;
    uint64_t network;
    if (v6 && !IN6_IS_ADDR_V4MAPPED(&six)) {
        memcpy(&network, &six, sizeof network);
        return be64toh(network);
    }
    if (v6) {
        memcpy(&four, (const char *)&six + sizeof six - sizeof four, sizeof four);
    }
    return (UINT64_C(1) << V4_TAG) | ntohl(four.s_addr);
}

static bool is_metadata_v4(uint32_t address)
{
    return address >> 16 == 0xa9fe || /* 169.254.0.0/16 */
           address == 0x646464c8 ||   /* Alibaba Cloud */
           address == 0xa83f8110;     /* Azure's wire server */
}

bool tt_address_is_metadata(const struct sockaddr *address)
{
    /* IPv6 prefixes that embed IPv4 (mapped, and NAT64 from RFC 6052), then the IPv6 metadata
     * addresses. */
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    static const uint8_t translated[12] = {0x00, 0x64, 0xff, 0x9b};
    static const uint8_t amazon[16] = {0xfd, 0x00, 0x0e, 0xc2, [14] = 0x02, [15] = 0x54};
    static const uint8_t google[16] = {0xfd, 0x20, 0x00, 0xce, [14] = 0x02, [15] = 0x54};
    uint32_t last;
    if (address->sa_family == AF_INET) {
        const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)address;
        return is_metadata_v4(ntohl(v4->sin_addr.s_addr));
    }
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)(const void *)address;
    const uint8_t *bytes = v6->sin6_addr.s6_addr;
    memcpy(&last, bytes + sizeof mapped, sizeof last);
    return IN6_IS_ADDR_LINKLOCAL(&v6->sin6_addr) || memcmp(bytes, amazon, sizeof amazon) == 0 ||
           memcmp(bytes, google, sizeof google) == 0 ||
           ((memcmp(bytes, mapped, sizeof mapped) == 0 ||
             memcmp(bytes, translated, sizeof translated) == 0) &&
            is_metadata_v4(ntohl(last)));
}

static void option_set(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof value); /* best effort, see the header */
}

void tt_socket_tune(int fd, uint32_t user_timeout_ms)
{
    enum { IDLE_S = 30, INTERVAL_S = 10, PROBE_COUNT = 3 };
    int flags = fcntl(fd, F_GETFL);
    TT_ASSERT(flags >= 0 && fcntl(fd, F_SETFL, flags | O_NONBLOCK) == 0);
    option_set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    option_set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    option_set(fd, IPPROTO_TCP, TCP_KEEPIDLE, IDLE_S);
    option_set(fd, IPPROTO_TCP, TCP_KEEPINTVL, INTERVAL_S);
    option_set(fd, IPPROTO_TCP, TCP_KEEPCNT, PROBE_COUNT);
    if (user_timeout_ms > 0) {
        option_set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, (int)user_timeout_ms);
    }
}

void tt_socket_limit_buffers(int fd, bool is_limited)
{
#ifdef SO_BUF_LOCK
    enum { BUFFER_SIZE = 64 << 10 }; /* the kernel doubles it (socket(7)) */
    const int no_locks = 0;
    if (setsockopt(fd, SOL_SOCKET, SO_BUF_LOCK, &no_locks, sizeof no_locks) == 0 && is_limited) {
        option_set(fd, SOL_SOCKET, SO_SNDBUF, BUFFER_SIZE);
        option_set(fd, SOL_SOCKET, SO_RCVBUF, BUFFER_SIZE);
    }
#else
    (void)fd, (void)is_limited;
#endif
}

void tt_socket_limit_relay(int fd)
{
    option_set(fd, SOL_SOCKET, SO_RCVBUF, 128 << 10);         /* the kernel doubles it */
    option_set(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, 64 << 10); /* a segment can exceed it */
}

void tt_socket_limit_segments(int fd)
{
    option_set(fd, IPPROTO_TCP, TCP_MAXSEG, 1460);
}

size_t tt_socket_unacknowledged(int fd)
{
    struct sockaddr_storage peer;
    socklen_t peer_size = sizeof peer;
    int size = 0;
    /* TIOCOUTQ (tcp(7)) still counts the bytes that a reset has discarded. */
    bool is_queued = ioctl(fd, TIOCOUTQ, &size) == 0 && size > 0 &&
                     getpeername(fd, (struct sockaddr *)&peer, &peer_size) == 0;
    return is_queued ? (size_t)size : 0;
}

void tt_socket_reset_on_close(int fd)
{
    const struct linger reset = {.l_onoff = 1, .l_linger = 0};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset); /* best effort */
}

void tt_socket_limit_orphan(int fd)
{
    if (tt_socket_unacknowledged(fd) > TT_SOCKET_ORPHANED_MAX) {
        tt_socket_reset_on_close(fd);
    }
}
