/* Each Service port has up to four chains, named service/NAMESPACE/NAME/INDEX and a suffix:
 *   (none)     picks one of all endpoints, or holds the connection (activators.h)
 *   /local     picks one of this node's endpoints, or drops the packet
 *   /external  applies externalTrafficPolicy: Local; pods and the node itself may use all endpoints
 *   /balancer  applies loadBalancerSourceRanges
 * Map elements lead to them from the cluster IP, the node port and the external addresses.
 *
 * A chain uses terminating endpoints only if it has no ready one. For session affinity, the shared
 * set `affinity` holds pairs of a client and an endpoint's mark. It is not part of the section, so
 * clients keep their endpoints when the section is rewritten.
 *
 * The kernel searches all sets of the table to add an anonymous map, and validates all chains in
 * each commit. A few endpoints therefore get a rule each, and maps and chains count as more than
 * their text. */
#include "agent/network/proxy/rules.h"

#include <stdio.h>

#include "agent/network/packets.h"
#include "agent/network/proxy/owners.h"
#include "base/hash.h"
#include "base/siphash.h"
#include "model/kinds/network/service_address.h"

enum {
    HOLDS_PER_S = 5000, /* logged for each port, so that one Service cannot flood the agent */
    STICKY_MAX = 256,   /* endpoints; each needs two rules, so more are chosen by a hash alone */
    STICKY_TOTAL_MAX = 2048, /* the same, for the product of a Service's ports and endpoints */
    UNMAPPED_MAX = 8,        /* endpoints that are chosen without a map */
    MAP_COST = 8 << 10,      /* in bytes of commands */
    CHAIN_COST = 512,
    TEXT_MAX = 16 << 20,
    CHAIN_SIZE = SERVICE_KEY_SIZE + 48,
    ELEMENT_SIZE = 64
};

struct writer {
    const struct services *services;
    const struct service *service;
    const struct port *port; /* the current one */
    const char *table;
    struct service_scripts *out;
    struct tt_buf chains; /* commands that delete chains, which follow those for elements */
    bool with_addresses;
};
struct target {
    uint32_t address;
    uint16_t port;
};
struct targets {
    struct target all[SERVICE_ENDPOINTS_MAX];
    size_t count;
};

/* ---- endpoints ---- */

static bool can_hold(const struct service *service, const struct port *port)
{
    return service->mode != SERVICES_HOLD_NONE && strcmp(port->protocol, "tcp") == 0;
}

enum services_route service_rules_route(const struct service *service, const struct port *port)
{
    struct endpoint_cursor cursor = {.service = service, .port = port};
    const struct endpoint *endpoint;
    bool is_ready = false, is_serving = false;
    while (!is_ready && (endpoint = endpoint_next(&cursor)) != NULL) {
        is_ready = endpoint->is_ready;
        is_serving = true;
    }
    if (can_hold(service, port) && (!is_ready || service->mode == SERVICES_HOLD_ALL)) {
        return SERVICES_HOLD;
    }
    return is_serving ? SERVICES_FORWARD : SERVICES_REFUSE;
}

bool services_route_to(const struct services *services, struct tt_str ns, uint32_t address)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    const struct tt_list *head = &services->changed;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct service *service = TT_CONTAINER_OF(node, const struct service, changed);
        if (service->rules_size > 0 && tt_str_starts(tt_str_c(service->key), ns) &&
            service->key[ns.len] == '/') {
            return true;
        }
    }
    while (tt_map_next(services->slices, &cursor, &key, &value)) {
        const struct slice *slice = value;
        bool has_cluster_ip = slice->service->exists && slice->service->address != 0;
        for (size_t i = 0; has_cluster_ip && i < slice->endpoint_count; i++) {
            if (slice->endpoints[i].is_ready && slice->endpoints[i].address == address) {
                return true;
            }
        }
    }
    return false;
}

