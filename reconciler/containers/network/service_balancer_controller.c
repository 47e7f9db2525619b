/* Gives each Service of type LoadBalancer without a class its external addresses: one address of an
 * AddressPool if its namespace has a pool, or else its ports on the addresses of the nodes.
 *
 * The statuses of the Services are the only record of what is assigned. A pass reads all of them,
 * then writes those that change in one namespace, together with a row that serializes the passes.
 * Namespaces take turns, so that one whose writes keep conflicting cannot block the others. A
 * Service keeps what it has for as long as that is valid, but a namespace with tenants receives no
 * more than its share, and nothing that is reserved for another (holders.h). Failure: the condition
 * TT_BALANCER_CONDITION is false. See ADR 0442. */
#include <stdio.h>

#include "base/map.h"
#include "base/share.h"
#include "lib/json/build.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/service_range.h"
#include "model/kinds/network/service_address.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/network/holders.h"
#include "reconciler/containers/network/service_cache.h"
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/pass_capacity.h"

/* The prefix gives the pass a CPU account of its own, because tenants choose how long it takes. */
#define KEY        "*/all"
#define GRACE_NOTE "; a released one stays reserved for its namespace for 10 minutes"

enum {
    FAILURES_MAX = 2, /* per namespace and pass; every pass repeats a failed update */
    NODES_SHOWN_MAX = 32,
    TENANT_PORTS_MAX = TT_SERVICE_PORTS_MAX, /* of the nodes, for a namespace with tenants */
    SPARE_MAX = 2,                           /* reservations that a tenant keeps in each pool */
    HELD_MAX = 1 << 20,
    CLAIM_SIZE = 32,
    TURN_SIZE = 128,
    MESSAGE_SIZE = 256,
    BATCH_MS = 100,
    ENDPOINTS_SIZE_MAX = 8 << 20, /* that one pass parses for a namespace */
    SCRATCH_MAX = 16 << 20
};

struct balancer_controller {
    struct tt_controller base; /* first member */
    bool needs_nodes;          /* the last pass saw a load balancer */
    bool needs_endpoints;      /* it saw one on the nodes with externalTrafficPolicy: Local */
    char turn[TURN_SIZE];      /* key prefix of the namespace that had the last turn */
    struct tt_map *services;   /* owned; see service_cache.h */
    struct holders *holders;   /* owned */
};
struct pool {
    yyjson_val *spec;
    size_t range;           /* where the search for a free address continues */
    uint64_t next;          /* the address in `range` where that search continues */
    struct tt_str searcher; /* the namespace of that search; borrowed from the version */
    bool has_reserved;      /* a reservation of `searcher` may be left */
    uint64_t size, held_count, tenant_count; /* addresses; valid while there is a `tenant` */
};
struct balancer_pass {
    struct balancer_controller *self;
    struct tt_pass *pass;
    struct pool pools[TT_ADDRESS_POOLS_MAX];
    size_t pool_count;
    struct tt_map *held;   /* an address or "PORT/PROTOCOL" -> the stored Service or Node */
    struct tt_map *names;  /* the name of a node that can receive traffic -> its entry in `nodes` */
    yyjson_mut_val *nodes; /* their {ip, dedicated}, ordered by name */
    yyjson_mut_doc *doc;   /* holds `nodes` */
    struct tt_str ns;      /* whose Endpoints were read last; borrowed from the version */
    size_t endpoints_size; /* bytes of those in `ns` */
    struct tt_str checked; /* the namespace last passed to has_tenants; borrowed likewise */
    struct tt_str tenant;  /* `checked` if it has tenants, whose holdings are then counted */
    size_t tenant_ports;   /* of the nodes */
    struct tt_str failed;  /* the namespace of the last failed update; borrowed like `ns` */
    size_t failure_count;  /* in `failed` */
    bool has_wrapped;      /* the pass is at the namespaces up to that of the last turn */
};
/* The desired status of one Service. */
struct assignment {
    yyjson_mut_doc *doc;        /* in a scratch arena, which a Service's limits cannot exhaust */
    yyjson_mut_val *ingress;    /* status.loadBalancer.ingress */
    const char *reason;         /* of the condition; NULL = remove it */
    char message[MESSAGE_SIZE]; /* "" = the condition is true */
};

static yyjson_val *ingress_of(const struct tt_view *service)
{
    return tt_json_get(service->root, "status.loadBalancer.ingress");
}

