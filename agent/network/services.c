/* Services and EndpointSlices arrive in any order. The first to arrive creates the entry, which has
 * no effect until the Service exists. Watch events mark an entry as changed, and services_apply
 * rewrites its ruleset section (proxy/rules.h).
 *
 * The rules grow with ports times endpoints, so small objects can produce more than one nftables
 * transaction holds. Namespaces therefore share RULES_SIZE_MAX (base/share.h). A Service beyond its
 * namespace's share has no rules until there is room. */
#include "agent/network/services.h"

#include <stdio.h>
#include <stdlib.h>

#include "agent/network/proxy/flows.h"
#include "agent/network/proxy/owners.h"
#include "agent/network/proxy/rules.h"
#include "base/cidr.h"
#include "base/log.h"
#include "base/map.h"
#include "base/queue.h"
#include "base/share.h"
#include "model/kinds/core/service_range.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/network/service_address.h"

enum {
    /* Exceeds the servers' limits on Services, EndpointSlices and Activators together, because each
     * can have its own entry: an orphan deletion of a Service leaves the other two behind. */
    ENTRIES_MAX = 1 << 20,
    SLICES_MAX = 1 << 19, /* a relist adds new slices before it removes the deleted ones */
    UDP_FRONTENDS_MAX = 1 << 20,
    VARIABLE_SIZE = 64, /* one DNS label in a variable name */
    AFFINITY_DEFAULT_S = 10800,
    AFFINITY_MAX_S = 86400,
    RULES_SIZE_MAX = 32 << 20 /* bytes of commands for all Services */
};
#define API_KEY "default/kubernetes"