static void select_targets(const struct writer *w, bool is_local, struct targets *out)
{
    struct endpoint_cursor cursor = {.service = w->service, .port = w->port};
    const struct endpoint *endpoint;
    bool has_ready = false;
    out->count = 0;
    while ((endpoint = endpoint_next(&cursor)) != NULL) {
        if ((is_local && endpoint->node != w->services->node) ||
            owners_is_stale(w->services, w->service, endpoint)) {
            continue;
        }
        if (endpoint->is_ready && !has_ready) {
            has_ready = true;
            out->count = 0; /* discards the terminating endpoints */
        }
        if (endpoint->is_ready == has_ready && out->count < SERVICE_ENDPOINTS_MAX) {
            out->all[out->count++] = (struct target){endpoint->address, cursor.number};
        }
    }
}

/* ---- commands ---- */

static void add_chain(struct writer *w, const char *suffix, char out[CHAIN_SIZE])
{
    /* The full name, because a tenant could choose a name with the hash of another Service. */
    (void)snprintf(out, CHAIN_SIZE, "service/%s/%zu%s", w->service->key,
                   (size_t)(w->port - w->service->ports.all), suffix);
    tt_buf_printf(&w->out->add, "add chain ip %s %s\n", w->table, out);
    w->out->size += CHAIN_COST;
    tt_buf_printf(&w->chains, "delete chain ip %s %s\n", w->table, out);
    /* A chain cannot be deleted while another chain jumps to it. */
    tt_buf_printf(&w->out->remove, "flush chain ip %s %s\n", w->table, out);
}

/* Starts a rule of `chain`, and returns the buffer to which the caller appends the rest. */
static struct tt_buf *begin_rule(const struct writer *w, const char *chain)
{
    tt_buf_printf(&w->out->add, "add rule ip %s %s ", w->table, chain);
    return &w->out->add;
}

/* Adds the current port to a map that leads to `chain`, or to a set if `chain` is NULL. The address
 * 0 selects the node port. */
static void add_element(const struct writer *w, const char *map, uint32_t address,
                        const char *chain)
{
    char text[TT_IPV4_TEXT_SIZE];
    char key[ELEMENT_SIZE];
    tt_ipv4_format(address, text);
    if (address != 0) {
        (void)snprintf(key, sizeof key, "%s . %s . %u", text, w->port->protocol, w->port->number);
    } else {
        (void)snprintf(key, sizeof key, "%s . %u", w->port->protocol, w->port->node_port);
    }
    tt_buf_printf(&w->out->add, "add element ip %s %s { %s%s%s }\n", w->table, map, key,
                  chain != NULL ? " : goto " : "", chain != NULL ? chain : "");
    tt_buf_printf(&w->out->remove, "delete element ip %s %s { %s }\n", w->table, map, key);
}

/* ---- chains ---- */

/* Appends a rule that logs new connections: all of them if they are held, or else a sample. */
static void write_log(const struct writer *w, const char *chain, bool is_held)
{
    struct tt_str ns = TT_STR(""), name = tt_str_c(w->service->key);
    TT_IGNORE(tt_str_cut(&name, '/', &ns)); /* every key has a slash */
    unsigned rate = is_held ? HOLDS_PER_S : 2;
    tt_buf_printf(begin_rule(w, chain),
                  "limit rate %u/second burst %u packets log prefix \"%.*s%c%.*s\" group %d\n",
                  rate, rate, TT_STR_ARG(ns), is_held ? '/' : SERVICES_SAMPLE_MARK,
                  TT_STR_ARG(name), PACKETS_LOG_GROUP);
}

/* Appends one rule per target for known clients, then one per target for new clients. The
 * connection's mark only carries the constant into the lookup, which nftables cannot take directly.
 * If the set is full, no rule matches. */
