/* The node's table of Services and their endpoints, from which its nftables rules are generated.
 *
 * The table is fed by the Service and EndpointSlice watches; services_apply turns changes into
 * ruleset sections. Loopback, link-local and multicast endpoint addresses are always ignored.
 * Addresses are IPv4, in host byte order.
 *
 * Ownership: keeps a compact copy of each object.
 * Thread: the network thread. Other threads may look up names under services_read_lock.
 * Errors: as in ruleset.h. */
#ifndef AGENT_NETWORK_SERVICES_H
#define AGENT_NETWORK_SERVICES_H

#include <netinet/in.h>

#include "agent/network/proxy/pacer.h"
#include "agent/network/ruleset.h"
#include "base/cidr.h"
#include "lib/json/json.h"

struct services;
/* Creates an empty table. `pacer` is borrowed, and may be NULL. */
struct services *services_new(struct pacer *pacer);
void services_free(struct services *services); /* accepts NULL */
/* Adds or updates a Service in the node's table. A NULL `object` deletes it. Silently skips invalid
 * ports and those after the first 128. Treats the cluster IP as absent if it is the API or DNS
 * address and this Service may not use it. */
void services_set(struct services *services, struct tt_str ns, struct tt_str name,
                  yyjson_val *object);
/* Adds or updates an EndpointSlice in the node's table. A NULL `object` deletes it. Only IPv4
 * slices with the label kubernetes.io/service-name are kept, and only their first 1,000 endpoints
 * that are ready, or terminating but still serving. */
void services_set_slice(struct services *services, struct tt_str ns, struct tt_str name,
                        yyjson_val *object);
/* Sets this node's name, address and pod gateway for the rules that are generated from now on. Does
 * not mark any Service as changed. */
void services_set_node(struct services *services, const char *name, uint32_t address,
                       uint32_t gateway);
/* Checks which of the load balancer ports on this node's address a local process listens on; the
 * rules leave those to the process. Marks a Service for the next services_apply if its result has
 * changed. */
void services_probe_ports(struct services *services);
/* Which new TCP connections to a Service its rules drop and log for activators.h. Unless the mode
 * is SERVICES_HOLD_NONE, the rules also log a sample of the forwarded connections, with
 * SERVICES_SAMPLE_MARK in place of the slash in the key. */
enum services_mode { SERVICES_HOLD_NONE, SERVICES_HOLD_UNTIL_READY, SERVICES_HOLD_ALL };
enum { SERVICES_SAMPLE_MARK = '+' };
/* Sets which new TCP connections to the Service `key` (namespace/name) are held, from the next
 * services_apply on. The Service need not exist yet. Returns whether the mode has changed. */
bool services_set_mode(struct services *services, struct tt_str key, enum services_mode mode);
enum services_route { SERVICES_REFUSE, SERVICES_HOLD, SERVICES_FORWARD };
/* Returns whether the Service `key` (namespace/name) forwards, holds or refuses a new TCP
 * connection to `address` and `port`, according to the table (service_rules_route). Any address
 * other than the cluster IP counts as a node or external address. Returns SERVICES_REFUSE for an
 * unknown Service or port, and SERVICES_HOLD in place of SERVICES_FORWARD until the Service's
 * changes are applied. */
enum services_route services_route(const struct services *services, struct tt_str key,
                                   uint32_t address, uint16_t port);
/* Sets *ret_endpoint to the first ready endpoint, on any node, for a TCP connection to `address`
 * and `port` of the Service `key` (namespace/name). Does not balance load. Returns false if the
 * Service or port is unknown or has no ready endpoint. */
bool services_backend(const struct services *services, struct tt_str key, uint32_t address,
                      uint16_t port, struct sockaddr_in *ret_endpoint);
/* Blocks updates of the table until services_read_unlock, so that another thread can call
 * services_find, _endpoints, _targets, _hosts and _owner, and use their results. Waits for at most
 * the update of one object. */
