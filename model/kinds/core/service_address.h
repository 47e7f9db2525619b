/* The names through which admission, the load balancer controller and the agents agree on the
 * external addresses of a Service. See ADR 0442.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_SERVICE_ADDRESS_H
#define MODEL_KINDS_CORE_SERVICE_ADDRESS_H

#include "base/str.h"

/* Lists, separated by commas, the claims of the Service that admission has authorized. A claim is
 * an external IP, or TT_NODE_CLAIM_PREFIX followed by a privileged port of the nodes. */
#define TT_CLAIMS_ANNOTATION "tutti.dev/authorized-addresses"
#define TT_NODE_CLAIM_PREFIX "nodes:"
/* The condition that the load balancer controller owns, and its reasons when it is true. */
#define TT_BALANCER_CONDITION  "LoadBalancerReady"
#define TT_BALANCER_FROM_NODES "NodeAddresses"
#define TT_BALANCER_FROM_POOL  "AddressPool"
/* Keeps a Node from receiving the traffic of load balancers. */
#define TT_EXCLUDE_BALANCERS_LABEL "node.kubernetes.io/exclude-from-external-load-balancers"

enum {
    TT_PRIVILEGED_PORT_LAST = 1023,
    TT_EXTERNAL_IPS_MAX = 64,    /* of one Service */
    TT_HEALTH_CHECK_PORT = 10256 /* behind every healthCheckNodePort; kube-proxy's number */
};

/* Reports whether `claims`, a value of TT_CLAIMS_ANNOTATION, contains `claim`. */
static inline bool tt_claims_have(struct tt_str claims, struct tt_str claim)
{
    struct tt_str item;
    while (claim.len > 0 && tt_str_cut(&claims, ',', &item)) {
        if (tt_str_eq(item, claim)) {
            return true;
        }
    }
    return false;
}

#endif