static yyjson_val *granted_ports(const struct tt_view *service)
{
    return yyjson_obj_get(yyjson_arr_get_first(ingress_of(service)), "ports");
}

static struct tt_str port_key(yyjson_val *port, char out[CLAIM_SIZE])
{
    (void)snprintf(out, CLAIM_SIZE, "%d/%.*s", (int)tt_json_get_i64(port, "port", 0),
                   TT_STR_ARG(tt_json_get_str(port, "protocol")));
    return tt_str_c(out);
}

static bool is_free(const struct balancer_pass *rec, struct tt_str key, const struct tt_view *user)
{
    const struct tt_item *holder = tt_map_get(rec->held, key);
    struct tt_str reserved = holders_reserved_for(rec->self->holders, key);
    return holder != NULL ? holder == user->item
                          : reserved.len == 0 || tt_str_eq(reserved, user->ref.ns) ||
                                !tt_pass_has_tenants(rec->pass, user->ref.ns);
}

/* Reports whether the Service holds `key`, or its namespace has reserved it. */
static bool is_own(const struct balancer_pass *rec, struct tt_str key, const struct tt_view *user)
{
    return tt_map_get(rec->held, key) == user->item ||
           tt_str_eq(holders_reserved_for(rec->self->holders, key), user->ref.ns);
}

static bool pool_contains(const struct pool *pool, uint32_t address)
{
    return tt_address_is_assignable(address) && tt_address_pool_contains(pool->spec, address);
}

/* Counts the address or port `key` of the namespace `ns` toward the shares. */
static void count_holding(struct balancer_pass *rec, struct tt_str key, struct tt_str ns)
{
    uint32_t address;
    bool is_tenants = tt_str_eq(ns, rec->tenant);
    if (!tt_ipv4_parse(key, &address)) {
        rec->tenant_ports += is_tenants;
        return;
    }
    for (size_t i = 0; i < rec->pool_count; i++) {
        bool is_inside = pool_contains(&rec->pools[i], address);
        rec->pools[i].held_count += is_inside;
        rec->pools[i].tenant_count += is_inside && is_tenants;
    }
}

/* Makes room for the tenant's new `key` among its reservations, so that a tenant that cycles
 * through addresses or ports stays within its share, and close to its quota. */
static void trim_reservations(const struct balancer_pass *rec, struct tt_str key)
{
    struct reservation_filter filter = {.ns = rec->tenant, .held = rec->held};
    size_t kept = rec->tenant_ports < TENANT_PORTS_MAX ? TENANT_PORTS_MAX - rec->tenant_ports : 0;
    uint32_t address;
    for (size_t i = 0; filter.pool == NULL && i < rec->pool_count; i++) {
        const struct pool *pool = &rec->pools[i];
        if (tt_ipv4_parse(key, &address) && pool_contains(pool, address)) {
            filter.pool = pool->spec;
            kept = tt_share_fits(pool->tenant_count + SPARE_MAX, pool->held_count + SPARE_MAX,
                                 pool->size)
                       ? SPARE_MAX
                       : 0;
        }
    }
    holders_trim(rec->self->holders, &filter, kept);
}

/* Records that `user` holds `key`, unless another object does. Returns whether it holds it. */
static bool hold(struct balancer_pass *rec, struct tt_str key, const struct tt_view *user)
{
    if (tt_map_get(rec->held, key) != NULL) {
        return is_free(rec, key, user);
    }
    if (rec->tenant.len > 0) {
        count_holding(rec, key, user->ref.ns);
        if (tt_str_eq(user->ref.ns, rec->tenant) && !is_own(rec, key, user)) {
            trim_reservations(rec, key);
        }
    }
    return tt_map_set(rec->held, key, (void *)(uintptr_t)user->item, NULL) == TT_OK;
}

/* ---- shares ---- */

/* Reports whether `ns` has tenants, and then counts what it holds and others occupy. Services
 * are visited by namespace, so the result is kept until another one is passed. */
