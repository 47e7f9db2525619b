/* Local ports that lead into a pod.
 *
 * Blocks until it is interrupted or the pod's connection ends. Each connection to a local port has
 * two streams of its own (the protocol portforward.k8s.io): bytes, and what went wrong.
 * Ownership: borrows its texts. Thread: one. Errors: a port that is taken; those of the server. */
#ifndef CTL_PODS_FORWARD_H
#define CTL_PODS_FORWARD_H

#include "api/client/kubeconfig.h"

enum { CTL_FORWARD_PORTS_MAX = 32 };

struct ctl_forward_port {
    uint16_t local;  /* 0: any free one */
    uint16_t remote; /* in the pod */
};
struct ctl_forward {
    const struct tt_kubeconfig *kubeconfig;               /* which servers, who we are */
    struct tt_str path;                                   /* …/portforward */
    const char *address;                                  /* numeric; where to listen */
    struct ctl_forward_port ports[CTL_FORWARD_PORTS_MAX]; /* which lead where */
    size_t port_count;                                    /* of ports */
};
int ctl_forward_run(const struct ctl_forward *forward, struct tt_err *err) TT_MUST_USE;

#endif
