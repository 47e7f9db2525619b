/* The work for Services that follows their rules: deleting stale UDP flows, announcing load
 * balancer addresses and responding to health checks.
 *
 * Ownership: borrows the loop and the Service table.
 * Thread: the network thread.
 * Errors: logged, and retried by service_proxy_tick. */
#ifndef AGENT_NETWORK_PROXY_PROXY_H
#define AGENT_NETWORK_PROXY_PROXY_H

#include "agent/network/attachments.h"
#include "agent/network/services.h"
#include "base/loop.h"

struct service_proxy;
struct service_proxy *service_proxy_new(struct tt_loop *loop, struct services *services);
/* Closes the handles. Call service_proxy_free after the loop has ended. */
void service_proxy_close(struct service_proxy *proxy);
void service_proxy_free(struct service_proxy *proxy); /* accepts NULL */
/* Records whether the Node `name` can announce addresses: it must be ready and not be excluded from
 * load balancers by a label. Also records the namespace to which it is dedicated. A NULL `object`
 * deletes it. A change may run service_proxy_sync. */
void service_proxy_set_node(struct service_proxy *proxy, struct tt_str name, yyjson_val *object);
/* Updates the announced addresses, opens the health check listener if a Service needs it, and
 * deletes stale UDP flows. Call it whenever the Services' rules have been committed. */
void service_proxy_sync(struct service_proxy *proxy);
/* Deletes the tracked UDP flows to a pod's host ports. Call it after their rules have changed.
 * Defers that while Services have unapplied changes, and for 250 ms after the previous deletion. */
void service_proxy_sync_pod(struct service_proxy *proxy, const struct attachment *pod);
/* Repeats recent ARP announcements, then runs service_proxy_sync, which retries what failed, and
 * services_probe_ports. Call it periodically. Does nothing before the first service_proxy_sync. */
void service_proxy_tick(struct service_proxy *proxy);
/* Makes the next service_proxy_sync check the UDP flows of all Services, because those that began
 * while the rules were missing are not translated. */
void service_proxy_recheck_flows(struct service_proxy *proxy);

#endif