static struct tt_str key_of(struct tt_str ns, struct tt_str name, char out[SERVICE_KEY_SIZE])
{
    int size = snprintf(out, SERVICE_KEY_SIZE, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    return tt_str(out, (size_t)size < SERVICE_KEY_SIZE ? (size_t)size : SERVICE_KEY_SIZE - 1);
}

/* ---- parsing ---- */

static bool read_protocol(struct tt_str text, char out[5])
{
    static const char *const known[] = {"tcp", "udp", "sctp"};
    text = text.len > 0 ? text : TT_STR("tcp");
    for (size_t i = 0; i < 3; i++) {
        if (tt_str_eq_nocase(text, tt_str_c(known[i]))) {
            (void)snprintf(out, 5, "%s", known[i]);
            return true;
        }
    }
    return false;
}

static void read_ports(yyjson_val *list, struct ports *ports)
{
    size_t index;
    size_t count;
    yyjson_val *from;
    tt_free(ports->all);
    ports->all = tt_xcalloc(TT_SERVICE_PORTS_MAX, sizeof *ports->all);
    ports->count = 0;
    yyjson_arr_foreach(list, index, count, from)
    {
        struct port port = {.number = 0};
        struct tt_str name = tt_json_get_str(from, "name");
        int64_t number = tt_json_get_i64(from, "port", 0);
        int64_t node_port = tt_json_get_i64(from, "nodePort", 0);
        if (ports->count == TT_SERVICE_PORTS_MAX || name.len >= SERVICE_PORT_NAME_SIZE ||
            number < 1 || number > UINT16_MAX || node_port < 0 || node_port > UINT16_MAX ||
            !read_protocol(tt_json_get_str(from, "protocol"), port.protocol)) {
            continue;
        }
        (void)snprintf(port.name, sizeof port.name, "%.*s", TT_STR_ARG(name));
        port.number = (uint16_t)number;
        port.node_port = (uint16_t)node_port;
        ports->all[ports->count++] = port;
    }
    ports->all = tt_xrealloc(ports->all, (ports->count + 1) * sizeof *ports->all);
}

/* Reports whether `address` is a valid endpoint: not unspecified, loopback, link-local or
 * multicast. */
static bool is_valid_endpoint(uint32_t address)
{
    uint32_t first = address >> 24;
    return first != 0 && first != 127 && first < 224 && address >> 16 != (169u << 8 | 254u);
}

static bool is_pod_in(yyjson_val *target, struct tt_str ns)
{
    return tt_str_eq_c(tt_json_get_str(target, "kind"), "Pod") &&
           tt_str_eq(tt_json_get_str(target, "namespace"), ns);
}

static void read_endpoints(yyjson_val *endpoints, struct tt_str ns, struct slice *slice)
{
    size_t index;
    size_t count;
    yyjson_val *from;
    slice->endpoints = tt_xcalloc(yyjson_arr_size(endpoints) + 1, sizeof *slice->endpoints);
    yyjson_arr_foreach(endpoints, index, count, from)
    {
        struct tt_str text =
            tt_json_str_of(yyjson_arr_get_first(yyjson_obj_get(from, "addresses")));
        struct endpoint endpoint = {.node = tt_str_hash(tt_json_get_str(from, "nodeName")),
                                    .is_ready =
                                        !yyjson_is_false(tt_json_get(from, "conditions.ready"))};
        bool is_draining = yyjson_is_true(tt_json_get(from, "conditions.terminating")) &&
                           !yyjson_is_false(tt_json_get(from, "conditions.serving"));
        if ((endpoint.is_ready || is_draining) && tt_ipv4_parse(text, &endpoint.address) &&
            is_valid_endpoint(endpoint.address) && slice->endpoint_count < SERVICE_ENDPOINTS_MAX) {
            struct tt_str host = tt_json_get_str(from, "hostname");
            endpoint.host = host.len > 0 ? tt_str_xdup(host) : NULL;
            endpoint.is_own_pod = is_pod_in(yyjson_obj_get(from, "targetRef"), ns);
            slice->endpoints[slice->endpoint_count++] = endpoint;
        }
    }
}

static uint32_t read_affinity(yyjson_val *spec)
{
    int64_t timeout_s = tt_json_get_i64(spec, "sessionAffinityConfig.clientIP.timeoutSeconds", 0);
    if (!tt_str_eq_c(tt_json_get_str(spec, "sessionAffinity"), "ClientIP")) {
        return 0;
    }
    return timeout_s > 0 && timeout_s <= AFFINITY_MAX_S ? (uint32_t)timeout_s : AFFINITY_DEFAULT_S;
}

/* ---- entries ---- */

void services_read_lock(const struct services *services)
{
    (void)pthread_rwlock_rdlock(services->lock); /* no thread locks it twice */
}

void services_read_unlock(const struct services *services)
{
    (void)pthread_rwlock_unlock(services->lock); /* the caller holds it */
}

static void write_lock(struct services *services)
{
    (void)pthread_rwlock_wrlock(services->lock); /* no thread locks it twice */
}

static void write_unlock(struct services *services)
{
    (void)pthread_rwlock_unlock(services->lock); /* the caller holds it */
}

static void service_free(void *value)
{
    struct service *service = value;
    tt_list_remove(&service->changed);
    reverse_remove(&service->reverse);
    tt_free(service->key);
    tt_free(service->ports.all);
    tt_free(service->external_name);
    tt_free(service->pod_addresses);
    external_fini(&service->external);
    tt_free(service);
}

static void slice_free(void *value)
{
    struct slice *slice = value;
    tt_list_remove(&slice->link);
    tt_free(slice->ports.all);
    for (size_t i = 0; i < slice->endpoint_count; i++) {
        reverse_remove_endpoint(&slice->endpoints[i]);
        tt_free(slice->endpoints[i].host);
    }
    tt_free(slice->endpoints);
    tt_free(slice);
}

static struct service *ensure_service(struct services *services, struct tt_str key)
{
    struct service *service = tt_map_get(services->all, key);
    if (service == NULL) {
        service = TT_NEW(struct service);
        service->key = tt_str_xdup(key);
        tt_list_init(&service->slices);
        tt_list_init(&service->changed);
        if (tt_map_set(services->all, key, service, NULL) != TT_OK) {
            service_free(service);
            return NULL;
        }
    }
    return service;
}

void services_mark_changed(struct services *services, struct service *service)
{
    if (tt_list_empty(&service->changed)) {
        tt_list_push_back(&services->changed, &service->changed);
    }
    services->is_dirty = true;
}

/* Returns the Service's cluster IP, or 0 if it has none or one that admission no longer allows. */
static uint32_t read_cluster_ip(yyjson_val *spec, struct tt_str ns, struct tt_str key)
{
    uint32_t address = 0;
    if (tt_str_eq_c(tt_json_get_str(spec, "type"), "ExternalName") ||
        !tt_ipv4_parse(tt_json_get_str(spec, "clusterIP"), &address)) {
        return 0;
    }
    bool is_reserved = (address == TT_SERVICE_API && !tt_str_eq_c(key, API_KEY)) ||
                       (address == TT_SERVICE_DNS && !tt_namespace_is_system(ns));
    return is_reserved ? 0 : address;
}

void services_set(struct services *services, struct tt_str ns, struct tt_str name,
                  yyjson_val *object)
{
    char text[SERVICE_KEY_SIZE];
    write_lock(services);
    struct service *service = ensure_service(services, key_of(ns, name, text));
    write_unlock(services);
    if (service == NULL) {
        return;
    }
    yyjson_val *spec = yyjson_obj_get(object, "spec");
    yyjson_val *labels = tt_json_get(object, "metadata.labels");
    flows_mark_service(services, service); /* the addresses that it may lose */
    write_lock(services);
    owners_set_cluster_ip(services, service, read_cluster_ip(spec, ns, tt_str_c(service->key)));
    /* externalName can be left over after the type changes. */
    struct tt_str other = tt_str_eq_c(tt_json_get_str(spec, "type"), "ExternalName")
                              ? tt_json_get_str(spec, "externalName")
                              : TT_STR("");
    tt_free(service->external_name);
    service->external_name = other.len > 0 ? tt_str_xdup(other) : NULL;
    service->exists = object != NULL;
    service->affinity_s = read_affinity(spec);
    service->is_local = tt_str_eq_c(tt_json_get_str(spec, "internalTrafficPolicy"), "Local");
    service->is_ignored =
        yyjson_obj_get(labels, "service.kubernetes.io/service-proxy-name") != NULL ||
        yyjson_obj_get(labels, "service.kubernetes.io/headless") != NULL;
    read_ports(yyjson_obj_get(spec, "ports"), &service->ports);
    write_unlock(services);
    external_read(service, object);
    (void)external_probe(service, services->address); /* it has changed anyway */
    services_mark_changed(services, service);
}

static void replace_slice(struct services *services, struct tt_str ns, struct tt_str name,
                          yyjson_val *object)
{
    char text[SERVICE_KEY_SIZE];
    struct tt_str key = key_of(ns, name, text);
    struct slice *old = tt_map_get(services->slices, key);
    if (old != NULL) {
        services_mark_changed(services, old->service);
        (void)tt_map_remove(services->slices, key); /* always present */
    }
    yyjson_val *labels = tt_json_get(object, "metadata.labels");
    struct tt_str owner = tt_json_str_of(yyjson_obj_get(labels, "kubernetes.io/service-name"));
    if (owner.len == 0 || !tt_str_eq_c(tt_json_get_str(object, "addressType"), "IPv4")) {
        return;
    }
    struct slice *slice = TT_NEW(struct slice);
    char owner_key[SERVICE_KEY_SIZE];
    slice->service = ensure_service(services, key_of(ns, owner, owner_key));
    tt_list_init(&slice->link);
    if (slice->service == NULL || tt_map_set(services->slices, key, slice, NULL) != TT_OK) {
        slice_free(slice);
        return;
    }
    tt_list_push_back(&slice->service->slices, &slice->link);
    read_ports(yyjson_obj_get(object, "ports"), &slice->ports);
    read_endpoints(yyjson_obj_get(object, "endpoints"), ns, slice);
    for (size_t i = 0; i < slice->endpoint_count; i++) {
        struct endpoint *endpoint = &slice->endpoints[i];
        endpoint->service = slice->service;
        if (endpoint->is_ready) {
            reverse_add_endpoint(services->by_endpoint, endpoint);
        }
    }
    services_mark_changed(services, slice->service);
}

void services_set_slice(struct services *services, struct tt_str ns, struct tt_str name,
                        yyjson_val *object)
{
    write_lock(services);
    replace_slice(services, ns, name, object);
    write_unlock(services);
}

bool services_set_mode(struct services *services, struct tt_str key, enum services_mode mode)
{
    if (tt_str_eq_c(key, API_KEY)) {
        return false; /* a user of `default` can add a selector, which creates an Activator */
    }
    write_lock(services);
    /* Only a change frees an entry, so the default mode must not create one. */
    struct service *service =
        mode == SERVICES_HOLD_NONE ? tt_map_get(services->all, key) : ensure_service(services, key);
    write_unlock(services);
    if (service == NULL || service->mode == mode) {
        return false;
    }
    service->mode = mode;
    services_mark_changed(services, service);
    return true;
}

void services_set_node(struct services *services, const char *name, uint32_t address,
                       uint32_t gateway)
{
    services->node = tt_str_hash(tt_str_c(name));
    services->address = address;
    services->gateway = gateway;
}

void services_probe_ports(struct services *services)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    while (tt_map_next(services->all, &cursor, &key, &value)) {
        if (external_probe(value, services->address)) {
            services_mark_changed(services, value);
        }
    }
}

