/* Lists the kernel's flows once, and deletes the stale ones through a second socket. */
#include "agent/network/proxy/flows.h"

#include <errno.h>
#include <ifaddrs.h>

#include "agent/network/conntrack.h"

struct udp_frontend {
    uint32_t address; /* 0 = any address of the node */
    uint32_t port;
};
struct sweep {
    const struct services *services;
    struct ifaddrs *interfaces;
};

static void mark(struct services *services, uint32_t address, uint16_t port, const char *owner)
{
    const struct udp_frontend frontend = {address, port};
    const struct tt_str key = tt_str((const char *)&frontend, sizeof frontend);
    char *copy = tt_xstrdup(owner);
    (void)tt_map_remove(services->udp_frontends, key); /* usually absent */
    if (tt_map_set(services->udp_frontends, key, copy, NULL) != TT_OK) {
        tt_free(copy); /* more than the ruleset can hold */
    }
}

void flows_mark_service(struct services *services, const struct service *service)
{
    for (size_t i = 0; service->address != 0 && !service->is_ignored && i < service->ports.count;
         i++) {
        const struct port *port = &service->ports.all[i];
        if (strcmp(port->protocol, "udp") != 0) {
            continue;
        }
        mark(services, service->address, port->number, service->key);
        if (port->node_port != 0) {
            mark(services, 0, port->node_port, service->key);
        }
        if (port->is_on_nodes && !port->is_taken) {
            mark(services, services->address, port->number, service->key);
        }
        for (size_t j = 0; j < service->external.count; j++) {
            mark(services, service->external.addresses[j], port->number, service->key);
        }
    }
}

void flows_mark_pod(struct services *services, const struct attachment *pod)
{
    for (size_t i = 0; i < pod->port_count; i++) {
        if (strcmp(pod->ports[i].protocol, "udp") == 0) {
            mark(services, pod->ports[i].node_address, pod->ports[i].node_port, "");
        }
    }
}

static bool is_node_address(const struct sweep *sweep, uint32_t address)
{
    for (const struct ifaddrs *at = sweep->interfaces; at != NULL; at = at->ifa_next) {
        struct sockaddr_in own;
        if (at->ifa_addr != NULL && at->ifa_addr->sa_family == AF_INET) {
            memcpy(&own, at->ifa_addr, sizeof own);
            if (ntohl(own.sin_addr.s_addr) == address) {
                return true;
            }
        }
    }
    return false;
}

static const char *owner_of(const struct sweep *sweep, uint32_t address, uint16_t port)
{
    const struct udp_frontend frontend = {address, port};
    return tt_map_get(sweep->services->udp_frontends,
                      tt_str((const char *)&frontend, sizeof frontend));
}

static bool leads_to_endpoint(const struct service *service, const struct port *port,
                              const struct conntrack_flow *flow)
{
    struct endpoint_cursor cursor = {.service = service, .port = port};
    const struct endpoint *endpoint;
    while ((endpoint = endpoint_next(&cursor)) != NULL) {
        if (endpoint->address == flow->endpoint && cursor.number == flow->endpoint_port) {
            return true;
        }
    }
    return false;
}

static bool is_stale(void *ctx, const struct conntrack_flow *flow)
{
    const struct sweep *sweep = ctx;
    const char *owner = owner_of(sweep, flow->destination, flow->port);
    bool is_node_port = owner == NULL;
    owner = is_node_port ? owner_of(sweep, 0, flow->port) : owner;
    if (owner == NULL || (is_node_port && !is_node_address(sweep, flow->destination))) {
        return false;
    }
    const struct service *service = tt_map_get(sweep->services->all, tt_str_c(owner));
    for (size_t i = 0; service != NULL && i < service->ports.count; i++) {
        const struct port *port = &service->ports.all[i];
        if (flow->port == (is_node_port ? port->node_port : port->number) &&
            strcmp(port->protocol, "udp") == 0) {
            return !leads_to_endpoint(service, port, flow);
        }
    }
    return true;
}

int flows_delete_stale(struct services *services, struct tt_err *err)
{
    struct sweep sweep = {.services = services};
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    if (getifaddrs(&sweep.interfaces) != 0) {
        return TT_FAIL_ERRNO(err, errno, "list the node's addresses");
    }
    int r = conntrack_delete_udp(is_stale, &sweep, err);
    freeifaddrs(sweep.interfaces);
    while (r == TT_OK && tt_map_next(services->udp_frontends, &cursor, &key, &value)) {
        (void)tt_map_remove(services->udp_frontends, key); /* safe during iteration */
    }
    return r;
}
