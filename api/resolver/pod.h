/* A port of one pod, and where that pod's agent is: the servers need no way into the pods' network.
 *
 * Of a Service any ready pod is taken; what its EndpointSlices name beside pods is never reached,
 * or who may write them could have any address asked. Ownership: texts live in the arena. Thread:
 * any. Errors: TT_ENOTFOUND, TT_EBADREQUEST, TT_EUNAVAILABLE: nobody serves. */
#ifndef API_RESOLVER_POD_H
#define API_RESOLVER_POD_H

#include "api/resolver/agent.h"

struct tt_pod_port_query {
    struct tt_version *version; /* borrowed; what is looked up in */
    struct tt_arena *arena;     /* borrowed */
    bool is_service;            /* else name is a pod's */
    struct tt_str ns, name;     /* of the Service or Pod */
    struct tt_str port;         /* its number or name; "": the only one */
};
struct tt_pod_port {
    struct tt_str pod;           /* its name, in the namespace of the query */
    uint16_t port;               /* of the pod */
    struct tt_agent_place place; /* of the pod's node */
};
int tt_pod_port_find(const struct tt_pod_port_query *query, struct tt_pod_port *ret_port,
                     struct tt_err *err) TT_MUST_USE;

#endif
