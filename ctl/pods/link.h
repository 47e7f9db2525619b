/* A SPDY connection to a subresource of a pod, through any server of the cluster.
 *
 * open → `opened` → streams and their events → `closed`. A server that cannot be reached gives way
 * to the next one of the kubeconfig; a refusal is told in the server's words.
 * Ownership: a value; keeps loop, kubeconfig and path; fini after `closed`. Thread: that of the
 * loop. Errors: through `closed`. */
#ifndef CTL_PODS_LINK_H
#define CTL_PODS_LINK_H

#include "api/client/api_client.h"
#include "lib/http/spdy.h"
#include "lib/http/tunnel.h"

struct ctl_link {
    /* Set before open. */
    struct tt_loop *loop;                   /* keeps */
    const struct tt_kubeconfig *kubeconfig; /* keeps */
    struct tt_str path;                     /* with the query; keeps */
    const char *protocol;                   /* static: "v4.channel.k8s.io" */
    void (*opened)(struct ctl_link *link);  /* open streams now */
    /* Of any stream; borrowed. */
    void (*event)(struct ctl_link *link, const struct tt_spdy_event *event);
    void (*writable)(struct ctl_link *link);                         /* no longer full */
    void (*closed)(struct ctl_link *link, const struct tt_err *err); /* NULL: cleanly. Last call. */
    /* The link's. */
    struct tt_tls_context *tls;    /* owned */
    struct tt_http_tunnel *tunnel; /* frees itself; NULL: none is open */
    struct tt_spdy spdy;           /* codec of the open connection */
    struct tt_buf out;             /* frames, until they are written */
    uint32_t endpoint;             /* of the kubeconfig, in use */
    bool is_open;                  /* the server agreed */
};
int ctl_link_open(struct ctl_link *link, struct tt_err *err) TT_MUST_USE;
void ctl_link_fini(struct ctl_link *link); /* zeroed is fine */
/* headers: streamtype and what the protocol wants beside it. */
void ctl_link_stream(struct ctl_link *link, uint32_t id, const struct tt_http_header *headers,
                     size_t header_count);
void ctl_link_send(struct ctl_link *link, uint32_t id, struct tt_str bytes, bool is_end);
bool ctl_link_is_full(const struct ctl_link *link); /* send no more until `writable` */
void ctl_link_close(struct ctl_link *link);

#endif
