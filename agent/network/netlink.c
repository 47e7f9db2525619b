/* Every request sets NLM_F_ACK, so by the time netlink_send returns the kernel has either completed
 * the operation or reported an error. */
#include "agent/network/netlink.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

enum { DATAGRAM_SIZE_MAX = 8 << 10 }; /* NLMSG_GOODSIZE; larger only if a reader offers more */
enum { NOTIFICATIONS_MAX = 1024 };

int netlink_open(struct netlink *netlink, struct tt_err *err)
{
    *netlink = (struct netlink){.fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE)};
    return netlink->fd >= 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "open a netlink socket");
}

int netlink_open_netfilter(struct netlink *netlink, struct tt_err *err)
{
    *netlink =
        (struct netlink){.fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER)};
    return netlink->fd >= 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "open a netfilter socket");
}

int netlink_open_in(struct netlink *netlink, int namespace_fd, struct tt_err *err)
{
    int own = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    if (own < 0) {
        return TT_FAIL_ERRNO(err, errno, "open the agent's network namespace");
    }
    /* The first call verifies that the thread has permission to return. */
    if (setns(own, CLONE_NEWNET) != 0 || setns(namespace_fd, CLONE_NEWNET) != 0) {
        int cause = errno;
        (void)close(own); /* read-only */
        return TT_FAIL_ERRNO(err, cause, "enter the pod's network namespace");
    }
    int r = netlink_open(netlink, err);
    int back = setns(own, CLONE_NEWNET);
    TT_ASSERT(back == 0); /* must not stay in the pod's namespace */
    (void)close(own);     /* read-only */
    return r;
}

void netlink_close(struct netlink *netlink)
{
    (void)close(netlink->fd); /* no data can be lost */
    netlink->fd = -1;
}

void netlink_begin(struct netlink *netlink, uint16_t type, uint16_t flags, const void *body,
                   size_t size)
{
    TT_ASSERT(NLMSG_SPACE(size) <= sizeof netlink->out);
    memset(&netlink->out, 0, sizeof netlink->out);
    netlink->is_full = false;
    netlink->out.header.nlmsg_type = type;
    netlink->out.header.nlmsg_flags = (uint16_t)(flags | NLM_F_REQUEST | NLM_F_ACK);
    netlink->out.header.nlmsg_len = (uint32_t)NLMSG_SPACE(size);
    memcpy(netlink->out.bytes + NLMSG_HDRLEN, body, size);
}

size_t netlink_nest(struct netlink *netlink, uint16_t type, const void *value, size_t size)
{
    size_t at = netlink->out.header.nlmsg_len;
    struct rtattr attr = {.rta_len = (uint16_t)RTA_LENGTH(size), .rta_type = type};
    if (size > NETLINK_MESSAGE_MAX || at + RTA_SPACE(size) > sizeof netlink->out) {
        netlink->is_full = true;
        return at;
    }
    memcpy(netlink->out.bytes + at, &attr, sizeof attr);
    if (size > 0) {
        memcpy(netlink->out.bytes + at + RTA_LENGTH(0), value, size);
    }
    netlink->out.header.nlmsg_len += (uint32_t)RTA_SPACE(size);
    return at;
}

void netlink_nest_end(struct netlink *netlink, size_t nest)
{
    uint16_t size = (uint16_t)(netlink->out.header.nlmsg_len - nest);
    if (!netlink->is_full) {
        memcpy(netlink->out.bytes + nest + offsetof(struct rtattr, rta_len), &size, sizeof size);
    }
}

void netlink_attr(struct netlink *netlink, uint16_t type, const void *value, size_t size)
{
    (void)netlink_nest(netlink, type, value, size); /* no nested attributes */
}

void netlink_text(struct netlink *netlink, uint16_t type, const char *text)
{
    netlink_attr(netlink, type, text, strlen(text) + 1);
}

void netlink_u32(struct netlink *netlink, uint16_t type, uint32_t value)
{
    netlink_attr(netlink, type, &value, sizeof value);
}

int netlink_send(struct netlink *netlink, const char *what, struct tt_err *err)
{
    union netlink_message in; /* an ack echoes at most the request */
    struct nlmsgerr ack;
    if (netlink->is_full) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s: the message is too long", what);
    }
    if (send(netlink->fd, netlink->out.bytes, netlink->out.header.nlmsg_len, 0) < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", what);
    }
    ssize_t size = recv(netlink->fd, in.bytes, sizeof in.bytes, 0);
    if (size < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", what);
    }
    if ((size_t)size < NLMSG_LENGTH(sizeof ack) || in.header.nlmsg_type != NLMSG_ERROR) {
        return TT_FAIL(err, TT_EPROTO, "%s: invalid netlink response", what);
    }
    memcpy(&ack, in.bytes + NLMSG_HDRLEN, sizeof ack);
    return ack.error == 0 ? TT_OK : TT_FAIL_ERRNO(err, -ack.error, "%s", what);
}

/* Visits the messages of a datagram. Sets *ret_is_done at the message that ends a response. */
static int visit_all(struct tt_str rest, netlink_visit *visit, void *ctx, bool *ret_is_done,
                     struct tt_err *err)
{
    struct nlmsghdr header;
    while (rest.len >= sizeof header) {
        memcpy(&header, rest.ptr, sizeof header);
        if (header.nlmsg_len < sizeof header + sizeof(int) || header.nlmsg_len > rest.len) {
            return TT_FAIL(err, TT_EPROTO, "invalid netlink response");
        }
        if (header.nlmsg_type == NLMSG_DONE || header.nlmsg_type == NLMSG_ERROR) {
            int error;
            memcpy(&error, rest.ptr + sizeof header, sizeof error);
            *ret_is_done = true;
            return error == 0 ? TT_OK : TT_FAIL_ERRNO(err, -error, "netlink request");
        }
        int r = visit(ctx, tt_str_skip(tt_str_head(rest, header.nlmsg_len), sizeof header));
        if (r != TT_OK) {
            return TT_FAIL(err, r, "handle a netlink message");
        }
        rest = tt_str_skip(rest, NLMSG_ALIGN(header.nlmsg_len));
    }
    return TT_OK;
}