static bool has_tenants(struct balancer_pass *rec, struct tt_str ns)
{
    struct tt_str key, reserved;
    struct tt_object_ref ref;
    void *holder;
    if (tt_str_eq(ns, rec->checked)) {
        return rec->tenant.len > 0;
    }
    rec->checked = rec->tenant = ns;
    if (!tt_pass_has_tenants(rec->pass, ns)) {
        rec->tenant = TT_STR("");
        return false;
    }
    rec->tenant_ports = 0;
    for (size_t i = 0; i < rec->pool_count; i++) {
        rec->pools[i].size = tt_address_pool_size(rec->pools[i].spec);
        rec->pools[i].held_count = rec->pools[i].tenant_count = 0;
    }
    for (size_t at = 0; tt_map_next(rec->held, &at, &key, &holder);) {
        count_holding(rec, key,
                      tt_key_parse(((struct tt_item *)holder)->key, &ref) ? ref.ns : TT_STR(""));
    }
    for (size_t at = 0; holders_next_reservation(rec->self->holders, &at, &key, &reserved);) {
        if (tt_map_get(rec->held, key) == NULL && !tt_str_eq(reserved, ns)) {
            count_holding(rec, key, reserved);
        }
    }
    return true;
}

/* Reports whether `ns` may have another address of the pool. It may always have one, and all those
 * of a pool that serves no other namespace. */
static bool has_room(struct balancer_pass *rec, const struct pool *pool, struct tt_str ns)
{
    return yyjson_arr_size(yyjson_obj_get(pool->spec, "namespaces")) == 1 ||
           !has_tenants(rec, ns) || pool->tenant_count == 0 ||
           tt_share_fits(pool->tenant_count + 1, pool->held_count + 1, pool->size);
}

/* ---- what exists ---- */

static int read_pool(void *ctx, const struct tt_view *pool, struct tt_err *err)
{
    struct balancer_pass *rec = ctx;
    struct tt_view kept;
    if (rec->pool_count == TT_ADDRESS_POOLS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "assign load balancers: more than %d AddressPools exist",
                       TT_ADDRESS_POOLS_MAX);
    }
    int r = tt_pass_view(rec->pass, pool->item, &kept, err);
    if (r == TT_OK) {
        rec->pools[rec->pool_count++].spec = yyjson_obj_get(kept.root, "spec");
    }
    return r;
}

static int read_node(void *ctx, const struct tt_view *node, struct tt_err *err)
{
    struct balancer_pass *rec = ctx;
    bool is_eligible = tt_view_condition_true(node, "Ready", NULL) &&
                       yyjson_obj_get(tt_json_get(node->root, "metadata.labels"),
                                      TT_EXCLUDE_BALANCERS_LABEL) == NULL;
    size_t index, count;
    yyjson_val *entry;
    yyjson_arr_foreach(tt_json_get(node->root, "status.addresses"), index, count, entry)
    {
        struct tt_str text = tt_json_get_str(entry, "address");
        uint32_t address;
        if (!tt_str_eq_c(tt_json_get_str(entry, "type"), "InternalIP") ||
            !tt_ipv4_parse(text, &address)) {
            continue;
        }
        (void)hold(rec, text, node); /* keeps a pool from assigning it */
        if (!is_eligible) {
            return TT_OK;
        }
        yyjson_mut_val *copy = TT_JSON_BUILD(rec->doc, "{ip: %, dedicated: %}", TT_IN(text),
                                             TT_IN(tt_node_dedicated_to(node->root)));
        return yyjson_mut_arr_append(rec->nodes, copy)
                   ? tt_map_set(rec->names, tt_view_str(node, "metadata.name"), copy, err)
                   : TT_FAIL(err, TT_ETOOLARGE, "list the nodes: memory limit exceeded");
    }
    return TT_OK;
}

static int read_holdings(void *ctx, const struct tt_view *service, struct tt_err *err)
{
    struct balancer_pass *rec = ctx;
    yyjson_val *ports = granted_ports(service), *port;
    struct tt_str address = tt_json_get_str(yyjson_arr_get_first(ingress_of(service)), "ip");
    size_t index, count;
    (void)err; /* cannot fail */
    rec->self->needs_nodes = true;
    if (ports == NULL && address.len > 0) {
        (void)hold(rec, address, service); /* a second holder is assigned another */
    }
    ports = tt_view_condition(service, TT_BALANCER_CONDITION) != NULL ? ports : NULL;
    yyjson_arr_foreach(ports, index, count, port)
    {
        char key[CLAIM_SIZE];
        (void)hold(rec, port_key(port, key), service); /* a second holder loses it */
    }
    return TT_OK;
}

/* ---- pools ---- */

/* Reports whether `text` is an address of a pool that the Service holds or may receive. */
static bool is_in_pool(struct balancer_pass *rec, const struct tt_view *service, struct tt_str text)
{
    uint32_t address;
    if (!tt_ipv4_parse(text, &address)) {
        return false;
    }
    for (size_t i = 0; i < rec->pool_count; i++) {
        const struct pool *pool = &rec->pools[i];
        if (pool_contains(pool, address) && tt_address_pool_serves(pool->spec, service->ref.ns) &&
            (is_own(rec, text, service) || has_room(rec, pool, service->ref.ns))) {
            return true;
        }
    }
    return false;
}