static void write_affinity(const struct writer *w, const char *chain, const struct targets *targets)
{
    for (size_t i = 0; i < 2 * targets->count; i++) {
        const struct target *target = &targets->all[i % targets->count];
        char address[TT_IPV4_TEXT_SIZE];
        tt_ipv4_format(target->address, address);
        struct tt_buf *rule = begin_rule(w, chain);
        tt_buf_printf(rule, "ct mark set %u ",
                      (uint32_t)tt_str_hash(tt_str_c(w->service->key)) ^ target->address);
        if (i < targets->count) {
            tt_buf_c(rule, "ip saddr . ct mark @affinity");
        } else {
            tt_buf_printf(rule, "numgen random mod %zu 0", 2 * targets->count - i);
        }
        tt_buf_printf(rule,
                      " update @affinity { ip saddr . ct mark timeout %us } ct mark set 0 "
                      "meta l4proto %s dnat to %s:%u\n",
                      w->service->affinity_s, w->port->protocol, address, target->port);
    }
    tt_buf_c(begin_rule(w, chain), "ct mark set 0\n");
}

/* Appends one rule per target. Each jhash expression has its own seed, so that the choices are
 * independent, like those of numgen. */
static void write_choices(const struct writer *w, const char *chain, const char *chooser,
                          const struct targets *targets)
{
    for (size_t i = 0; i < targets->count; i++) {
        char address[TT_IPV4_TEXT_SIZE];
        tt_ipv4_format(targets->all[i].address, address);
        struct tt_buf *rule = begin_rule(w, chain);
        if (i + 1 < targets->count) {
            tt_buf_printf(rule, "%s mod %zu == 0 ", chooser, targets->count - i);
        }
        tt_buf_printf(rule, "meta l4proto %s dnat to %s:%u\n", w->port->protocol, address,
                      targets->all[i].port);
    }
}

static void write_endpoints(struct writer *w, bool is_local, char chain[CHAIN_SIZE])
{
    struct targets targets;
    bool is_held = service_rules_route(w->service, w->port) == SERVICES_HOLD;
    bool is_sticky = w->service->affinity_s > 0;
    select_targets(w, is_local, &targets);
    add_chain(w, is_local ? "/local" : "", chain);
    if (can_hold(w->service, w->port)) {
        write_log(w, chain, is_held);
    }
    if (is_held || targets.count == 0) {
        tt_buf_c(begin_rule(w, chain), "drop\n");
        return;
    }
    if (is_sticky && targets.count <= STICKY_MAX &&
        targets.count * w->service->ports.count <= STICKY_TOTAL_MAX) {
        write_affinity(w, chain, &targets);
    }
    const char *chooser = is_sticky ? "jhash ip saddr" : "numgen random";
    if (targets.count <= UNMAPPED_MAX) {
        write_choices(w, chain, chooser, &targets);
        return;
    }
    w->out->size += MAP_COST;
    struct tt_buf *rule = begin_rule(w, chain);
    tt_buf_printf(rule, "meta l4proto %s dnat ip addr . port to %s mod %zu map { ",
                  w->port->protocol, chooser, targets.count);
    for (size_t i = 0; i < targets.count; i++) {
        char address[TT_IPV4_TEXT_SIZE];
        tt_ipv4_format(targets.all[i].address, address);
        tt_buf_printf(rule, "%s%zu : %s . %u", i > 0 ? ", " : "", i, address, targets.all[i].port);
    }
    tt_buf_c(rule, " }\n");
}

static void write_sources(struct writer *w, const char *next, char chain[CHAIN_SIZE])
{
    const struct external *external = &w->service->external;
    add_chain(w, "/balancer", chain);
    for (size_t i = 0; i < external->source_count; i++) {
        char range[TT_CIDR_TEXT_SIZE];
        tt_cidr_format(external->sources[i], range);
        tt_buf_printf(begin_rule(w, chain), "ip saddr %s goto %s\n", range, next);
    }
    tt_buf_c(begin_rule(w, chain), "drop\n");
}