/* Returns the slice's number for the Service port `port`, or 0 if it has none. */
static uint16_t number_in(const struct slice *slice, const struct port *port)
{
    for (size_t i = 0; i < slice->ports.count; i++) {
        const struct port *own = &slice->ports.all[i];
        if (strcmp(own->name, port->name) == 0 && strcmp(own->protocol, port->protocol) == 0) {
            return own->number;
        }
    }
    return 0;
}

const struct endpoint *endpoint_next(struct endpoint_cursor *cursor)
{
    const struct tt_list *head = &cursor->service->slices;
    cursor->link = cursor->link != NULL ? cursor->link : head->next;
    for (; cursor->link != head; cursor->link = cursor->link->next, cursor->next = 0) {
        const struct slice *slice = TT_CONTAINER_OF(cursor->link, const struct slice, link);
        if (cursor->next == 0 && cursor->port != NULL) {
            cursor->number = number_in(slice, cursor->port);
        }
        if (cursor->next < slice->endpoint_count && (cursor->port == NULL || cursor->number != 0)) {
            return &slice->endpoints[cursor->next++];
        }
    }
    return NULL;
}

static const struct endpoint *next_ready(struct endpoint_cursor *cursor)
{
    const struct endpoint *endpoint = endpoint_next(cursor);
    while (endpoint != NULL && !endpoint->is_ready) {
        endpoint = endpoint_next(cursor);
    }
    return endpoint;
}