/* Writes the pool's lowest address that is free for the Service to `out`, or returns false. A
 * tenant gets its reserved addresses first, because a new address can end a reservation. */
static bool find_free(struct balancer_pass *rec, struct pool *pool, const struct tt_view *service,
                      char out[TT_IPV4_TEXT_SIZE])
{
    const struct reservation_filter filter = {service->ref.ns, pool->spec, rec->held};
    if (!tt_str_eq(pool->searcher, filter.ns)) {
        pool->searcher = filter.ns;
        pool->range = pool->next = 0;
        pool->has_reserved = tt_pass_has_tenants(rec->pass, filter.ns);
    }
    struct tt_str own =
        pool->has_reserved ? holders_lowest(rec->self->holders, &filter) : TT_STR("");
    pool->has_reserved = own.len > 0;
    if (pool->has_reserved) {
        return snprintf(out, TT_IPV4_TEXT_SIZE, "%.*s", TT_STR_ARG(own)) > 0;
    }
    yyjson_val *ranges = yyjson_obj_get(pool->spec, "addresses");
    for (; pool->range < yyjson_arr_size(ranges); pool->range++, pool->next = 0) {
        uint32_t first, last;
        if (!tt_address_range_parse(tt_json_str_of(yyjson_arr_get(ranges, pool->range)), &first,
                                    &last)) {
            continue;
        }
        for (pool->next = pool->next > first ? pool->next : first; pool->next <= last;
             pool->next++) {
            tt_ipv4_format((uint32_t)pool->next, out);
            if (tt_address_is_assignable((uint32_t)pool->next) &&
                tt_map_get(rec->held, tt_str_c(out)) == NULL &&
                is_free(rec, tt_str_c(out), service)) {
                return true;
            }
        }
    }
    return false;
}

static void assign_from_pool(struct balancer_pass *rec, const struct tt_view *service,
                             struct assignment *out)
{
    char found[TT_IPV4_TEXT_SIZE];
    struct tt_str requested = tt_view_str(service, "spec.loadBalancerIP");
    struct tt_str address = requested.len > 0
                                ? requested
                                : tt_json_get_str(yyjson_arr_get_first(ingress_of(service)), "ip");
    bool has_address = is_in_pool(rec, service, address) && is_free(rec, address, service) &&
                       hold(rec, address, service);
    for (size_t i = 0; !has_address && requested.len == 0 && i < rec->pool_count; i++) {
        struct pool *pool = &rec->pools[i];
        if (tt_address_pool_serves(pool->spec, service->ref.ns) &&
            find_free(rec, pool, service, found) &&
            (is_own(rec, tt_str_c(found), service) || has_room(rec, pool, service->ref.ns))) {
            address = tt_str_c(found);
            has_address = hold(rec, address, service);
        }
    }
    if (has_address) {
        out->reason = TT_BALANCER_FROM_POOL;
        (void)yyjson_mut_arr_append(out->ingress, TT_JSON_BUILD(out->doc, "{ip: %, ipMode: %}",
                                                                TT_IN(address), TT_IN("VIP")));
        return;
    }
    out->reason = requested.len > 0 ? "AddressUnavailable" : "PoolExhausted";
    (void)snprintf(out->message, sizeof out->message, "%s",
                   requested.len > 0
                       ? "spec.loadBalancerIP is not a free address of an AddressPool that this "
                         "namespace can use within its share; choose another address or omit the "
                         "field" GRACE_NOTE
                       : "all addresses of this namespace's AddressPools, or of its share of them, "
                         "are assigned; add addresses or delete another load balancer" GRACE_NOTE);
}

/* ---- nodes ---- */

