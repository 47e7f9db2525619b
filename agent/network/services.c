/* Services and EndpointSlices arrive in any order. The first to arrive creates the entry, which has
 * no effect until the Service exists. Watch events mark an entry as changed, and services_apply
 * rewrites its ruleset section.
 *
 * Each Service port gets a chain that picks an endpoint, and map elements that jump to that chain
 * from the cluster IP and from the node port.
 *
 * The rules grow with ports times endpoints, so small objects can produce more than one nftables
 * transaction holds. Namespaces therefore share RULES_SIZE_MAX (base/share.h). A Service beyond its
 * namespace's share has no rules until there is room. */
#include "agent/network/services.h"

#include <stdio.h>
#include <stdlib.h>

#include "agent/network/packets.h"
#include "base/cidr.h"
#include "base/log.h"
#include "base/map.h"
#include "base/queue.h"
#include "base/share.h"
#include "model/kinds/core/service_range.h"
#include "model/kinds/core/system_namespace.h"

enum {
    SERVICES_MAX = 1 << 16,
    SLICES_MAX = 1 << 17,
    PORTS_MAX = 64, /* per Service */
    ADDRESSES_MAX = 1000,
    PORT_NAME_SIZE = 64,
    KEY_SIZE = 520,
    VARIABLE_SIZE = 64, /* one DNS label in a variable name */
    HOLDS_PER_S = 5000, /* logged for each port, so that one Service cannot flood the agent */
    TEXT_MAX = 16 << 20,
    RULES_SIZE_MAX = 32 << 20 /* bytes of commands for all Services */
};
#define API_KEY "default/kubernetes"

struct port {
    char name[PORT_NAME_SIZE]; /* matches Service ports to slice ports */
    char protocol[5];          /* "tcp", "udp", "sctp" */
    uint16_t number;           /* Service port or endpoint port */
    uint16_t node_port;        /* Services only; 0 = none */
};
struct ports {
    struct port *all; /* owned */
    size_t count;     /* at most PORTS_MAX */
};
struct slice {
    struct tt_list link;     /* in the Service's slice list */
    struct service *service; /* borrowed; lives while it has slices */
    struct ports ports;
    uint32_t *addresses;  /* owned; ready endpoints only */
    char **hosts;         /* owned; each address's hostname or NULL */
    size_t address_count; /* at most ADDRESSES_MAX */
};
struct service {
    char *key; /* owned; namespace/name */
    struct tt_list slices;
    struct ports ports;
    uint32_t address;    /* cluster IP; 0 = none */
    char *external_name; /* owned; NULL unless type is ExternalName */
    size_t rules_size;   /* bytes of its section in the ruleset */
    size_t refused_size; /* bytes of the section that exceeded the share; 0 = none */
    enum services_mode mode;
    bool exists;     /* false if known only from its slices */
    bool is_sticky;  /* sessionAffinity is ClientIP */
    bool is_changed; /* not yet applied to the ruleset */
};
struct services {
    struct tt_map *all;    /* owned; key -> struct service */
    struct tt_map *slices; /* owned; namespace/name -> struct slice */
    struct tt_map *usage;  /* owned; namespace -> size_t, the sum of its rules_size */
    size_t rules_size;     /* of all Services */
    bool is_dirty;         /* at least one Service has changed */
};