/* ---- DNS lookups ---- */

void services_label(uint32_t address, char out[TT_IPV4_TEXT_SIZE])
{
    tt_ipv4_format(address, out);
    for (char *at = out; *at != '\0'; at++) {
        *at = (char)(*at == '.' ? '-' : *at);
    }
}

static bool has_label(const struct endpoint *endpoint, struct tt_str label)
{
    char dashed[TT_IPV4_TEXT_SIZE];
    if (endpoint->host != NULL) {
        return tt_str_eq_c(label, endpoint->host);
    }
    services_label(endpoint->address, dashed);
    return tt_str_eq_c(label, dashed);
}

bool services_find(const struct services *services, struct tt_str ns, struct tt_str name,
                   struct services_name *ret_name)
{
    char text[SERVICE_KEY_SIZE];
    const struct service *service = tt_map_get(services->all, key_of(ns, name, text));
    if (service == NULL || !service->exists) {
        return false;
    }
    *ret_name = (struct services_name){service->address, service->external_name};
    return true;
}

size_t services_endpoints(const struct services *services, struct tt_str ns, struct tt_str name,
                          struct tt_str host, uint32_t *out, size_t count_max)
{
    char text[SERVICE_KEY_SIZE];
    size_t count = 0;
    const struct service *service = tt_map_get(services->all, key_of(ns, name, text));
    if (service == NULL) {
        return 0;
    }
    struct endpoint_cursor cursor = {.service = service};
    const struct endpoint *endpoint;
    while (count < count_max && (endpoint = next_ready(&cursor)) != NULL) {
        if (host.len == 0 || has_label(endpoint, host)) {
            out[count++] = endpoint->address;
        }
    }
    return count;
}