/* Leads the external addresses of the current port to `chain`. */
static void write_addresses(struct writer *w, const char *chain)
{
    const struct external *external = &w->service->external;
    char filtered[CHAIN_SIZE];
    const char *balancer = chain;
    uint32_t own = w->port->is_on_nodes && !w->port->is_taken ? w->services->address : 0;
    if (external->sources != NULL) {
        write_sources(w, chain, filtered);
        balancer = filtered;
    }
    if (own != 0) {
        add_element(w, "external_services", own, balancer);
    }
    for (size_t i = 0; i < external->count; i++) {
        if (external->addresses[i] != own) {
            add_element(w, "external_services", external->addresses[i],
                        i < external->balancer_count ? balancer : chain);
        }
    }
}

static void write_port(struct writer *w)
{
    const struct service *service = w->service;
    char all[CHAIN_SIZE], local[CHAIN_SIZE], policy[CHAIN_SIZE];
    const char *external = all;
    if (service_rules_route(service, w->port) == SERVICES_REFUSE) {
        /* The base rules reject these and the cluster IP; the kernel rejects local addresses. */
        for (size_t i = 0; w->with_addresses && i < service->external.count; i++) {
            add_element(w, "no_endpoints", service->external.addresses[i], NULL);
        }
        return;
    }
    write_endpoints(w, false, all);
    if (service->is_local || service->external.is_local) {
        write_endpoints(w, true, local);
    }
    if (service->external.is_local) {
        add_chain(w, "/external", policy);
        tt_buf_printf(begin_rule(w, policy), "ip saddr @pod_ranges goto %s\n", all);
        tt_buf_printf(begin_rule(w, policy), "fib saddr type local goto %s\n", all);
        tt_buf_printf(begin_rule(w, policy), "goto %s\n", local);
        external = policy;
    }
    add_element(w, "services", service->address, service->is_local ? local : all);
    if (w->port->node_port != 0) {
        add_element(w, "node_services", 0, external);
    }
    if (w->with_addresses) {
        write_addresses(w, external);
    }
}

static void write_health_check(const struct writer *w)
{
    char gateway[TT_IPV4_TEXT_SIZE];
    unsigned port = w->service->external.health_port;
    tt_ipv4_format(w->services->gateway, gateway);
    tt_buf_printf(&w->out->add, "add element ip %s health_checks { %u : %s . %d }\n", w->table,
                  port, gateway, TT_HEALTH_CHECK_PORT);
    tt_buf_printf(&w->out->remove, "delete element ip %s health_checks { %u }\n", w->table, port);
}

void service_rules_write(const struct services *services, const struct service *service,
                         const char *table, bool with_addresses, struct service_scripts *out)
{
    struct writer w = {.services = services,
                       .service = service,
                       .table = table,
                       .out = out,
                       .with_addresses = with_addresses};
    tt_buf_init(&out->add, TEXT_MAX);
    tt_buf_init(&out->remove, TEXT_MAX);
    out->size = 0;
    if (service->address == 0 || service->is_ignored) {
        return;
    }
    tt_buf_init(&w.chains, TEXT_MAX);
    for (size_t i = 0; i < service->ports.count; i++) {
        w.port = &service->ports.all[i];
        write_port(&w);
    }
    if (with_addresses && service->external.health_port != 0) {
        write_health_check(&w);
    }
    tt_buf_str(&out->remove, tt_buf_view(&w.chains));
    tt_buf_fini(&w.chains);
    out->size += out->add.len;
}

uint64_t service_rules_frontends(const struct service *service)
{
    const struct external *external = &service->external;
    const uint32_t own[] = {service->address, external->health_port};
    uint64_t hash = tt_fnv1a(tt_keyed_hash(tt_str_c(service->key)), own, sizeof own);
    hash = tt_fnv1a(hash, external->addresses, external->count * sizeof *external->addresses);
    for (size_t i = 0; i < service->ports.count; i++) {
        const struct port *port = &service->ports.all[i];
        const uint16_t numbers[] = {port->number, port->node_port, port->is_on_nodes,
                                    (uint8_t)port->protocol[0]};
        hash = tt_fnv1a(hash, numbers, sizeof numbers);
    }
    return hash;
}

void service_scripts_fini(struct service_scripts *scripts)
{
    tt_buf_fini(&scripts->add);
    tt_buf_fini(&scripts->remove);
}
