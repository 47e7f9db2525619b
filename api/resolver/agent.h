/* The agent of a node, as servers reach it: for what only its node has (logs, sessions, ports of
 * its pods).
 *
 * Ownership: texts are copied. Thread: any. Errors: TT_ENOTFOUND, TT_EBADREQUEST for a pod without
 * a node, TT_EUNAVAILABLE for a node that does not say where its agent is. */
#ifndef API_RESOLVER_AGENT_H
#define API_RESOLVER_AGENT_H

#include "lib/json/json.h"
#include "store/version.h"

enum { TT_AGENT_HOST_SIZE = 256 };

struct tt_agent_place {
    char host[TT_AGENT_HOST_SIZE]; /* of the Node's addresses */
    char node[TT_AGENT_HOST_SIZE]; /* the Node's name */
    uint16_t port;                 /* of its daemon endpoint */
};
/* Of the node that the pod is bound to in this version. */
int tt_agent_place_find(struct tt_version *version, struct tt_arena *arena, yyjson_val *pod,
                        struct tt_agent_place *ret_place, struct tt_err *err) TT_MUST_USE;
/* What the agent's certificate must say, so that no other machine can answer. cluster: the trust
 * domain. */
int tt_agent_place_identity(const char *cluster, const struct tt_agent_place *place,
                            char uri[TT_AGENT_HOST_SIZE], struct tt_err *err) TT_MUST_USE;

#endif
