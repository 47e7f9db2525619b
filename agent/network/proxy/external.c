/* Reads the external addresses of a Service. An external IP counts only if admission has authorized
 * it, so that objects stored before the field had an effect cannot intercept traffic. */
#include "agent/network/proxy/table.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "model/kinds/core/service_range.h"
#include "model/kinds/network/service_address.h"
#include "model/object/condition.h"

enum { SOURCES_MAX = 256 }; /* clients in further ranges are denied */

static void add_address(struct external *external, struct tt_str text)
{
    uint32_t address;
    if (external->count == 2 * TT_EXTERNAL_IPS_MAX || !tt_ipv4_parse(text, &address) ||
        address >> 24 == 0 || address >> 24 == 127 || tt_cidr_has(tt_service_range(), address)) {
        return;
    }
    for (size_t i = 0; i < external->count; i++) {
        if (external->addresses[i] == address) {
            return;
        }
    }
    external->addresses =
        tt_xrealloc(external->addresses, (external->count + 1) * sizeof *external->addresses);
    external->addresses[external->count++] = address;
}

static void read_sources(struct external *external, yyjson_val *ranges)
{
    size_t index, count;
    yyjson_val *range;
    yyjson_arr_foreach(ranges, index, count, range)
    {
        if (external->sources == NULL) {
            external->sources =
                tt_xcalloc(count < SOURCES_MAX ? count : SOURCES_MAX, sizeof *external->sources);
        }
        if (external->source_count < SOURCES_MAX &&
            tt_cidr_parse_network(tt_str_trim(tt_json_str_of(range)),
                                  &external->sources[external->source_count])) {
            external->source_count++;
        }
    }
}

/* Marks the ports that the controller has granted. The spec may already name others. */
static void read_granted_ports(struct ports *ports, yyjson_val *granted)
{
    size_t index, count;
    yyjson_val *entry;
    yyjson_arr_foreach(granted, index, count, entry)
    {
        for (size_t i = 0; i < ports->count; i++) {
            struct port *port = &ports->all[i];
            port->is_on_nodes |=
                tt_json_get_i64(entry, "port", 0) == port->number &&
                tt_str_eq_nocase(tt_json_get_str(entry, "protocol"), tt_str_c(port->protocol));
        }
    }
}

static void read_balancer(struct service *service, yyjson_val *object)
{
    struct external *external = &service->external;
    yyjson_val *ingress = tt_json_get(object, "status.loadBalancer.ingress"), *entry;
    struct tt_str reason =
        tt_json_get_str(tt_condition_find(object, TT_BALANCER_CONDITION), "reason");
    size_t index, count;
    if (reason.len > 0) { /* ports in another controller's status are not ports of the nodes */
        read_granted_ports(&service->ports, yyjson_obj_get(yyjson_arr_get_first(ingress), "ports"));
    }
    yyjson_arr_foreach(ingress, index, count, entry)
    {
        if (!tt_str_eq_c(tt_json_get_str(entry, "ipMode"), "Proxy")) {
            add_address(external, tt_json_get_str(entry, "ip"));
        }
    }
    external->balancer_count = external->count;
    external->is_from_pool = external->count > 0 && tt_str_eq_c(reason, TT_BALANCER_FROM_POOL);
    read_sources(external, tt_json_get(object, "spec.loadBalancerSourceRanges"));
    int64_t health_port = tt_json_get_i64(object, "spec.healthCheckNodePort", 0);
    if (external->is_local && health_port >= TT_NODE_PORT_FIRST &&
        health_port <= TT_NODE_PORT_LAST) {
        external->health_port = (uint16_t)health_port;
    }
}

void external_read(struct service *service, yyjson_val *object)
{
    struct tt_str claims = tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_CLAIMS_ANNOTATION));
    size_t index, count;
    yyjson_val *address;
    external_fini(&service->external);
    service->external.is_local =
        tt_str_eq_c(tt_json_get_str(object, "spec.externalTrafficPolicy"), "Local");
    if (tt_str_eq_c(tt_json_get_str(object, "spec.type"), "LoadBalancer")) {
        read_balancer(service, object);
    }
    yyjson_arr_foreach(tt_json_get(object, "spec.externalIPs"), index, count, address)
    {
        if (index < TT_EXTERNAL_IPS_MAX && tt_claims_have(claims, tt_json_str_of(address))) {
            add_address(&service->external, tt_json_str_of(address));
        }
    }
}

void external_fini(struct external *external)
{
    tt_free(external->addresses);
    tt_free(external->sources);
    *external = (struct external){.count = 0};
}

/* Reports whether a socket of the node receives the port's traffic. With SO_REUSEADDR, a bound TCP
 * socket that does not listen conflicts only with listeners. */
static bool has_listener(uint32_t address, const struct port *port)
{
    const struct sockaddr_in at = {
        .sin_family = AF_INET, .sin_port = htons(port->number), .sin_addr.s_addr = htonl(address)};
    const bool is_udp = strcmp(port->protocol, "udp") == 0;
    const int reuse = !is_udp;
    int fd = socket(AF_INET, (is_udp ? SOCK_DGRAM : SOCK_STREAM) | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return true; /* unknown, so leave the port to the node */
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse); /* cannot fail */
    bool is_used = bind(fd, (const struct sockaddr *)&at, sizeof at) != 0 && errno == EADDRINUSE;
    (void)close(fd); /* nothing was sent */
    return is_used;
}

bool external_probe(struct service *service, uint32_t address)
{
    bool has_changed = false;
    for (size_t i = 0; i < service->ports.count; i++) {
        struct port *port = &service->ports.all[i];
        bool is_taken = port->is_on_nodes && has_listener(address, port);
        if (is_taken && !port->is_taken) {
            TT_LOG(TT_LOG_WARN, "network",
                   "a load balancer's port is not served on this node: a process listens on it",
                   TT_F_C("name", service->key), TT_F_U64("port", port->number));
        }
        has_changed |= is_taken != port->is_taken;
        port->is_taken = is_taken;
    }
    return has_changed;
}