static bool is_port(const struct port *port, const struct services_port *query)
{
    return query == NULL || (tt_str_eq_nocase(query->name, tt_str_c(port->name)) &&
                             tt_str_eq_nocase(query->protocol, tt_str_c(port->protocol)));
}

size_t services_targets(const struct services *services, struct tt_str ns, struct tt_str name,
                        const struct services_port *port, struct services_target *out,
                        size_t count_max)
{
    char text[SERVICE_KEY_SIZE];
    size_t count = 0;
    const struct service *service = tt_map_get(services->all, key_of(ns, name, text));
    for (size_t i = 0; service != NULL && i < service->ports.count && count < count_max; i++) {
        const struct port *candidate = &service->ports.all[i];
        struct endpoint_cursor cursor = {.service = service, .port = candidate};
        const struct endpoint *endpoint;
        if (!is_port(candidate, port)) {
            continue;
        }
        if (service->address != 0) {
            out[count++] = (struct services_target){service->address, candidate->number, NULL};
            continue;
        }
        while (count < count_max && (endpoint = next_ready(&cursor)) != NULL) {
            out[count++] =
                (struct services_target){endpoint->address, cursor.number, endpoint->host};
        }
    }
    return count;
}

/* ---- environment variables ---- */

/* Converts a name to its variable form, as Kubernetes does: "my-db" becomes MY_DB. */
static void write_name(struct tt_str name, char out[VARIABLE_SIZE])
{
    size_t size = name.len < VARIABLE_SIZE ? name.len : VARIABLE_SIZE - 1;
    for (size_t i = 0; i < size; i++) {
        char c = name.ptr[i];
        out[i] = c == '-' ? '_' : c >= 'a' && c <= 'z' ? (char)(c - 'a' + 'A') : c;
    }
    out[size] = '\0';
}

static void variables_of_port(const struct port *port, const char *name, const char *address,
                              struct tt_buf *out)
{
    char protocol[VARIABLE_SIZE];
    char title[VARIABLE_SIZE];
    unsigned number = port->number;
    write_name(tt_str_c(port->protocol), protocol);
    write_name(tt_str_c(port->name), title);
    if (port->name[0] != '\0') {
        tt_buf_printf(out, "%s_SERVICE_PORT_%s=%u\n", name, title, number);
    }
    tt_buf_printf(out, "%s_PORT_%u_%s=%s://%s:%u\n", name, number, protocol, port->protocol,
                  address, number);
    tt_buf_printf(out, "%s_PORT_%u_%s_PROTO=%s\n", name, number, protocol, port->protocol);
    tt_buf_printf(out, "%s_PORT_%u_%s_PORT=%u\n", name, number, protocol, number);
    tt_buf_printf(out, "%s_PORT_%u_%s_ADDR=%s\n", name, number, protocol, address);
}

static size_t variable_count(const struct service *service)
{
    size_t count = 3;
    for (size_t i = 0; i < service->ports.count; i++) {
        count += service->ports.all[i].name[0] != '\0' ? 5 : 4;
    }
    return count;
}

