/* A SPDY connection to a subresource of a pod, through any server of the cluster.
 *
 * After ctl_link_open, the link calls `opened`, then `event` for its streams, and finally `closed`.
 * If a server is unreachable, the next one in the kubeconfig is tried. A rejection is reported with
 * the server's message.
 *
 * Ownership: caller-allocated; borrows loop, kubeconfig and path. Call ctl_link_fini after
 * `closed`.
 * Thread: the loop's thread.
 * Errors: passed to `closed`, except those that ctl_link_open returns. */
#ifndef CTL_PODS_LINK_H
#define CTL_PODS_LINK_H

#include "api/client/api_client.h"
#include "api/client/credentials.h"
#include "lib/http/spdy.h"
#include "lib/http/tunnel.h"

struct ctl_link {
    /* Set by the caller before ctl_link_open. */
    struct tt_loop *loop;                   /* borrowed */
    const struct tt_kubeconfig *kubeconfig; /* borrowed */
    struct tt_str path;                     /* borrowed; includes the query string */
    const char *protocol;                   /* static, such as "v4.channel.k8s.io" */
    void (*opened)(struct ctl_link *link);  /* streams may be opened now */
    /* Receives the events of all streams. `event` is valid only during the call. */
    void (*event)(struct ctl_link *link, const struct tt_spdy_event *event);
    void (*writable)(struct ctl_link *link); /* no longer full */
    /* The last callback; `err` is NULL for a clean close. */
    void (*closed)(struct ctl_link *link, const struct tt_err *err);
    /* Internal state. */
    struct tt_credential credential; /* of the current attempt */
    struct tt_http_tunnel *tunnel;   /* frees itself; NULL if none is open */
    struct tt_spdy spdy;             /* codec of the open connection */
    struct tt_buf out;               /* frames not yet written */
    uint32_t endpoint;               /* index of the kubeconfig endpoint in use */
    bool was_rejected;               /* an attempt has been repeated with a new credential */
    bool is_open;                    /* the server accepted the upgrade */
};
/* Starts connecting; `opened` or `closed` reports the result later. If it returns an error, no
 * callback runs, but ctl_link_fini is still required. */
int ctl_link_open(struct ctl_link *link, struct tt_err *err) TT_MUST_USE;
void ctl_link_fini(struct ctl_link *link); /* accepts a zeroed link */
/* Queues a request to open the SPDY stream `id` to the pod; the reply arrives through `event`. IDs
 * must be odd and increasing. Call only after the `opened` callback. `headers` holds streamtype and
 * any other headers that the protocol requires. */
void ctl_link_stream(struct ctl_link *link, uint32_t id, const struct tt_http_header *headers,
                     size_t header_count);
/* Queues a copy of `bytes`, which must fit with an 8-byte header in 128 KiB, on stream `id`;
 * `is_end` ends this side of the stream. Closes the link if the write queue overflows. */
void ctl_link_send(struct ctl_link *link, uint32_t id, struct tt_str bytes, bool is_end);
/* Reports whether the connection's write queue is more than half full. If so, the caller should
 * wait for the `writable` callback before sending more. Returns false without a connection. */
bool ctl_link_is_full(const struct ctl_link *link);
/* Starts closing the connection; `closed` runs later. Does nothing without a connection. */
void ctl_link_close(struct ctl_link *link);

#endif