/* Reports whether the Service may have `port` on the nodes, and records in `out` why not. */
static bool check_port(const struct balancer_pass *rec, const struct tt_view *service,
                       yyjson_val *port, struct assignment *out)
{
    char key[CLAIM_SIZE], claim[CLAIM_SIZE];
    int number = (int)tt_json_get_i64(port, "port", 0);
    struct tt_str claims = tt_json_str_of(
        yyjson_obj_get(tt_json_get(service->root, "metadata.annotations"), TT_CLAIMS_ANNOTATION));
    (void)snprintf(claim, sizeof claim, TT_NODE_CLAIM_PREFIX "%d", number);
    if (number <= TT_PRIVILEGED_PORT_LAST && !tt_claims_have(claims, tt_str_c(claim))) {
        out->reason = "PortNotAuthorized";
        (void)snprintf(out->message, sizeof out->message,
                       "port %d of the nodes requires the permission to use "
                       "hostports.network.tutti.dev; choose a port above 1023, or ask an "
                       "administrator for an AddressPool",
                       number);
        return false;
    }
    if ((number >= TT_NODE_PORT_FIRST && number <= TT_NODE_PORT_LAST) ||
        !is_free(rec, port_key(port, key), service)) {
        out->reason = "PortUnavailable";
        (void)snprintf(
            out->message, sizeof out->message,
            "port %d of the nodes belongs to another load balancer or to the node port "
            "range; choose another port, or ask an administrator for an AddressPool" GRACE_NOTE,
            number);
        return false;
    }
    return true;
}

/* Reports whether the Service holds `port` or its namespace may have it, and records in `out` why
 * not. *added counts the ports that the Service has passed so far and does not hold yet. */
static bool check_port_limit(struct balancer_pass *rec, const struct tt_view *service,
                             yyjson_val *port, size_t *added, struct assignment *out)
{
    char key[CLAIM_SIZE];
    if (is_own(rec, port_key(port, key), service) || !has_tenants(rec, service->ref.ns) ||
        rec->tenant_ports + ++*added <= TENANT_PORTS_MAX) {
        return true;
    }
    out->reason = "PortLimitExceeded";
    (void)snprintf(out->message, sizeof out->message,
                   "the load balancers of this namespace can have at most %d ports of the nodes; "
                   "delete another one, or ask an administrator for an AddressPool",
                   TENANT_PORTS_MAX);
    return false;
}

/* Adds a node's address, once. The mode Proxy keeps other nodes from intercepting traffic to it. */
static void add_node(struct assignment *out, yyjson_mut_val *node)
{
    size_t index, count;
    yyjson_mut_val *address = yyjson_mut_obj_get(node, "ip"), *entry;
    if (address == NULL || yyjson_mut_arr_size(out->ingress) == NODES_SHOWN_MAX) {
        return;
    }
    yyjson_mut_arr_foreach(out->ingress, index, count, entry)
    {
        if (tt_json_equal(yyjson_mut_obj_get(entry, "ip"), address)) {
            return;
        }
    }
    (void)yyjson_mut_arr_append(out->ingress,
                                TT_JSON_BUILD(out->doc, "{ip: %, ipMode: %}",
                                              TT_IN(tt_json_mut_str_of(address)), TT_IN("Proxy")));
}

/* Counts Endpoints toward the limit of their namespace, and reports whether they are within it. */
static bool may_read_endpoints(struct balancer_pass *rec, const struct tt_item *item)
{
    struct tt_object_ref ref;
    if (item == NULL || !tt_key_parse(item->key, &ref)) {
        return false;
    }
    rec->endpoints_size = tt_str_eq(ref.ns, rec->ns) ? rec->endpoints_size : 0;
    rec->endpoints_size += item->value.bytes.len;
    rec->ns = ref.ns;
    return rec->endpoints_size <= ENDPOINTS_SIZE_MAX;
}

/* Adds the nodes that have a ready endpoint of the Service. */
static int add_endpoint_nodes(struct balancer_pass *rec, const struct tt_view *service,
                              struct assignment *out, struct tt_err *err)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("endpoints"), .ns = service->ref.ns, .name = service->ref.name};
    TT_AUTO_BUF struct tt_buf key;
    yyjson_doc *endpoints;
    size_t i, j, subset_count, count;
    yyjson_val *subset, *address;
    rec->self->needs_endpoints = true;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, &ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(rec->pass->version, tt_buf_view(&key)) : NULL;
    /* In the pass's arena, the large Endpoints of one namespace would make every pass fail. */
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, TT_PASS_ARENA_MAX);
    if (!may_read_endpoints(rec, item) ||
        tt_json_read(arena, item->value.bytes, &endpoints, NULL) != TT_OK) {
        return r;
    }
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(endpoints), "subsets"), i, subset_count,
                       subset)
    {
        yyjson_arr_foreach(yyjson_obj_get(subset, "addresses"), j, count, address)
        {
            add_node(out, tt_map_get(rec->names, tt_json_get_str(address, "nodeName")));
        }
    }
    return TT_OK;
}

