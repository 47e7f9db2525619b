/* Resolves a Pod or Service port to one pod and its agent, so that servers need no route into the
 * pod network.
 *
 * For a Service, a random ready pod is chosen. Endpoints that are not pods are ignored; otherwise a
 * user who can write EndpointSlices could direct requests to any address.
 *
 * Ownership: strings live in the arena.
 * Thread: any.
 * Errors: TT_ENOTFOUND; TT_EBADREQUEST; TT_EUNAVAILABLE if there is no ready endpoint. */
#ifndef API_RESOLVER_POD_H
#define API_RESOLVER_POD_H

#include "api/resolver/agent.h"

struct tt_pod_port_query {
    struct tt_version *version; /* borrowed */
    struct tt_arena *arena;     /* borrowed */
    bool is_service;            /* false for a Pod */
    struct tt_str ns, name;     /* of the Service or Pod */
    struct tt_str port;         /* number or name; "": a Service's only port, a Pod's first or 80 */
};
struct tt_pod_port {
    struct tt_str pod;              /* name, in the query's namespace */
    struct tt_str path;             /* of the agent's request that connects to the port */
    uint16_t port;                  /* of the pod */
    struct tt_agent_endpoint agent; /* the agent of the pod's node */
};
int tt_pod_port_find(const struct tt_pod_port_query *query, struct tt_pod_port *ret_port,
                     struct tt_err *err) TT_MUST_USE;

#endif
