/* Sends netlink requests for links, addresses, routes, neighbours and netfilter, one at a time.
 *
 * Start a message with netlink_begin, add attributes with netlink_attr or netlink_nest and
 * netlink_nest_end, then call netlink_send.
 *
 * Ownership: the caller owns the struct; netlink_close releases the socket.
 * Thread: a single thread; calls may block on other link operations in the kernel.
 * Errors: the kernel's errno with the operation; an oversized message fails in netlink_send. */
#ifndef AGENT_NETWORK_NETLINK_H
#define AGENT_NETWORK_NETLINK_H

#include <linux/rtnetlink.h>

#include "base/str.h"

enum { NETLINK_MESSAGE_MAX = 2048 };

struct netlink {
    int fd; /* bound to the namespace it was opened in */
    union netlink_message {
        struct nlmsghdr header;
        char bytes[NETLINK_MESSAGE_MAX];
    } out;               /* message under construction */
    bool is_full;        /* an attribute did not fit */
    bool keeps_existing; /* see netlink_create */
    unsigned changes;    /* number of objects created or corrected */
};
int netlink_open(struct netlink *netlink, struct tt_err *err) TT_MUST_USE;
int netlink_open_netfilter(struct netlink *netlink, struct tt_err *err) TT_MUST_USE;
/* Opens the socket in the network namespace `namespace_fd`. The calling thread returns to its own
 * namespace afterwards. */
int netlink_open_in(struct netlink *netlink, int namespace_fd, struct tt_err *err) TT_MUST_USE;
void netlink_close(struct netlink *netlink);

/* Starts a new request, discarding the previous one. `flags` are NLM_F_* flags, to which
 * NLM_F_REQUEST and NLM_F_ACK are added; `body` is the fixed header of this message type. */
void netlink_begin(struct netlink *netlink, uint16_t type, uint16_t flags, const void *body,
                   size_t size);
void netlink_attr(struct netlink *netlink, uint16_t type, const void *value, size_t size);
/* Appends a string attribute, including its NUL, to the netlink message under construction. */
void netlink_text(struct netlink *netlink, uint16_t type, const char *text);
void netlink_u32(struct netlink *netlink, uint16_t type, uint32_t value);
/* Starts a nested attribute with `size` bytes of its own payload. Returns the offset to pass to
 * netlink_nest_end. */
size_t netlink_nest(struct netlink *netlink, uint16_t type, const void *value, size_t size);
void netlink_nest_end(struct netlink *netlink, size_t nest);
/* Sends the message under construction and blocks until the kernel acknowledges or rejects it.
 * Returns TT_ETOOLARGE if an attribute did not fit. `what` names the operation in errors. */
int netlink_send(struct netlink *netlink, const char *what, struct tt_err *err) TT_MUST_USE;

/* Handles the body of a received message. A result other than TT_OK ends a dump. */
typedef int netlink_visit(void *ctx, struct tt_str body);
/* Returns the type of the message whose `body` was passed to a netlink_visit function. */
uint16_t netlink_type(struct tt_str body);
/* Sends the dump request under construction and calls `visit` for each message of the response.
 * Stops at the first failure of `visit` and returns it, which can leave messages unread. */
int netlink_dump(struct netlink *netlink, netlink_visit *visit, void *ctx,
                 struct tt_err *err) TT_MUST_USE;
/* Reads one datagram without blocking and calls `visit` for its messages, up to the first one that
 * is malformed or for which `visit` fails. Returns false if none was waiting or the read failed. */
bool netlink_receive(struct netlink *netlink, netlink_visit *visit, void *ctx);
/* Returns the payload of the attribute `type`, or an empty string if there is none. */
struct tt_str netlink_find(struct tt_str attributes, uint16_t type);

/* Sends the creation request under construction, and counts a success in netlink->changes. Leaves
 * an existing object unchanged if netlink->keeps_existing is set. */
int netlink_create(struct netlink *netlink, const char *what, struct tt_err *err) TT_MUST_USE;
/* Stores the index of the interface `name` in *ret_index, or 0 if it does not exist. Brings it up
 * if it is down, and counts that in netlink->changes. */
int netlink_ensure_up(struct netlink *netlink, const char *name, int *ret_index,
                      struct tt_err *err) TT_MUST_USE;
/* Reports whether the interface is known to have no permanent neighbour entry for `address`, which
 * is in host byte order. Always returns false before Linux 5.0. */
bool netlink_lacks_neighbour(struct netlink *netlink, int index, uint32_t address);
/* Replaces the multicast groups of the socket with the bit mask `groups`. */
bool netlink_subscribe(struct netlink *netlink, uint32_t groups);
/* Reads the queued notifications like netlink_receive, up to a limit. Returns true if there were
 * any, or if the kernel has dropped some. */
bool netlink_drain(struct netlink *netlink, netlink_visit *visit, void *ctx);

#endif