/* Returns the ports that the Service receives, or NULL if there are none. A Service that is already
 * served keeps its other ports if one is refused. */
static yyjson_mut_val *grant_ports(struct balancer_pass *rec, const struct tt_view *service,
                                   struct assignment *out)
{
    yyjson_mut_val *ports = yyjson_mut_arr(out->doc), *granted;
    yyjson_val *port;
    size_t index, count, added = 0;
    yyjson_arr_foreach(tt_json_get(service->root, "spec.ports"), index, count, port)
    {
        if (index < TT_SERVICE_PORTS_MAX && check_port(rec, service, port, out) &&
            check_port_limit(rec, service, port, &added, out)) {
            (void)yyjson_mut_arr_append(ports,
                                        TT_JSON_BUILD(out->doc, "{port: %, protocol: %}",
                                                      TT_IN(yyjson_obj_get(port, "port")),
                                                      TT_IN(yyjson_obj_get(port, "protocol"))));
        }
    }
    if (out->message[0] != '\0' && granted_ports(service) == NULL) {
        return NULL;
    }
    yyjson_mut_arr_foreach(ports, index, count, granted)
    {
        char key[CLAIM_SIZE];
        (void)snprintf(key, sizeof key, "%d/%.*s", (int)tt_json_mut_get_i64(granted, "port", 0),
                       TT_STR_ARG(tt_json_mut_get_str(granted, "protocol")));
        (void)hold(rec, tt_str_c(key), service); /* it is free */
    }
    return yyjson_mut_arr_size(ports) > 0 ? ports : NULL;
}

static bool node_accepts(yyjson_mut_val *node, const struct tt_view *service)
{
    return tt_node_accepts(tt_json_mut_get_str(node, "dedicated"), service->ref.ns);
}

static int assign_on_nodes(struct balancer_pass *rec, const struct tt_view *service,
                           struct assignment *out, struct tt_err *err)
{
    size_t index, count;
    yyjson_mut_val *node;
    yyjson_mut_arr_iter nodes = yyjson_mut_arr_iter_with(rec->nodes);
    do {
        node = yyjson_mut_arr_iter_next(&nodes);
    } while (node != NULL && !node_accepts(node, service));
    if (node == NULL) {
        out->reason = "NoNodes";
        (void)snprintf(out->message, sizeof out->message,
                       "no ready node can receive the traffic of load balancers");
        if (granted_ports(service) != NULL) { /* it must not lose its ports meanwhile */
            out->ingress = yyjson_val_mut_copy(out->doc, ingress_of(service));
        }
        return TT_OK;
    }
    out->reason = TT_BALANCER_FROM_NODES;
    yyjson_mut_val *ports = grant_ports(rec, service, out);
    if (ports == NULL) {
        return TT_OK;
    }
    bool is_local = tt_str_eq_c(tt_view_str(service, "spec.externalTrafficPolicy"), "Local");
    int r = is_local ? add_endpoint_nodes(rec, service, out, err) : TT_OK;
    if (yyjson_mut_arr_size(out->ingress) == 0) {
        yyjson_mut_arr_foreach(rec->nodes, index, count, node)
        {
            add_node(out, node_accepts(node, service) ? node : NULL);
        }
    }
    (void)yyjson_mut_obj_add_val(out->doc, yyjson_mut_arr_get_first(out->ingress), "ports", ports);
    return r;
}

/* ---- one Service ---- */

static bool is_current(const struct tt_view *service, const struct assignment *desired)
{
    yyjson_val *condition = tt_view_condition(service, TT_BALANCER_CONDITION);
    return desired->reason != NULL &&
           tt_str_eq_c(tt_json_get_str(condition, "reason"), desired->reason) &&
           tt_str_eq_c(tt_json_get_str(condition, "message"), desired->message) &&
           (yyjson_arr_size(ingress_of(service)) + yyjson_mut_arr_size(desired->ingress) == 0 ||
            tt_json_equal(yyjson_val_mut_copy(desired->doc, ingress_of(service)),
                          desired->ingress));
}