static void variables_of(const struct service *service, struct tt_buf *out)
{
    char name[VARIABLE_SIZE];
    char address[TT_IPV4_TEXT_SIZE];
    struct tt_str key = tt_str_c(service->key);
    const struct port *first = service->ports.all;
    write_name(tt_str_skip(key, (size_t)tt_str_find(key, '/') + 1), name);
    tt_ipv4_format(service->address, address);
    tt_buf_printf(out, "%s_SERVICE_HOST=%s\n%s_SERVICE_PORT=%u\n%s_PORT=%s://%s:%u\n", name,
                  address, name, first->number, name, first->protocol, address, first->number);
    for (size_t i = 0; i < service->ports.count; i++) {
        variables_of_port(&service->ports.all[i], name, address, out);
    }
}

static int by_key(const void *a, const void *b)
{
    const struct service *const *left = a;
    const struct service *const *right = b;
    return strcmp((*left)->key, (*right)->key);
}

size_t services_variables(const struct services *services, struct tt_str ns, struct tt_buf *out)
{
    size_t cursor = 0;
    size_t found = 0;
    size_t written = 0;
    struct tt_str key;
    void *value;
    const struct service **all = tt_xcalloc(tt_map_count(services->all) + 1, sizeof *all);
    while (tt_map_next(services->all, &cursor, &key, &value)) {
        const struct service *service = value;
        bool is_in_namespace = ns.len > 0 && tt_str_starts(key, ns) && key.ptr[ns.len] == '/';
        if (service->exists && service->address != 0 && service->ports.count > 0 &&
            (is_in_namespace || tt_str_eq_c(key, API_KEY))) {
            all[found++] = service;
        }
    }
    qsort(all, found, sizeof *all, by_key);
    size_t remaining = SERVICES_VARIABLES_MAX;
    while (written < found && variable_count(all[written]) <= remaining) {
        remaining -= variable_count(all[written]);
        variables_of(all[written++], out);
    }
    tt_free(all);
    return found - written;
}

/* ---- rules ---- */

/* Reports whether the destination belongs to `port`. Only the number of a node port is compared. */
static bool is_destination(const struct service *service, const struct port *port, uint32_t address,
                           uint16_t number)
{
    bool is_external = port->is_on_nodes || service->external.count > 0;
    return address == service->address
               ? number == port->number
               : number == port->node_port || (is_external && number == port->number);
}

static const struct port *tcp_port(const struct service *service, uint32_t address, uint16_t port)
{
    for (size_t i = 0; service != NULL && i < service->ports.count; i++) {
        const struct port *own = &service->ports.all[i];
        if (is_destination(service, own, address, port) && strcmp(own->protocol, "tcp") == 0) {
            return own;
        }
    }
    return NULL;
}

enum services_route services_route(const struct services *services, struct tt_str key,
                                   uint32_t address, uint16_t port)
{
    const struct service *service = tt_map_get(services->all, key);
    const struct port *own = tcp_port(service, address, port);
    enum services_route route = own != NULL ? service_rules_route(service, own) : SERVICES_REFUSE;
    /* Outdated rules would log a replayed packet again, in a loop, or reject it. */
    return route == SERVICES_FORWARD && !tt_list_empty(&service->changed) ? SERVICES_HOLD : route;
}

bool services_backend(const struct services *services, struct tt_str key, uint32_t address,
                      uint16_t port, struct sockaddr_in *ret_endpoint)
{
    const struct service *service = tt_map_get(services->all, key);
    struct endpoint_cursor cursor = {.service = service, .port = tcp_port(service, address, port)};
    const struct endpoint *endpoint = cursor.port != NULL ? next_ready(&cursor) : NULL;
    if (endpoint != NULL) {
        *ret_endpoint = (struct sockaddr_in){.sin_family = AF_INET,
                                             .sin_port = htons(cursor.number),
                                             .sin_addr.s_addr = htonl(endpoint->address)};
    }
    return endpoint != NULL;
}

static struct tt_str namespace_of(const struct service *service)
{
    struct tt_str key = tt_str_c(service->key);
    return tt_str_head(key, (size_t)tt_str_find(key, '/'));
}

