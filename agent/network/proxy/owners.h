/* Records which namespace owns each cluster IP and each address of a local pod (ADR 0524).
 *
 * Controllers copy these addresses into EndpointSlices and VirtualHosts, and a tenant can delay the
 * update of a copy until another namespace has received the address. Addresses are IPv4, in host
 * byte order.
 *
 * Ownership: the records are part of the Service table (services.h).
 * Thread: the network thread, unless a function states otherwise.
 * Errors: none. */
#ifndef AGENT_NETWORK_PROXY_OWNERS_H
#define AGENT_NETWORK_PROXY_OWNERS_H

#include "agent/network/services.h"

struct endpoint;
struct service;

/* Records that the local pod `name` (namespace/name) has `address`, or that no pod has it if `name`
 * is NULL. Returns true if the rules of another namespace's Service depend on that address. The
 * next services_apply then updates or removes those rules, regardless of the pacer. */
bool owners_set_pod(struct services *services, uint32_t address, const char *name);
/* Reports whether the endpoint refers to a pod of the Service's namespace, although a local pod of
 * another namespace has its address. */
bool owners_is_stale(const struct services *services, const struct service *service,
                     const struct endpoint *endpoint);
/* Records the pod addresses from which the Service's rules have just been generated. */
void owners_record_rules(struct service *service);

/* Sets the Service's cluster IP, or removes it if `address` is 0. The caller holds the table's
 * write lock. */
void owners_set_cluster_ip(struct services *services, struct service *service, uint32_t address);
/* Records that all Services have been listed. */
void owners_set_synced(struct services *services);
/* Returns a number that increases whenever a cluster IP is assigned or released, or 0 until all
 * Services have been listed. Any thread may call it. */
uint64_t owners_version(const struct services *services);
/* Reports whether a Service of the namespace has this cluster IP. Any thread may call it. */
bool owners_has_cluster_ip(const struct services *services, struct tt_str ns, uint32_t address);

#endif
