/* Forwards local ports to a pod. ctl_forward_run blocks until it is interrupted or the connection
 * to the pod ends. Each local connection has a data stream and an error stream (protocol
 * portforward.k8s.io).
 *
 * Ownership: strings are borrowed.
 * Thread: one at a time.
 * Errors: a local port that is in use; the server's errors. */
#ifndef CTL_PODS_FORWARD_H
#define CTL_PODS_FORWARD_H

#include "api/client/kubeconfig.h"

enum { CTL_FORWARD_PORTS_MAX = 32 };

struct ctl_forward_port {
    uint16_t local;  /* 0: any free port */
    uint16_t remote; /* in the pod */
};
struct ctl_forward {
    const struct tt_kubeconfig *kubeconfig; /* servers and credentials */
    struct tt_str path;                     /* .../portforward */
    const char *address;                    /* numeric listen address */
    struct ctl_forward_port ports[CTL_FORWARD_PORTS_MAX];
    size_t port_count;
};
int ctl_forward_run(const struct ctl_forward *forward, struct tt_err *err) TT_MUST_USE;

#endif