/* Reports whether the Service's section may have `size` bytes. It may always keep its size. The
 * API's Service always fits, because the pods of all namespaces depend on it. */
static bool rules_fit(const struct services *services, const struct service *service, size_t size)
{
    const size_t *own = tt_map_get(services->usage, namespace_of(service));
    size_t growth = size - service->rules_size;
    return size <= service->rules_size || strcmp(service->key, API_KEY) == 0 ||
           tt_share_fits((own != NULL ? *own : 0) + growth, services->rules_size + growth,
                         RULES_SIZE_MAX);
}

static void set_rules_size(struct services *services, struct service *service, size_t size)
{
    struct tt_str ns = namespace_of(service);
    size_t *own = tt_map_get(services->usage, ns);
    if (own == NULL) {
        own = TT_NEW(size_t);
        int r = tt_map_set(services->usage, ns, own, NULL);
        TT_ASSERT(r == TT_OK); /* there are never more namespaces than Services */
    }
    *own = *own - service->rules_size + size;
    services->rules_size = services->rules_size - service->rules_size + size;
    service->rules_size = size;
    if (*own == 0) {
        (void)tt_map_remove(services->usage, ns); /* always present */
    }
}

/* Charges a section of `size` bytes to the Service. Returns false, and charges nothing, if it
 * exceeds the namespace's share. */
static bool charge_rules(struct services *services, struct service *service, size_t size)
{
    bool fits = rules_fit(services, service, size);
    if (!fits && service->refused_size == 0) {
        TT_LOG(TT_LOG_WARN, "network",
               "a Service is unreachable: its namespace has too many Service ports and endpoints",
               TT_F_C("name", service->key));
    }
    service->refused_size = fits ? 0 : size;
    set_rules_size(services, service, fits ? size : 0);
    return fits;
}

static bool has_external_address(const struct service *service)
{
    bool has_address = service->external.count > 0;
    for (size_t i = 0; i < service->ports.count; i++) {
        has_address |= service->ports.all[i].is_on_nodes;
    }
    return has_address;
}

static int put_rules(struct services *services, struct service *service, struct ruleset *rules,
                     const char *table, struct tt_err *err)
{
    struct service_scripts all, inside = {.add.len = 0};
    int r = TT_OK;
    service_rules_write(services, service, table, true, &all);
    bool is_complete = tt_buf_ok(&all.add) && tt_buf_ok(&all.remove);
    pacer_add(services->pacer, namespace_of(service), all.size);
    service->frontends = service_rules_frontends(service);
    owners_record_rules(service);
    if (!charge_rules(services, service, is_complete ? all.size : 2 * RULES_SIZE_MAX) ||
        all.add.len == 0) {
        ruleset_drop(rules, "service", tt_str_c(service->key));
    } else {
        const struct ruleset_scripts desired = {tt_buf_view(&all.add), tt_buf_view(&all.remove)};
        struct ruleset_scripts fallback = {TT_STR(""), TT_STR("")};
        if (has_external_address(service)) { /* a conflict must not affect the cluster IP */
            service_rules_write(services, service, table, false, &inside);
            fallback =
                (struct ruleset_scripts){tt_buf_view(&inside.add), tt_buf_view(&inside.remove)};
        }
        r = ruleset_put_guarded(rules, "service", tt_str_c(service->key), &desired, &fallback, err);
    }
    service_scripts_fini(&all);
    service_scripts_fini(&inside);
    flows_mark_service(services, service);
    return r;
}

bool services_are_dirty(const struct services *services)
{
    return services->is_dirty;
}

/* Rewrites the Service's section, and frees a Service of which nothing remains. */
static int apply_service(struct services *services, struct service *service, struct ruleset *rules,
                         const char *table, struct tt_err *err)
{
    int r = put_rules(services, service, rules, table, err);
    if (r != TT_OK) {
        services_mark_changed(services, service);
        return r;
    }
    tt_list_remove(&service->changed);
    if (!service->exists && tt_list_empty(&service->slices) &&
        service->mode == SERVICES_HOLD_NONE) {
        write_lock(services);
        TT_AUTO_FREE char *key = TT_TAKE(service->key);    /* the map reads it while freeing */
        (void)tt_map_remove(services->all, tt_str_c(key)); /* safe during iteration */
        write_unlock(services);
    }
    return TT_OK;
}

