/* Resolves the address of a node's agent, which servers contact for logs, sessions and pod ports.
 *
 * Ownership: strings are copied.
 * Thread: any.
 * Errors: TT_ENOTFOUND; TT_EBADREQUEST for an unscheduled pod; TT_EUNAVAILABLE if the node reports
 * no agent address. */
#ifndef API_RESOLVER_AGENT_H
#define API_RESOLVER_AGENT_H

#include "lib/json/json.h"
#include "store/version.h"

enum { TT_AGENT_HOST_SIZE = 256 };

struct tt_agent_endpoint {
    char host[TT_AGENT_HOST_SIZE]; /* from the Node's addresses */
    char node[TT_AGENT_HOST_SIZE]; /* the Node's name */
    uint16_t port;                 /* from its daemon endpoint */
};
/* Sets *ret_endpoint to the address of the agent on the pod's node, as that Node reports it in
 * `version`. Prefers its InternalIP, then its ExternalIP, then its Hostname. Parses the Node in
 * `arena`. */
int tt_agent_endpoint_find(struct tt_version *version, struct tt_arena *arena, yyjson_val *pod,
                           struct tt_agent_endpoint *ret_endpoint, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_endpoint to the address of the agent that the Node `node_name` reports in `version`.
 * Prefers its InternalIP, then its ExternalIP, then its Hostname. Parses the Node in `arena`. */
int tt_agent_endpoint_of(struct tt_version *version, struct tt_arena *arena,
                         struct tt_str node_name, struct tt_agent_endpoint *ret_endpoint,
                         struct tt_err *err) TT_MUST_USE;
/* Writes to `uri` the identity URI that the agent's certificate must have, so that no other machine
 * can respond. `cluster` is the trust domain. */
int tt_agent_endpoint_identity(const char *cluster, const struct tt_agent_endpoint *endpoint,
                               char uri[TT_AGENT_HOST_SIZE], struct tt_err *err) TT_MUST_USE;

#endif