static struct tt_str key_of(struct tt_str ns, struct tt_str name, char out[KEY_SIZE])
{
    int size = snprintf(out, KEY_SIZE, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    return tt_str(out, (size_t)size < KEY_SIZE ? (size_t)size : KEY_SIZE - 1);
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
    ports->all = tt_xcalloc(PORTS_MAX, sizeof *ports->all);
    ports->count = 0;
    yyjson_arr_foreach(list, index, count, from)
    {
        struct port port = {.number = 0};
        struct tt_str name = tt_json_get_str(from, "name");
        int64_t number = tt_json_get_i64(from, "port", 0);
        int64_t node_port = tt_json_get_i64(from, "nodePort", 0);
        if (ports->count == PORTS_MAX || name.len >= PORT_NAME_SIZE || number < 1 ||
            number > UINT16_MAX || node_port < 0 || node_port > UINT16_MAX ||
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

static void read_addresses(yyjson_val *endpoints, struct slice *slice)
{
    size_t index;
    size_t count;
    yyjson_val *endpoint;
    slice->addresses = tt_xcalloc(yyjson_arr_size(endpoints) + 1, sizeof *slice->addresses);
    slice->hosts = tt_xcalloc(yyjson_arr_size(endpoints) + 1, sizeof *slice->hosts);
    yyjson_arr_foreach(endpoints, index, count, endpoint)
    {
        uint32_t address;
        struct tt_str text =
            tt_json_str_of(yyjson_arr_get_first(yyjson_obj_get(endpoint, "addresses")));
        if (!yyjson_is_false(tt_json_get(endpoint, "conditions.ready")) &&
            tt_ipv4_parse(text, &address) && is_valid_endpoint(address) &&
            slice->address_count < ADDRESSES_MAX) {
            struct tt_str host = tt_json_get_str(endpoint, "hostname");
            slice->hosts[slice->address_count] = host.len > 0 ? tt_str_xdup(host) : NULL;
            slice->addresses[slice->address_count++] = address;
        }
    }
}

/* ---- entries ---- */

static void service_free(void *value)
{
    struct service *service = value;
    tt_free(service->key);
    tt_free(service->ports.all);
    tt_free(service->external_name);
    tt_free(service);
}

static void slice_free(void *value)
{
    struct slice *slice = value;
    tt_list_remove(&slice->link);
    tt_free(slice->ports.all);
    for (size_t i = 0; i < slice->address_count; i++) {
        tt_free(slice->hosts[i]);
    }
    tt_free(slice->hosts);
    tt_free(slice->addresses);
    tt_free(slice);
}

static struct service *ensure_service(struct services *services, struct tt_str key)
{
    struct service *service = tt_map_get(services->all, key);
    if (service == NULL) {
        service = TT_NEW(struct service);
        service->key = tt_str_xdup(key);
        tt_list_init(&service->slices);
        if (tt_map_set(services->all, key, service, NULL) != TT_OK) {
            service_free(service); /* more Services than cluster IPs */
            return NULL;
        }
    }
    return service;
}

static void mark_changed(struct services *services, struct service *service)
{
    service->is_changed = true;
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
    char text[KEY_SIZE];
    struct service *service = ensure_service(services, key_of(ns, name, text));
    if (service == NULL) {
        return;
    }
    yyjson_val *spec = yyjson_obj_get(object, "spec");
    service->address = read_cluster_ip(spec, ns, tt_str_c(service->key));
    /* externalName can be left over after the type changes. */
    struct tt_str other = tt_str_eq_c(tt_json_get_str(spec, "type"), "ExternalName")
                              ? tt_json_get_str(spec, "externalName")
                              : TT_STR("");
    tt_free(service->external_name);
    service->external_name = other.len > 0 ? tt_str_xdup(other) : NULL;
    service->exists = object != NULL;
    service->is_sticky = tt_str_eq_c(tt_json_get_str(spec, "sessionAffinity"), "ClientIP");
    read_ports(yyjson_obj_get(spec, "ports"), &service->ports);
    mark_changed(services, service);
}

void services_set_slice(struct services *services, struct tt_str ns, struct tt_str name,
                        yyjson_val *object)
{
    char text[KEY_SIZE];
    struct tt_str key = key_of(ns, name, text);
    struct slice *old = tt_map_get(services->slices, key);
    if (old != NULL) {
        mark_changed(services, old->service);
        (void)tt_map_remove(services->slices, key); /* always present */
    }
    yyjson_val *labels = tt_json_get(object, "metadata.labels");
    struct tt_str owner = tt_json_str_of(yyjson_obj_get(labels, "kubernetes.io/service-name"));
    if (owner.len == 0 || !tt_str_eq_c(tt_json_get_str(object, "addressType"), "IPv4")) {
        return;
    }
    struct slice *slice = TT_NEW(struct slice);
    char owner_key[KEY_SIZE];
    slice->service = ensure_service(services, key_of(ns, owner, owner_key));
    tt_list_init(&slice->link);
    if (slice->service == NULL || tt_map_set(services->slices, key, slice, NULL) != TT_OK) {
        slice_free(slice);
        return;
    }
    tt_list_push_back(&slice->service->slices, &slice->link);
    read_ports(yyjson_obj_get(object, "ports"), &slice->ports);
    read_addresses(yyjson_obj_get(object, "endpoints"), slice);
    mark_changed(services, slice->service);
}

bool services_set_mode(struct services *services, struct tt_str key, enum services_mode mode)
{
    struct service *service = ensure_service(services, key);
    if (service == NULL || service->mode == mode) {
        return false;
    }
    service->mode = mode;
    mark_changed(services, service);
    return true;
}

/* ---- DNS lookups ---- */

bool services_find(const struct services *services, struct tt_str ns, struct tt_str name,
                   struct services_name *ret_name)
{
    char text[KEY_SIZE];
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
    char text[KEY_SIZE];
    size_t count = 0;
    const struct service *service = tt_map_get(services->all, key_of(ns, name, text));
    if (service == NULL) {
        return 0;
    }
    const struct tt_list *head = &service->slices;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct slice *slice = TT_CONTAINER_OF(node, const struct slice, link);
        for (size_t i = 0; i < slice->address_count && count < count_max; i++) {
            if (host.len == 0 || tt_str_eq_c(host, slice->hosts[i])) {
                out[count++] = slice->addresses[i];
            }
        }
    }
    return count;
}

static bool is_port(const struct port *port, const struct services_port *query)
{
    return tt_str_eq_nocase(query->name, tt_str_c(port->name)) &&
           tt_str_eq_nocase(query->protocol, tt_str_c(port->protocol));
}

static const struct port *find_port(const struct ports *ports, const struct services_port *query)
{
    for (size_t i = 0; i < ports->count; i++) {
        if (is_port(&ports->all[i], query)) {
            return &ports->all[i];
        }
    }
    return NULL;
}

size_t services_targets(const struct services *services, struct tt_str ns, struct tt_str name,
                        const struct services_port *port, struct services_target *out,
                        size_t count_max)
{
    char text[KEY_SIZE];
    size_t count = 0;
    const struct service *service = tt_map_get(services->all, key_of(ns, name, text));
    const struct port *own = service != NULL ? find_port(&service->ports, port) : NULL;
    if (own == NULL || count_max == 0) {
        return 0;
    }
    if (service->address != 0) {
        out[0] = (struct services_target){service->address, own->number, NULL};
        return 1;
    }
    const struct tt_list *head = &service->slices;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct slice *slice = TT_CONTAINER_OF(node, const struct slice, link);
        const struct port *target = find_port(&slice->ports, port);
        for (size_t i = 0; target != NULL && i < slice->address_count && count < count_max; i++) {
            out[count++] =
                (struct services_target){slice->addresses[i], target->number, slice->hosts[i]};
        }
    }
    return count;
}

const char *services_owner(const struct services *services, uint32_t address)
{
    size_t at = 0;
    struct tt_str key;
    void *value;
    while (tt_map_next(services->all, &at, &key, &value)) {
        const struct service *service = value;
        if (service->exists && service->address == address && address != 0) {
            return service->key;
        }
    }
    return NULL;
}

bool services_route_to(const struct services *services, uint32_t address)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    while (tt_map_next(services->slices, &cursor, &key, &value)) {
        const struct slice *slice = value;
        bool has_cluster_ip = slice->service->exists && slice->service->address != 0;
        for (size_t i = 0; has_cluster_ip && i < slice->address_count; i++) {
            if (slice->addresses[i] == address) {
                return true;
            }
        }
    }
    return false;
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

static bool first_endpoint(const struct service *service, const struct port *port,
                           struct sockaddr_in *ret_endpoint)
{
    const struct services_port query = {tt_str_c(port->name), tt_str_c(port->protocol)};
    const struct tt_list *head = &service->slices;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct slice *slice = TT_CONTAINER_OF(node, const struct slice, link);
        const struct port *target = find_port(&slice->ports, &query);
        if (slice->address_count > 0 && target != NULL) {
            *ret_endpoint = (struct sockaddr_in){.sin_family = AF_INET,
                                                 .sin_port = htons(target->number),
                                                 .sin_addr.s_addr = htonl(slice->addresses[0])};
            return true;
        }
    }
    return false;
}

static bool can_hold(const struct service *service, const struct port *port)
{
    return service->mode != SERVICES_HOLD_NONE && strcmp(port->protocol, "tcp") == 0;
}

static enum services_route route_of(const struct service *service, const struct port *port)
{
    struct sockaddr_in endpoint;
    bool is_ready = first_endpoint(service, port, &endpoint);
    if (can_hold(service, port) && (!is_ready || service->mode == SERVICES_HOLD_ALL)) {
        return SERVICES_HOLD;
    }
    return is_ready ? SERVICES_FORWARD : SERVICES_REFUSE;
}

static const struct port *tcp_port(const struct service *service, uint32_t address, uint16_t port)
{
    for (size_t i = 0; service != NULL && i < service->ports.count; i++) {
        const struct port *own = &service->ports.all[i];
        if (port == (address == service->address ? own->number : own->node_port) &&
            strcmp(own->protocol, "tcp") == 0) {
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
    return own != NULL ? route_of(service, own) : SERVICES_REFUSE;
}

bool services_backend(const struct services *services, struct tt_str key, uint32_t address,
                      uint16_t port, struct sockaddr_in *ret_endpoint)
{
    const struct service *service = tt_map_get(services->all, key);
    const struct port *own = tcp_port(service, address, port);
    return own != NULL && first_endpoint(service, own, ret_endpoint);
}

/* Appends map elements ("0 : 10.244.1.2 . 80, 1 : ...") and returns their number. */
static size_t write_endpoints(const struct service *service, const struct port *port,
                              struct tt_buf *out)
{
    size_t written = 0;
    const struct tt_list *head = &service->slices;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct slice *slice = TT_CONTAINER_OF(node, const struct slice, link);
        for (size_t i = 0; i < slice->ports.count; i++) {
            const struct port *target = &slice->ports.all[i];
            bool matches = strcmp(target->name, port->name) == 0 &&
                           strcmp(target->protocol, port->protocol) == 0;
            for (size_t j = 0; matches && j < slice->address_count && written < ADDRESSES_MAX;
                 j++) {
                char address[TT_IPV4_TEXT_SIZE];
                tt_ipv4_format(slice->addresses[j], address);
                tt_buf_printf(out, "%s%zu : %s . %u", written > 0 ? ", " : "", written, address,
                              target->number);
                written++;
            }
        }
    }
    return written;
}

struct rules {
    const char *table;       /* borrowed */
    struct tt_buf *add;      /* borrowed; commands that add the section */
    struct tt_buf *elements; /* borrowed; commands that delete elements; run first */
    struct tt_buf *chains;   /* borrowed; commands that delete chains */
};

/* Appends a rule that logs new connections: all of them if they are held, or else a sample. */
static void write_log(const struct service *service, const char *chain, bool is_held,
                      const struct rules *to)
{
    struct tt_str ns = TT_STR(""), name = tt_str_c(service->key);
    TT_IGNORE(tt_str_cut(&name, '/', &ns)); /* every key has a slash */
    unsigned rate = is_held ? HOLDS_PER_S : 2;
    tt_buf_printf(to->add,
                  "add rule ip %s %s limit rate %u/second burst %u packets "
                  "log prefix \"%.*s%c%.*s\" group %d\n",
                  to->table, chain, rate, rate, TT_STR_ARG(ns),
                  is_held ? '/' : SERVICES_SAMPLE_MARK, TT_STR_ARG(name), PACKETS_LOG_GROUP);
}

static void write_port(const struct service *service, const struct port *port, unsigned number,
                       const struct rules *to)
{
    TT_AUTO_BUF struct tt_buf endpoints;
    char chain[KEY_SIZE + 32];
    char address[TT_IPV4_TEXT_SIZE];
    tt_buf_init(&endpoints, TEXT_MAX / 4);
    size_t count = write_endpoints(service, port, &endpoints);
    bool is_held = route_of(service, port) == SERVICES_HOLD;
    if (count == 0 && !is_held) {
        return; /* no endpoints: the base rules reject the traffic */
    }
    /* The full name, because a tenant could choose a name with the hash of another Service. */
    (void)snprintf(chain, sizeof chain, "service/%s/%u", service->key, number);
    tt_ipv4_format(service->address, address);
    tt_buf_printf(to->add, "add chain ip %s %s\n", to->table, chain);
    if (can_hold(service, port)) {
        write_log(service, chain, is_held, to);
    }
    if (is_held) {
        tt_buf_printf(to->add, "add rule ip %s %s drop\n", to->table, chain);
    } else {
        tt_buf_printf(
            to->add,
            "add rule ip %s %s meta l4proto %s dnat ip addr . port to %s mod %zu map { %.*s }\n",
            to->table, chain, port->protocol,
            service->is_sticky ? "jhash ip saddr" : "numgen random", count, (int)endpoints.len,
            endpoints.ptr);
    }
    tt_buf_printf(to->add, "add element ip %s services { %s . %s . %u : goto %s }\n", to->table,
                  address, port->protocol, port->number, chain);
    tt_buf_printf(to->elements, "delete element ip %s services { %s . %s . %u }\n", to->table,
                  address, port->protocol, port->number);
    if (port->node_port != 0) {
        tt_buf_printf(to->add, "add element ip %s node_services { %s . %u : goto %s }\n", to->table,
                      port->protocol, port->node_port, chain);
        tt_buf_printf(to->elements, "delete element ip %s node_services { %s . %u }\n", to->table,
                      port->protocol, port->node_port);
    }
    tt_buf_printf(to->chains, "delete chain ip %s %s\n", to->table, chain);
}

static struct tt_str namespace_of(const struct service *service)
{
    struct tt_str key = tt_str_c(service->key);
    return tt_str_head(key, (size_t)tt_str_find(key, '/'));
}

/* Reports whether the Service's section may have `size` bytes. It may always keep its size. */
static bool rules_fit(const struct services *services, const struct service *service, size_t size)
{
    const size_t *own = tt_map_get(services->usage, namespace_of(service));
    size_t growth = size - service->rules_size;
    return size <= service->rules_size ||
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

static int put_rules(struct services *services, struct service *service, struct ruleset *rules,
                     const char *table, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf add;
    TT_AUTO_BUF struct tt_buf remove;
    TT_AUTO_BUF struct tt_buf chains;
    tt_buf_init(&add, TEXT_MAX);
    tt_buf_init(&remove, TEXT_MAX);
    tt_buf_init(&chains, TEXT_MAX);
    const struct rules to = {table, &add, &remove, &chains};
    for (size_t i = 0; service->address != 0 && i < service->ports.count; i++) {
        write_port(service, &service->ports.all[i], (unsigned)i, &to);
    }
    if (!charge_rules(services, service, add.len) || add.len == 0) {
        ruleset_drop(rules, "service", tt_str_c(service->key));
        return TT_OK;
    }
    tt_buf_str(&remove, tt_buf_view(&chains));
    if (!tt_buf_ok(&add) || !tt_buf_ok(&remove)) {
        return TT_FAIL(err, TT_ETOOLARGE, "service %s has too many endpoints", service->key);
    }
    const struct ruleset_scripts desired = {tt_buf_view(&add), tt_buf_view(&remove)};
    const struct ruleset_scripts none = {TT_STR(""), TT_STR("")};
    return ruleset_put_guarded(rules, "service", tt_str_c(service->key), &desired, &none, err);
}

bool services_are_dirty(const struct services *services)
{
    return services->is_dirty;
}

/* Rewrites the sections of the Services that have changed or that now fit. */
static int apply_once(struct services *services, struct ruleset *rules, const char *table,
                      bool is_new, bool *ret_has_shrunk, struct tt_err *err)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    int r = TT_OK;
    while (r == TT_OK && tt_map_next(services->all, &cursor, &key, &value)) {
        struct service *service = value;
        bool has_room =
            service->refused_size > 0 && rules_fit(services, service, service->refused_size);
        if (!service->is_changed && !is_new && !has_room) {
            continue;
        }
        size_t size = service->rules_size;
        r = put_rules(services, service, rules, table, err);
        *ret_has_shrunk = *ret_has_shrunk || service->rules_size < size;
        service->is_changed = r != TT_OK;
        if (r == TT_OK && !service->exists && tt_list_empty(&service->slices) &&
            service->mode == SERVICES_HOLD_NONE) {
            (void)tt_map_remove(services->all, key); /* safe during iteration */
        }
    }
    return r;
}

int services_apply(struct services *services, struct ruleset *rules, const char *table, bool is_new,
                   struct tt_err *err)
{
    bool has_shrunk = false;
    int r = apply_once(services, rules, table, is_new, &has_shrunk, err);
    if (r == TT_OK && has_shrunk) { /* a Service visited earlier may fit now */
        r = apply_once(services, rules, table, false, &has_shrunk, err);
    }
    services->is_dirty = r != TT_OK;
    return r;
}

size_t services_rules_size(const struct services *services, struct tt_str ns, struct tt_str name)
{
    char text[KEY_SIZE];
    const struct service *service = tt_map_get(services->all, key_of(ns, name, text));
    return service != NULL ? service->rules_size : 0;
}

/* ---- lifecycle ---- */

struct services *services_new(void)
{
    struct services *services = TT_NEW(struct services);
    services->all = tt_map_new(SERVICES_MAX, service_free);
    services->slices = tt_map_new(SLICES_MAX, slice_free);
    services->usage = tt_map_new(SERVICES_MAX, tt_free);
    return services;
}

void services_free(struct services *services)
{
    if (services != NULL) {
        tt_map_free(services->slices); /* first: slices are linked into Services */
        tt_map_free(services->all);
        tt_map_free(services->usage);
        tt_free(services);
    }
}