void services_read_lock(const struct services *services);
void services_read_unlock(const struct services *services);
/* The result of looking up a Service by name. */
struct services_name {
    uint32_t address;          /* cluster IP; 0 = headless or ExternalName */
    const char *external_name; /* externalName or NULL; valid until the next update */
};
/* Looks up a Service and sets *ret_name to its cluster IP and externalName. Returns false if it
 * does not exist. */
bool services_find(const struct services *services, struct tt_str ns, struct tt_str name,
                   struct services_name *ret_name);
/* Writes up to `count_max` ready endpoint addresses of a Service to `out` and returns the number
 * written. A non-empty `host` selects the endpoints whose hostname, or services_label if they have
 * none, equals it. An address that is in several EndpointSlices is written once for each. */
size_t services_endpoints(const struct services *services, struct tt_str ns, struct tt_str name,
                          struct tt_str host, uint32_t *out, size_t count_max);
/* A target of a named Service port: the cluster IP, or a ready endpoint of a headless Service. */
struct services_target {
    uint32_t address; /* cluster IP or endpoint address */
    uint16_t port;
    const char *host; /* hostname or NULL; valid until the next update */
};
/* A port as specified in an SRV query. */
struct services_port {
    struct tt_str name, protocol; /* "http", "tcp" */
};
/* Writes up to `count_max` SRV targets of a named Service port to `out` and returns their number:
 * the cluster IP, or the ready endpoints of a headless Service. Returns 0 if the Service or port
 * does not exist. A NULL `port` selects all ports. */
size_t services_targets(const struct services *services, struct tt_str ns, struct tt_str name,
                        const struct services_port *port, struct services_target *out,
                        size_t count_max);
/* Formats the DNS label of an endpoint without a hostname: its address with dashes. */
void services_label(uint32_t address, char out[TT_IPV4_TEXT_SIZE]);
/* A DNS name of an endpoint. The strings are valid until the next update. */
struct services_host {
    const char *service; /* namespace/name */
    const char *host;    /* hostname or NULL */
};
/* Writes up to `count_max` names of the ready endpoint `address` to `out` and returns their number:
 * one for each Service that is headless or gives it a hostname. The namespaces that list the
 * address share `count_max` and a limit on the endpoints that the lookup visits. */
size_t services_hosts(const struct services *services, uint32_t address, struct services_host *out,
                      size_t count_max);
enum { SERVICES_VARIABLES_MAX = 2048 };
/* Appends the Service environment variables as "NAME=VALUE" lines, at most SERVICES_VARIABLES_MAX.
 * Covers the API Service and, unless `ns` is "", the namespace's Services with a cluster IP and a
 * port, sorted by namespace and name. Returns the number of Services omitted because of the
 * limit. */
size_t services_variables(const struct services *services, struct tt_str ns, struct tt_buf *out);
/* Reports whether `address` is a ready endpoint of any Service with a cluster IP, according to the
 * table. Also returns true while a Service of the pod's namespace `ns` has outdated rules, which
 * may still lead to the address. */
bool services_route_to(const struct services *services, struct tt_str ns, uint32_t address);
/* Returns the borrowed "namespace/name" of the Service with this cluster IP, or NULL. */
const char *services_owner(const struct services *services, uint32_t address);
/* Reports whether a Service, its EndpointSlices, its mode or the use of its ports by the node's
 * processes has changed since the last successful services_apply. */
bool services_are_dirty(const struct services *services);
/* Writes the nftables rules of changed Services to `rules`, or of all Services if `is_new` is set.
 * The caller must then call ruleset_commit. A Service that exceeds its namespace's share of the
 * ruleset gets no rules, which is not an error. Unless `is_new` is set, leaves the changes that the
 * pacer defers for a later call; they do not count for services_are_dirty. */
int services_apply(struct services *services, struct ruleset *rules, const char *table, bool is_new,
                   struct tt_err *err) TT_MUST_USE;
/* Returns the size in bytes of a Service's rules as of the last services_apply, or 0 if it has
 * none, for example because its namespace has used its share of the ruleset. */
size_t services_rules_size(const struct services *services, struct tt_str ns, struct tt_str name);

#endif