/* Applies the Service if the pacer allows it. Otherwise removes at once a section with outdated
 * addresses or ports, because another Service or pod may receive them. */
static int apply_paced(struct services *services, struct service *service, struct ruleset *rules,
                       const char *table, struct tt_err *err)
{
    if (pacer_has_room(services->pacer, namespace_of(service))) {
        pacer_add(services->pacer, namespace_of(service), service->rules_size);
        return apply_service(services, service, rules, table, err);
    }
    if (service->rules_size > 0 &&
        (service->has_stale_rules || service->frontends != service_rules_frontends(service))) {
        pacer_add(services->pacer, namespace_of(service), service->rules_size);
        ruleset_drop(rules, "service", tt_str_c(service->key));
        set_rules_size(services, service, 0);
    }
    return TT_OK;
}

int services_apply(struct services *services, struct ruleset *rules, const char *table, bool is_new,
                   struct tt_err *err)
{
    struct tt_list *head = &services->changed, *next;
    struct tt_str key;
    void *value;
    int r = TT_OK;
    for (size_t i = 0; is_new && r == TT_OK && tt_map_next(services->all, &i, &key, &value);) {
        r = apply_service(services, value, rules, table, err);
    }
    for (struct tt_list *node = head->next; r == TT_OK && node != head; node = next) {
        next = node->next;
        r = apply_paced(services, TT_CONTAINER_OF(node, struct service, changed), rules, table,
                        err);
    }
    for (size_t i = 0; r == TT_OK && tt_map_next(services->all, &i, &key, &value);) {
        struct service *service = value;
        if (service->refused_size > 0 && rules_fit(services, service, service->refused_size)) {
            r = apply_paced(services, service, rules, table, err);
        }
    }
    services->is_dirty = r != TT_OK;
    return r;
}

size_t services_rules_size(const struct services *services, struct tt_str ns, struct tt_str name)
{
    char text[SERVICE_KEY_SIZE];
    const struct service *service = tt_map_get(services->all, key_of(ns, name, text));
    return service != NULL ? service->rules_size : 0;
}

/* ---- lifecycle ---- */

struct services *services_new(struct pacer *pacer)
{
    struct services *services = TT_NEW(struct services);
    services->pacer = pacer;
    services->lock = TT_NEW(pthread_rwlock_t);
    (void)pthread_rwlock_init(services->lock, NULL); /* cannot fail with default attributes */
    tt_list_init(&services->changed);
    services->all = tt_map_new(ENTRIES_MAX, service_free);
    services->slices = tt_map_new(SLICES_MAX, slice_free);
    services->usage = tt_map_new(ENTRIES_MAX, tt_free);
    services->pods = tt_map_new(ENTRIES_MAX, tt_free);
    services->cluster_ips = tt_map_new(ENTRIES_MAX, tt_free);
    services->by_endpoint = TT_NEW(struct reverse_index);
    services->by_cluster_ip = TT_NEW(struct reverse_index);
    services->udp_frontends = tt_map_new(UDP_FRONTENDS_MAX, tt_free);
    return services;
}

void services_free(struct services *services)
{
    if (services != NULL) {
        tt_map_free(services->slices); /* first: slices are linked into Services */
        tt_map_free(services->all);
        tt_map_free(services->usage);
        tt_map_free(services->pods);
        tt_map_free(services->cluster_ips);
        tt_map_free(services->udp_frontends);
        tt_free(services->by_endpoint); /* after the entries, which unlink themselves */
        tt_free(services->by_cluster_ip);
        (void)pthread_rwlock_destroy(services->lock); /* unlocked */
        tt_free(services->lock);
        tt_free(services);
    }
}
