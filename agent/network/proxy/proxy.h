/* The work for Services that follows their rules: deleting stale UDP flows, announcing load
 * balancer addresses and responding to health checks.
 *
 * Ownership: borrows the loop and the Service table.
 * Thread: the network thread.
 * Errors: logged, and retried by proxy_tick. */
#ifndef AGENT_NETWORK_PROXY_PROXY_H
#define AGENT_NETWORK_PROXY_PROXY_H

#include "agent/network/attachments.h"
#include "agent/network/services.h"
#include "base/loop.h"

struct proxy;
struct proxy *proxy_new(struct tt_loop *loop, struct services *services);
/* Closes the handles. Call proxy_free after the loop has ended. */
void proxy_close(struct proxy *proxy);
void proxy_free(struct proxy *proxy); /* accepts NULL */
/* Records whether the Node `name` can announce addresses. A NULL `object` deletes it. */
void proxy_set_node(struct proxy *proxy, struct tt_str name, yyjson_val *object);
/* Acts on the Service table. Call it whenever the Services' rules have been committed. */
void proxy_sync(struct proxy *proxy);
/* Deletes the UDP flows of a pod's host ports. Call it after their rules have changed. */
void proxy_sync_pod(struct proxy *proxy, const struct attachment *pod);
/* Repeats announcements and failed steps, and checks which ports the node's processes use. */
void proxy_tick(struct proxy *proxy);

#endif