uint16_t netlink_type(struct tt_str body)
{
    struct nlmsghdr header;
    memcpy(&header, body.ptr - sizeof header, sizeof header);
    return header.nlmsg_type;
}

int netlink_dump(struct netlink *netlink, netlink_visit *visit, void *ctx, struct tt_err *err)
{
    char in[DATAGRAM_SIZE_MAX];
    if (send(netlink->fd, netlink->out.bytes, netlink->out.header.nlmsg_len, 0) < 0) {
        return TT_FAIL_ERRNO(err, errno, "send a netlink request");
    }
    int r = TT_OK;
    for (bool is_done = false; r == TT_OK && !is_done;) {
        ssize_t size = recv(netlink->fd, in, sizeof in, 0);
        r = size >= 0 ? visit_all(tt_str(in, (size_t)size), visit, ctx, &is_done, err)
                      : TT_FAIL_ERRNO(err, errno, "receive a netlink response");
    }
    return r;
}

bool netlink_receive(struct netlink *netlink, netlink_visit *visit, void *ctx)
{
    char in[DATAGRAM_SIZE_MAX];
    bool is_done;
    ssize_t size = recv(netlink->fd, in, sizeof in, MSG_DONTWAIT);
    if (size > 0) {
        TT_IGNORE(visit_all(tt_str(in, (size_t)size), visit, ctx, &is_done, NULL)); /* no request */
    }
    return size > 0;
}

struct tt_str netlink_find(struct tt_str attributes, uint16_t type)
{
    struct rtattr attr;
    while (attributes.len >= sizeof attr) {
        memcpy(&attr, attributes.ptr, sizeof attr);
        if (attr.rta_len < sizeof attr || attr.rta_len > attributes.len) {
            break;
        }
        if ((attr.rta_type & NLA_TYPE_MASK) == type) {
            return tt_str_skip(tt_str_head(attributes, attr.rta_len), sizeof attr);
        }
        attributes = tt_str_skip(attributes, RTA_ALIGN(attr.rta_len));
    }
    return TT_STR("");
}

int netlink_create(struct netlink *netlink, const char *what, struct tt_err *err)
{
    if (netlink->keeps_existing) {
        netlink->out.header.nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL;
    }
    int r = netlink_send(netlink, what, err);
    netlink->changes += r == TT_OK;
    if (r != TT_EEXISTS || !netlink->keeps_existing) {
        return r;
    }
    if (err != NULL) {
        tt_err_init(err);
    }
    return TT_OK;
}

int netlink_ensure_up(struct netlink *netlink, const char *name, int *ret_index, struct tt_err *err)
{
    struct ifreq index = {.ifr_ifindex = 0};
    (void)snprintf(index.ifr_name, sizeof index.ifr_name, "%s", name);
    struct ifreq flags = index;
    *ret_index = 0;
    if (ioctl(netlink->fd, SIOCGIFINDEX, &index) != 0 ||
        ioctl(netlink->fd, SIOCGIFFLAGS, &flags) != 0) {
        return errno == ENODEV ? TT_OK : TT_FAIL_ERRNO(err, errno, "find the interface %s", name);
    }
    *ret_index = index.ifr_ifindex;
    if ((flags.ifr_flags & IFF_UP) != 0) {
        return TT_OK;
    }
    const struct ifinfomsg up = {
        .ifi_index = *ret_index, .ifi_flags = IFF_UP, .ifi_change = IFF_UP};
    netlink_begin(netlink, RTM_NEWLINK, 0, &up, sizeof up);
    int r = netlink_send(netlink, "bring up an interface", err);
    netlink->changes += r == TT_OK;
    return r;
}

static int read_neighbour(void *ctx, struct tt_str body)
{
    if (body.len >= sizeof(struct ndmsg)) {
        memcpy(ctx, body.ptr, sizeof(struct ndmsg));
    }
    return TT_OK;
}

bool netlink_lacks_neighbour(struct netlink *netlink, int index, uint32_t address)
{
    struct ndmsg entry = {.ndm_family = AF_INET, .ndm_ifindex = index};
    netlink_begin(netlink, RTM_GETNEIGH, 0, &entry, sizeof entry);
    netlink_u32(netlink, NDA_DST, htonl(address));
    int r = netlink_dump(netlink, read_neighbour, &entry, NULL);
    return r == TT_ENOTFOUND || (r == TT_OK && entry.ndm_state != NUD_PERMANENT);
}

bool netlink_subscribe(struct netlink *netlink, uint32_t groups)
{
    struct sockaddr_nl address = {.nl_family = AF_NETLINK};
    socklen_t size = sizeof address;
    (void)getsockname(netlink->fd, (struct sockaddr *)&address, &size); /* bind fails too */
    address.nl_groups = groups;
    return bind(netlink->fd, (struct sockaddr *)&address, sizeof address) == 0;
}

bool netlink_drain(struct netlink *netlink, netlink_visit *visit, void *ctx)
{
    size_t count = 0;
    while (count < NOTIFICATIONS_MAX &&
           (netlink_receive(netlink, visit, ctx) || errno == ENOBUFS)) {
        count++;
    }
    return count > 0;
}