static int write_status(struct tt_pass *pass, const struct tt_item *item,
                        const struct assignment *desired, struct tt_err *err)
{
    const struct tt_condition condition = {TT_BALANCER_CONDITION,
                                           desired->message[0] == '\0' ? "True" : "False",
                                           desired->reason, tt_str_c(desired->message)};
    struct tt_view service;
    struct tt_object object;
    int r = tt_pass_view(pass, item, &service, err);
    if (r == TT_OK) {
        r = tt_pass_edit(pass, &service, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    (void)tt_json_remove_path(object.root, "status.loadBalancer.ingress"); /* may be absent */
    if (desired->reason == NULL) {
        tt_object_remove_condition(&object, TT_BALANCER_CONDITION);
    } else if (!tt_pass_set_condition(pass, &service, &object, &condition) ||
               (yyjson_mut_arr_size(desired->ingress) > 0 &&
                !tt_json_set(object.doc, object.root, "status.loadBalancer.ingress",
                             yyjson_mut_val_mut_copy(object.doc, desired->ingress)))) {
        return TT_FAIL(err, TT_ETOOLARGE, "write a load balancer's status: memory limit exceeded");
    }
    return tt_pass_update(pass, &service, &object, TT_PART_STATUS, err);
}

struct status_update {
    struct tt_pass *pass;
    const struct tt_item *service;
    const struct assignment *desired;
};

/* Writes a Service's status and, if it is the first, the row that serializes the passes. */
static int update_service(void *ctx, struct tt_err *err)
{
    const struct status_update *update = ctx;
    struct tt_pass *pass = update->pass;
    if (pass->write_count == 0) {
        TT_AUTO_BUF struct tt_buf row;
        tt_buf_init(&row, CLAIM_SIZE);
        tt_buf_printf(&row, "{\"time\":%llu}", (unsigned long long)pass->now_ms);
        int r = tt_pass_put_row(pass, TT_STR("network"), TT_STR("load-balancers"), &row, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return write_status(pass, update->service, update->desired, err);
}

static bool uses_pool(const struct balancer_pass *rec, const struct tt_view *service)
{
    bool has_pool = false;
    for (size_t i = 0; i < rec->pool_count; i++) {
        has_pool |= tt_address_pool_serves(rec->pools[i].spec, service->ref.ns);
    }
    return tt_view_str(service, "spec.loadBalancerIP").len > 0 ||
           (has_pool && granted_ports(service) == NULL);
}

/* Reports whether the pass must end before a Service. `is_same_turn` is true in the namespace that
 * has the turn. */
static bool is_turn_over(const struct tt_pass *pass, bool is_same_turn)
{
    return tt_pass_is_full(pass) || pass->write_count == TT_PASS_WRITES_MAX / 2 ||
           (pass->write_count > 0 && !is_same_turn);
}

static bool is_own_balancer(const struct tt_view *service)
{
    return tt_str_eq_c(tt_view_str(service, "spec.type"), "LoadBalancer") &&
           tt_json_get(service->root, "spec.loadBalancerClass") == NULL;
}

static size_t failures_in(const struct balancer_pass *rec, struct tt_str ns)
{
    return tt_str_eq(rec->failed, ns) ? rec->failure_count : 0;
}

static bool must_wait(struct balancer_pass *rec, struct tt_str ns)
{
    return failures_in(rec, ns) >= FAILURES_MAX || tt_pass_defer_writes(rec->pass, ns);
}

static int reconcile_service(void *ctx, const struct tt_view *service, struct tt_err *err)
{
    struct balancer_pass *rec = ctx;
    bool is_balancer = is_own_balancer(service);
    if (tt_view_condition(service, TT_BALANCER_CONDITION) == NULL &&
        (!is_balancer || yyjson_arr_size(ingress_of(service)) > 0)) {
        return TT_OK; /* another controller may have assigned it */
    }
    struct tt_str key = service->item->key;
    struct tt_str prefix = tt_str_head(key, key.len - service->ref.name.len);
    int order = tt_str_cmp(prefix, tt_str_c(rec->self->turn));
    if (rec->pass->write_count == 0 && (order <= 0) != rec->has_wrapped) {
        return TT_OK;
    }
    if (must_wait(rec, service->ref.ns)) {
        return TT_OK;
    }
    if (is_turn_over(rec->pass, order == 0)) {
        return TT_FAIL(err, TT_EBUSY, "more load balancers will be assigned in the next pass");
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(4 << 10, SCRATCH_MAX);
    struct assignment desired = {.doc = tt_json_new(scratch)};
    int r = TT_OK;
    desired.ingress = yyjson_mut_arr(desired.doc);
    if (is_balancer && uses_pool(rec, service)) {
        assign_from_pool(rec, service, &desired);
    } else if (is_balancer) {
        r = assign_on_nodes(rec, service, &desired, err);
    }
    if (r != TT_OK || is_current(service, &desired)) {
        return r;
    }
    struct status_update update = {rec->pass, service->item, &desired};
    if (tt_pass_attempt_or_report(rec->pass, service->item, "SyncLoadBalancerFailed",
                                  update_service, &update)) {
        (void)snprintf(rec->self->turn, TURN_SIZE, "%.*s", TT_STR_ARG(prefix)); /* it fits */
    } else {
        rec->failure_count = failures_in(rec, service->ref.ns) + 1;
        rec->failed = service->ref.ns;
    }
    return TT_OK;
}

/* ---- the controller ---- */

static int assign_all(struct balancer_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref nodes = {.resource = TT_STR("nodes")};
    const struct tt_object_ref pools = {.group = TT_STR("network.tutti.dev"),
                                        .resource = TT_STR("addresspools")};
    struct tt_map *services = rec->self->services;
    int r = service_cache_each(services, rec->pass, read_holdings, rec, err);
    r = r == TT_OK ? holders_update(rec->self->holders, rec->pass, rec->held, err) : r;
    if (r != TT_OK || !rec->self->needs_nodes) {
        return r;
    }
    r = tt_pass_each(rec->pass, &nodes, read_node, rec, err);
    if (r == TT_OK) {
        r = tt_pass_each(rec->pass, &pools, read_pool, rec, err);
    }
    if (r == TT_OK) {
        r = service_cache_each(services, rec->pass, reconcile_service, rec, err);
    }
    if (r == TT_OK && rec->pass->write_count > 0) {
        return TT_FAIL(err, TT_EBUSY, "the next pass continues with the first namespace");
    }
    rec->has_wrapped = true;
    return r != TT_OK ? r : service_cache_each(services, rec->pass, reconcile_service, rec, err);
}

static int reconcile_balancers(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                               struct tt_err *err)
{
    struct balancer_pass rec = {.self = TT_CONTAINER_OF(base, struct balancer_controller, base),
                                .pass = pass,
                                .held = tt_map_new(HELD_MAX, NULL),
                                .names = tt_map_new(HELD_MAX, NULL),
                                .doc = tt_json_new(pass->arena)};
    (void)key;             /* there is only one key */
    pass->ns = TT_STR(""); /* the pass serves all namespaces */
    rec.nodes = yyjson_mut_arr(rec.doc);
    rec.self->needs_nodes = rec.self->needs_endpoints = false;
    int r = assign_all(&rec, err);
    r = r == TT_OK ? holders_save(rec.self->holders, pass, rec.held, err) : r;
    tt_map_free(rec.held);
    tt_map_free(rec.names);
    return r;
}

static void observe(struct tt_controller *base, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    const struct balancer_controller *self =
        TT_CONTAINER_OF(base, struct balancer_controller, base);
    if (ref->group.len > 0) {
        return;
    }
    if ((self->needs_nodes && (tt_str_eq(ref->resource, TT_STR("nodes")) ||
                               tt_str_eq(ref->resource, TT_STR("namespaces")))) ||
        (self->needs_endpoints && tt_str_eq(ref->resource, TT_STR("endpoints")))) {
        tt_observe_add(observer, TT_STR(KEY), BATCH_MS);
    } else if (tt_str_eq(ref->resource, TT_STR("services")) &&
               (tt_observe_contains(observer, change->item, "LoadBalancer") ||
                tt_observe_contains(observer, change->prev, "LoadBalancer"))) {
        tt_observe_add(observer, TT_STR(KEY), BATCH_MS);
    }
}

static void reset(struct tt_controller *base)
{
    struct balancer_controller *self = TT_CONTAINER_OF(base, struct balancer_controller, base);
    tt_map_free(self->services);
    self->services = service_cache_new();
}

static void free_controller(struct tt_controller *base)
{
    tt_map_free(TT_CONTAINER_OF(base, struct balancer_controller, base)->services);
    holders_free(TT_CONTAINER_OF(base, struct balancer_controller, base)->holders);
    tt_free(base);
}

static const struct tt_controller declaration = {
    .name = "service-balancer",
    .component = "service-controller",
    .watches = {{.group = "network.tutti.dev",
                 .plural = "addresspools",
                 .enqueue = TT_ENQUEUE_KEY,
                 .key = KEY}},
    .observe = observe,
    .reconcile = reconcile_balancers,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_service_balancer_controller_new(void)
{
    struct balancer_controller *self = TT_NEW(struct balancer_controller);
    tt_controller_init(&self->base, &declaration);
    self->services = service_cache_new();
    self->holders = holders_new();
    return &self->base;
}
