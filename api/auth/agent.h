/* The node authorizer. A node agent may access its own Node and Lease, the pods bound to its node,
 * the status of the volumes on it, and only the Secrets and ConfigMaps that those pods reference.
 * It may get the TLS Secrets of the VirtualHosts that it serves.
 * It may also read all Nodes and PersistentVolumes, and write Events and request tokens for its
 * pods. The strategy of each kind (its `agents` member) selects the rule.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: none; false means denied. */
#ifndef API_AUTH_AGENT_H
#define API_AUTH_AGENT_H

#include "api/auth/auth.h"

/* Reports whether the agent of `node` may make the request, and adds to *ret_grant, which the
 * caller must zero, the constraints that admission must enforce on the body. If `version` is NULL,
 * permissions that depend on stored objects are denied. */
bool auth_agent_allowed(struct tt_str node, const struct tt_auth_request *request,
                        struct tt_version *version, struct tt_auth_grant *ret_grant);

#endif
