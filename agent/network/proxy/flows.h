/* Deletes stale UDP flows from the kernel's connection tracking table.
 *
 * The kernel translates only the first packet of a flow, and a client that keeps sending keeps its
 * flow alive. A flow is stale if it is addressed to a Service and does not lead to one of the
 * Service's serving endpoints, which includes flows that began before the Service had rules.
 *
 * Ownership: arguments are borrowed.
 * Thread: the network thread; blocks while the kernel lists the table.
 * Errors: the kernel's errno with the operation. */
#ifndef AGENT_NETWORK_PROXY_FLOWS_H
#define AGENT_NETWORK_PROXY_FLOWS_H

#include "agent/network/attachments.h"
#include "agent/network/proxy/table.h"

/* Records the Service's current UDP addresses and ports for the next flows_delete_stale. Call it
 * both before and after a change, to cover those that the Service loses. Does nothing if the
 * Service has no cluster IP or belongs to another proxy. */
void flows_mark_service(struct services *services, const struct service *service);
/* Records the UDP host ports of a pod that is added or removed. All their flows are stale. */
void flows_mark_pod(struct services *services, const struct attachment *pod);
/* Deletes the stale flows to the addresses and ports that flows_mark_* recorded, and clears the
 * records on success. Call it after the nftables rules are committed, or the next packet would
 * create the stale flow again. */
int flows_delete_stale(struct services *services, struct tt_err *err) TT_MUST_USE;

#endif
