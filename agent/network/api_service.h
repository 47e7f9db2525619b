/* Defines the "kubernetes" Service, which routes this node's pods to the agent's API servers.
 *
 * Ownership: the arguments are copied.
 * Thread: a single thread.
 * Errors: none; servers that are local to this machine or given by host name are omitted. */
#ifndef AGENT_NETWORK_API_SERVICE_H
#define AGENT_NETWORK_API_SERVICE_H

#include "agent/network/services.h"
#include "api/client/kubeconfig.h"

/* Adds the Service default/kubernetes to `services`, with `servers` as the endpoints of port
 * 443. */
void api_service_set(struct services *services, const struct tt_endpoint *servers, uint32_t count);

#endif
