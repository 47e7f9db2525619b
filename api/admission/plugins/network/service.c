/* Allocates a Service's cluster IP and node ports during admission, so that the response contains
 * them. Also limits the number of Services, EndpointSlices and Activators of a namespace.
 *
 *   requested value              → must be in range, free and not reserved
 *   no value                     → the next free one
 *   value omitted from an update → unchanged
 *
 * The allocated values are derived from all Services in the store version. Concurrent writes would
 * not see each other, so each also writes the row t/network/services, which forces one of them to
 * be admitted again. Nothing needs to be released, and a restored cluster loses no allocation.
 *
 * The row's first line describes the current run of allocations by one namespace (struct run). Each
 * further line lists the values of one Service in the transaction, for the next Service in it:
 *
 *   NAMESPACE FIRST_MS LAST_MS
 *   KEY VALUE...                 an address slot, or ADDRESSES plus a port slot
 *
 * Failure: 422 with the messages of Kubernetes, because clients display them. */
#include <inttypes.h>

#include "api/admission/network/allocations.h"
#include "api/admission/network/reservation.h"
#include "api/admission/network/unused_ports.h"
#include "api/admission/plugin.h"
#include "base/map.h"
#include "base/share.h"
#include "model/kinds/core/service_range.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/network/service_address.h"

enum {
    ADDRESSES = TT_SERVICE_ADDRESSES,
    PORTS = TT_NODE_PORT_LAST - TT_NODE_PORT_FIRST + 1,
    /* Every agent caches all of these, also those without an address, in tables of a fixed size. */
    SERVICES_MAX = 1 << 16,
    SLICES_MAX = 100000,
    ADDRESSES_RESERVED = 16, /* the first addresses are reserved for the cluster */
    RUN_MAX_MS = 3000,       /* several runs fit in the timeout of a request that keeps losing */
    RUN_PAUSE_MS = 500,      /* enough for a controller's pass */
    ROW_SIZE_MAX = 64 << 10
};

struct allocated {
    uint8_t *addresses; /* bitmap, in the arena */
    uint8_t *ports;     /* bitmap, starting at TT_NODE_PORT_FIRST */
};

static bool is_set(const uint8_t *bits, uint32_t at)
{
    return (bits[at / 8] >> at % 8 & 1) != 0;
}

static void set(uint8_t *bits, uint32_t at)
{
    bits[at / 8] = (uint8_t)(bits[at / 8] | 1u << at % 8);
}

/* ---- existing allocations ---- */

/* Marks a value of tt_allocation_visitor in `ctx`, a struct allocated. */
static void mark(void *ctx, uint64_t value)
{
    const struct allocated *allocated = ctx;
    if (value < ADDRESSES) {
        set(allocated->addresses, (uint32_t)value);
    } else if (value < ADDRESSES + PORTS) {
        set(allocated->ports, (uint32_t)value - ADDRESSES);
    }
}

/* State of one scan over all Services. */
struct scan_ctx {
    struct allocated *allocated; /* borrowed; filled by the scan */
    struct tt_str own_key;       /* key of the Service being written */
};

/* Returns the lines of the Services that are already part of this transaction. */
static struct tt_str pending_lines(const struct tt_admission *admission)
{
    struct tt_str lines = TT_STR_NONE, first;
    for (size_t i = 0; i < admission->extra_op_count; i++) {
        if (tt_str_eq(admission->extra_ops[i].key, TT_ALLOCATION_ROW_KEY)) {
            lines = admission->extra_ops[i].value.bytes;
            (void)tt_str_cut(&lines, '\n', &first); /* present */
        }
    }
    return lines;
}

static void mark_pending(const struct tt_admission *admission, const struct scan_ctx *scan_ctx)
{
    struct tt_str lines = pending_lines(admission), line, word;
    uint64_t value = 0;
    while (tt_str_cut(&lines, '\n', &line)) {
        bool is_other = tt_str_cut(&line, ' ', &word) && !tt_str_eq(word, scan_ctx->own_key);
        while (is_other && tt_str_cut(&line, ' ', &word) && tt_str_to_u64(word, &value)) {
            mark(scan_ctx->allocated, value);
        }
    }
}

/* Marks the values of the other Services in `ref`, and of those in this transaction. */
static int scan(struct tt_admission *admission, const struct tt_object_ref *ref,
                struct scan_ctx *scan_ctx, struct tt_err *err)
{
    mark_pending(admission, scan_ctx);
    const struct tt_allocation_visitor visitor = {mark, scan_ctx->allocated};
    return tt_allocations_each(admission, ref->ns, scan_ctx->own_key, &visitor, err);
}

/* ---- addresses ---- */

static bool needs_address(const struct tt_object *object)
{
    return !tt_str_eq_c(tt_json_mut_get_str(object->root, "spec.type"), "ExternalName") &&
           !tt_str_eq_c(tt_json_mut_get_str(object->root, "spec.clusterIP"), "None");
}

/* Reports whether the Service may not request this address of the Service range. */
static bool is_reserved(const struct tt_object *service, uint32_t address)
{
    uint32_t slot = address - TT_SERVICE_RANGE_FIRST;
    struct tt_str ns = tt_object_namespace(service);
    if (address == TT_SERVICE_API) {
        return !tt_str_eq_c(ns, "default") || !tt_str_eq_c(tt_object_name(service), "kubernetes");
    }
    return slot == 0 || slot == ADDRESSES - 1 ||
           (slot < ADDRESSES_RESERVED && !tt_namespace_is_system(ns));
}

static int check_address(const struct allocated *allocated, const struct tt_object *service,
                         struct tt_str text, struct tt_err *err)
{
    uint32_t address;
    if (!tt_ipv4_parse(text, &address) || !tt_cidr_has(tt_service_range(), address)) {
        return TT_FAIL(
            err, TT_EINVALID,
            "spec.clusterIPs: Invalid value: [\"%.*s\"]: failed to allocate IP %.*s: the "
            "provided IP is not in the valid range. The range of valid IPs "
            "is " TT_SERVICE_RANGE_TEXT,
            TT_STR_ARG(text), TT_STR_ARG(text));
    }
    if (is_reserved(service, address)) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec.clusterIPs: Invalid value: [\"%.*s\"]: failed to allocate IP %.*s: "
                       "provided IP is reserved for the cluster; choose another or omit clusterIP",
                       TT_STR_ARG(text), TT_STR_ARG(text));
    }
    if (is_set(allocated->addresses, address - TT_SERVICE_RANGE_FIRST)) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec.clusterIPs: Invalid value: [\"%.*s\"]: failed to allocate IP %.*s: "
                       "provided IP is already allocated",
                       TT_STR_ARG(text), TT_STR_ARG(text));
    }
    return TT_OK;
}

/* Finds a free slot, starting at an offset derived from the Service's uid, so that a released
 * address is not reused immediately. */
static int find_free(const uint8_t *bits, uint32_t count, uint32_t first, uint64_t start,
                     uint32_t *ret_slot)
{
    for (uint32_t i = 0; i < count - first; i++) {
        uint32_t slot = first + (uint32_t)((start + i) % (count - first));
        if (!is_set(bits, slot)) {
            *ret_slot = slot;
            return TT_OK;
        }
    }
    return TT_EBUSY;
}

static int allocate_address(const struct allocated *allocated, struct tt_object *object,
                            uint64_t start, struct tt_err *err)
{
    char text[TT_IPV4_TEXT_SIZE];
    uint32_t slot = 0;
    struct tt_str requested = tt_json_mut_get_str(object->root, "spec.clusterIP");
    if (!needs_address(object)) {
        return requested.len == 0 || tt_str_eq_c(requested, "None")
                   ? TT_OK
                   : TT_FAIL(
                         err, TT_EINVALID,
                         "spec.clusterIPs: Forbidden: may not be set for ExternalName services");
    }
    if (requested.len > 0) {
        int r = check_address(allocated, object, requested, err);
        if (r != TT_OK) {
            return r;
        }
    } else if (find_free(allocated->addresses, ADDRESSES - 1, ADDRESSES_RESERVED, start, &slot) !=
               TT_OK) {
        return TT_FAIL(err, TT_EBUSY, "all addresses in " TT_SERVICE_RANGE_TEXT " are allocated");
    } else {
        tt_ipv4_format(TT_SERVICE_RANGE_FIRST + slot, text);
        requested = tt_str_c(text);
    }
    return tt_json_set_str(object->doc, object->root, "spec.clusterIP", requested)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* Makes clusterIPs match clusterIP, because a client that changes one leaves the other as it
 * was. */
static int set_families(struct tt_object *object, struct tt_err *err)
{
    yyjson_mut_val *spec = tt_json_mut_get(object->root, "spec");
    struct tt_str address = tt_json_mut_get_str(spec, "clusterIP");
    if (address.len == 0) {
        (void)tt_json_remove(spec, TT_STR("clusterIPs")); /* may be absent */
        return TT_OK;
    }
    yyjson_mut_val *list = yyjson_mut_arr(object->doc);
    yyjson_mut_val *families = yyjson_mut_arr(object->doc);
    bool is_full = list == NULL || families == NULL ||
                   !yyjson_mut_arr_add_strncpy(object->doc, list, address.ptr, address.len) ||
                   !yyjson_mut_arr_add_str(object->doc, families, "IPv4") ||
                   !tt_json_put(object->doc, spec, TT_STR("clusterIPs"), list);
    if (!is_full && tt_json_member(spec, TT_STR("ipFamilies")) == NULL) {
        is_full =
            !tt_json_put(object->doc, spec, TT_STR("ipFamilies"), families) ||
            !tt_json_put_str(object->doc, spec, TT_STR("ipFamilyPolicy"), TT_STR("SingleStack"));
    }
    return is_full ? TT_FAIL(err, TT_ETOOLARGE, "the request is too large") : TT_OK;
}

/* ---- node ports ---- */

/* Returns the field path of `port`, which is the spec or an entry of spec.ports. */
static const char *port_path(const struct tt_object *object, yyjson_mut_val *port)
{
    const char *path = NULL;
    size_t index, count;
    yyjson_mut_val *other;
    yyjson_mut_arr_foreach(tt_json_mut_get(object->root, "spec.ports"), index, count, other)
    {
        if (other == port) {
            path = tt_arena_printf(object->arena, "spec.ports[%zu]", index);
        }
    }
    return path != NULL ? path : "spec";
}

/* Allocates the node port of `port`, or the healthCheckNodePort if `port` is the spec. */
static int allocate_port(const struct allocated *allocated, struct tt_object *object,
                         yyjson_mut_val *port, uint64_t start, struct tt_err *err)
{
    bool is_health_check = port == tt_json_mut_get(object->root, "spec");
    const char *field = is_health_check ? "healthCheckNodePort" : "nodePort";
    int64_t requested = tt_json_mut_get_i64(port, field, 0);
    uint32_t slot = 0;
    if (requested != 0 && (requested < TT_NODE_PORT_FIRST || requested > TT_NODE_PORT_LAST)) {
        return TT_FAIL(err, TT_EINVALID,
                       "%s.%s: Invalid value: %lld: provided port is not in the "
                       "valid range. The range of valid ports is %d-%d",
                       port_path(object, port), field, (long long)requested, TT_NODE_PORT_FIRST,
                       TT_NODE_PORT_LAST);
    }
    if (requested != 0) {
        slot = (uint32_t)(requested - TT_NODE_PORT_FIRST);
        if (is_set(allocated->ports, slot)) {
            return TT_FAIL(err, TT_EINVALID,
                           "%s.%s: Invalid value: %lld: provided port is already "
                           "allocated",
                           port_path(object, port), field, (long long)requested);
        }
    } else if (find_free(allocated->ports, PORTS, 0, start, &slot) != TT_OK) {
        return TT_FAIL(err, TT_EBUSY, "all node ports are allocated");
    }
    set(allocated->ports, slot);
    return tt_json_put_i64(object->doc, port, tt_str_c(field), TT_NODE_PORT_FIRST + slot)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

static bool is_balancer(const struct tt_object *service)
{
    return tt_str_eq_c(tt_json_mut_get_str(service->root, "spec.type"), "LoadBalancer");
}

static bool needs_health_check(const struct tt_object *service)
{
    return tt_service_has_health_check(tt_json_mut_get(service->root, "spec"));
}

/* Reports whether the Service receives only the node ports that it specifies. */
static bool is_on_request(const struct tt_object *service)
{
    return is_balancer(service) && yyjson_mut_is_false(tt_json_mut_get(
                                       service->root, "spec.allocateLoadBalancerNodePorts"));
}

/* Returns the allocated node port that `port` shares with a port of another protocol, or 0. Unless
 * it specifies one, it shares that of a port with the same number. */
static int64_t shared_node_port(yyjson_mut_val *ports, yyjson_mut_val *port)
{
    int64_t shared = tt_json_mut_get_i64(port, "nodePort", 0);
    bool is_shared = false;
    size_t index, count;
    yyjson_mut_val *other;
    /* Specified node ports are allocated first, in list order. */
    yyjson_mut_val *end = shared != 0 ? port : NULL;
    yyjson_mut_arr_foreach(ports, index, count, other)
    {
        if (shared != 0 || index == TT_SERVICE_PORTS_MAX) {
            break;
        }
        if (tt_json_mut_get_i64(other, "port", 0) == tt_json_mut_get_i64(port, "port", 0)) {
            shared = tt_json_mut_get_i64(other, "nodePort", 0);
        }
    }
    yyjson_mut_arr_foreach(ports, index, count, other)
    {
        if (other == end) {
            break;
        }
        if (index == TT_SERVICE_PORTS_MAX) {
            return 0;
        }
        if (tt_json_mut_get_i64(other, "nodePort", 0) == shared) {
            if (tt_str_eq(tt_json_mut_get_str(other, "protocol"),
                          tt_json_mut_get_str(port, "protocol"))) {
                return 0;
            }
            is_shared = true;
        }
    }
    return is_shared ? shared : 0;
}

/* Gives an entry of spec.ports its node port. */
static int assign_port(const struct allocated *allocated, struct tt_object *object,
                       yyjson_mut_val *port, uint64_t start, struct tt_err *err)
{
    if (is_on_request(object) && tt_json_mut_get_i64(port, "nodePort", 0) == 0) {
        return TT_OK;
    }
    int64_t shared = shared_node_port(tt_json_mut_get(object->root, "spec.ports"), port);
    if (shared == 0) {
        return allocate_port(allocated, object, port, start, err);
    }
    return tt_json_put_i64(object->doc, port, TT_STR("nodePort"), shared)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* Allocates either the node ports that the Service specifies or those that it omits. */
static int assign_ports(const struct allocated *allocated, struct tt_object *object,
                        bool is_specified, uint64_t start, struct tt_err *err)
{
    yyjson_mut_val *spec = tt_json_mut_get(object->root, "spec");
    if (!tt_service_has_node_ports(spec)) {
        return TT_OK;
    }
    size_t index, count;
    yyjson_mut_val *port;
    int r = TT_OK;
    yyjson_mut_arr_foreach(tt_json_mut_get(spec, "ports"), index, count, port)
    {
        if (r == TT_OK && (tt_json_mut_get_i64(port, "nodePort", 0) != 0) == is_specified) {
            r = assign_port(allocated, object, port, start + index, err);
        }
    }
    if (r == TT_OK && needs_health_check(object) &&
        (tt_json_mut_get_i64(spec, "healthCheckNodePort", 0) != 0) == is_specified) {
        r = allocate_port(allocated, object, spec, start, err);
    }
    return r;
}

/* Reserves the specified node ports first, so that no other port receives one of them. */
static int allocate_ports(const struct allocated *allocated, struct tt_object *object,
                          uint64_t start, struct tt_err *err)
{
    tt_service_drop_unused_ports(tt_json_mut_get(object->root, "spec"));
    int r = assign_ports(allocated, object, true, start, err);
    return r == TT_OK ? assign_ports(allocated, object, false, start, err) : r;
}

/* ---- fields omitted from an update ---- */

enum { PORT_KEY_SIZE = 96 };

/* Returns the protocol and one field of a port, such as "TCP/80". Invalid ones may be truncated. */
static struct tt_str port_key(yyjson_mut_val *port, const char *field, char key[PORT_KEY_SIZE])
{
    (void)snprintf(key, PORT_KEY_SIZE, "%.*s/%lld%.*s",
                   TT_STR_ARG(tt_json_mut_get_text(port, "protocol")),
                   (long long)tt_json_mut_get_i64(port, field, 0),
                   TT_STR_ARG(tt_json_mut_get_text(port, field)));
    return tt_str_c(key);
}

/* Returns a map of the ports that have a node port, by their port_key. */
static struct tt_map *index_ports(yyjson_mut_val *ports, const char *field)
{
    struct tt_map *map = tt_map_new(yyjson_mut_arr_size(ports) + 1, NULL);
    char key[PORT_KEY_SIZE];
    size_t index, count;
    yyjson_mut_val *port;
    yyjson_mut_arr_foreach(ports, index, count, port)
    {
        if (tt_json_mut_get_i64(port, "nodePort", 0) != 0) {
            TT_IGNORE(tt_map_set(map, port_key(port, field, key), port, NULL)); /* all fit */
        }
    }
    return map;
}

/* Gives each port without a node port that of the old port with the same `field`, unless another
 * port now has it. */
static bool keep_ports(struct tt_object *object, const struct tt_object *old, const char *field)
{
    yyjson_mut_val *ports = tt_json_mut_get(object->root, "spec.ports"), *port;
    struct tt_map *previous = index_ports(tt_json_mut_get(old->root, "spec.ports"), field);
    struct tt_map *taken = index_ports(ports, "nodePort");
    char key[PORT_KEY_SIZE];
    size_t index, count;
    bool ok = true;
    yyjson_mut_arr_foreach(ports, index, count, port)
    {
        yyjson_mut_val *match = tt_map_get(previous, port_key(port, field, key));
        if (ok && match != NULL && tt_json_mut_get_i64(port, "nodePort", 0) == 0 &&
            tt_map_get(taken, port_key(match, "nodePort", key)) == NULL) {
            ok = tt_json_put_i64(object->doc, port, TT_STR("nodePort"),
                                 tt_json_mut_get_i64(match, "nodePort", 0));
        }
    }
    tt_map_free(previous);
    tt_map_free(taken);
    return ok;
}

/* Removes the unchanged fields that only the Service's previous type has, as Kubernetes does. */
static void drop_fields_of_old_type(struct tt_object *object, const struct tt_object *old)
{
    static const char *const paths[] = {"spec.allocateLoadBalancerNodePorts",
                                        "spec.loadBalancerClass", "spec.externalTrafficPolicy"};
    bool is_internal = !is_balancer(object) &&
                       !tt_str_eq_c(tt_json_mut_get_str(object->root, "spec.type"), "NodePort") &&
                       yyjson_mut_arr_size(tt_json_mut_get(object->root, "spec.externalIPs")) == 0;
    size_t count = is_internal ? 3 : is_balancer(object) ? 0 : 2;
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *value = tt_json_mut_get(object->root, paths[i]);
        if (value != NULL && tt_json_equal(value, tt_json_mut_get(old->root, paths[i]))) {
            (void)tt_json_remove_path(object->root, paths[i]); /* present */
        }
    }
    if (is_balancer(old) && !is_balancer(object)) {
        (void)tt_json_remove_path(object->root, "status.loadBalancer.ingress"); /* may be absent */
    }
}

static bool keep_allocations(struct tt_object *object, const struct tt_object *old)
{
    struct tt_str address = tt_json_mut_get_str(old->root, "spec.clusterIP");
    bool is_external = tt_str_eq_c(tt_json_mut_get_str(object->root, "spec.type"), "ExternalName");
    if (is_external) {
        (void)tt_json_remove_path(object->root, "spec.clusterIP"); /* may be absent */
    } else if (address.len > 0 && tt_json_mut_get_str(object->root, "spec.clusterIP").len == 0 &&
               !tt_json_set_str(object->doc, object->root, "spec.clusterIP", address)) {
        return false;
    }
    int64_t health_port = tt_json_mut_get_i64(old->root, "spec.healthCheckNodePort", 0);
    if (health_port != 0 && needs_health_check(object) &&
        tt_json_mut_get_i64(object->root, "spec.healthCheckNodePort", 0) == 0 &&
        !tt_json_put_i64(object->doc, tt_json_mut_get(object->root, "spec"),
                         TT_STR("healthCheckNodePort"), health_port)) {
        return false;
    }
    return is_on_request(object) ||
           (keep_ports(object, old, "port") && keep_ports(object, old, "name"));
}

/* ---- the namespace's share ---- */

struct usage {
    uint64_t addresses, ports;
};

static uint64_t count_set(const uint8_t *bits, size_t size)
{
    uint64_t count = 0;
    for (size_t i = 0; i < size; i++) {
        count += bits[i] != 0 ? (uint64_t)__builtin_popcount(bits[i]) : 0;
    }
    return count;
}

static struct usage usage_of(const struct allocated *allocated)
{
    return (struct usage){count_set(allocated->addresses, ADDRESSES / 8),
                          count_set(allocated->ports, PORTS / 8 + 1)};
}

static int exceeded(struct tt_str ns, const char *what, struct tt_err *err)
{
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "exceeded quota: namespace %.*s has used its share of the cluster's %s; "
                   "delete Services that are no longer needed",
                   TT_STR_ARG(ns), what);
}

/* Fails if the write takes the namespace further beyond its share (base/share.h). The bitmaps
 * include the Service's new allocations, and are overwritten. `others` excludes the Service. */
static int check_share(struct tt_admission *admission, struct scan_ctx *scan_ctx, struct tt_str ns,
                       struct usage others, struct tt_err *err)
{
    struct allocated *allocated = scan_ctx->allocated;
    const struct tt_object_ref in_ns = {.resource = TT_STR("services"), .ns = ns};
    const struct usage total = usage_of(allocated);
    if (tt_share_fits(total.addresses, total.addresses, ADDRESSES) &&
        tt_share_fits(total.ports, total.ports, PORTS)) {
        return TT_OK; /* even if the namespace held everything */
    }
    memset(allocated->addresses, 0, ADDRESSES / 8);
    memset(allocated->ports, 0, PORTS / 8 + 1);
    int r = scan(admission, &in_ns, scan_ctx, err);
    if (r != TT_OK) {
        return r;
    }
    struct usage own = usage_of(allocated);
    own.addresses += total.addresses - others.addresses;
    own.ports += total.ports - others.ports;
    const struct tt_item *old = tt_version_get(admission->version, scan_ctx->own_key);
    if (old != NULL) {
        tt_allocations_read(old->value.bytes, &(struct tt_allocation_visitor){mark, allocated});
    }
    const struct usage before = usage_of(allocated);
    if (own.addresses > before.addresses &&
        !tt_share_fits(own.addresses, total.addresses, ADDRESSES)) {
        return exceeded(ns, "Service addresses", err);
    }
    return own.ports > before.ports && !tt_share_fits(own.ports, total.ports, PORTS)
               ? exceeded(ns, "node ports", err)
               : TT_OK;
}

/* ---- the row that serializes all allocations ---- */

/* The allocations of one namespace that followed each other without a pause; wall clock. */
struct run {
    uint64_t first_ms, last_ms;
};

/* Returns the time of this attempt. The arrival time of a request that has lost several conflicts
 * would look like a step of the clock, so concurrent requests would end their own run. */
static uint64_t attempt_ms(const struct tt_admission *admission)
{
    return admission->now_ms + admission->elapsed_ms;
}

/* Returns the run that an allocation in `ns` continues, or a new one. A step of the clock that is
 * longer than a pause, in either direction, ends the run. */
static struct run current_run(const struct tt_admission *admission, struct tt_str ns)
{
    const struct tt_item *row = tt_version_get(admission->version, TT_ALLOCATION_ROW_KEY);
    struct tt_str rest = row != NULL ? row->value.bytes : TT_STR_NONE, line, owner, first;
    uint64_t now_ms = attempt_ms(admission);
    struct run run = {0};
    bool continues = tt_str_cut(&rest, '\n', &line) && tt_str_cut(&line, ' ', &owner) &&
                     tt_str_eq(owner, ns) && tt_str_cut(&line, ' ', &first) &&
                     tt_str_to_u64(first, &run.first_ms) && tt_str_to_u64(line, &run.last_ms) &&
                     now_ms < run.last_ms + RUN_PAUSE_MS && run.last_ms < now_ms + RUN_PAUSE_MS;
    return continues ? run : (struct run){now_ms, now_ms};
}

/* Fails with TT_EBUSY if the namespace must wait. The pause after a long run gives the controllers
 * of other namespaces a turn, because only clients can reserve one. */
static int check_turn(struct tt_admission *admission, struct tt_str ns, struct tt_err *err)
{
    bool is_control_plane = admission->subject == NULL && admission->deputy == NULL;
    const struct run run = current_run(admission, ns);
    bool is_exempt = is_control_plane || admission_is_superuser(admission);
    if (!is_exempt && run.last_ms >= run.first_ms + RUN_MAX_MS) {
        return TT_FAIL(err, TT_EBUSY,
                       "Too many requests: namespace %.*s has allocated Service addresses and "
                       "ports for %d s without a pause; try again in 1 s",
                       TT_STR_ARG(ns), RUN_MAX_MS / 1000);
    }
    return tt_reservation_use(admission, ns, !is_exempt, err);
}

static void write_port(struct tt_buf *row, int64_t port)
{
    if (port >= TT_NODE_PORT_FIRST && port <= TT_NODE_PORT_LAST) {
        tt_buf_printf(row, " %" PRId64, ADDRESSES + port - TT_NODE_PORT_FIRST);
    }
}

static void write_values(struct tt_buf *row, const struct tt_object *service)
{
    uint32_t address;
    if (tt_ipv4_parse(tt_json_mut_get_str(service->root, "spec.clusterIP"), &address)) {
        tt_buf_printf(row, " %" PRIu32, address - TT_SERVICE_RANGE_FIRST);
    }
    size_t index, count;
    yyjson_mut_val *port;
    yyjson_mut_arr_foreach(tt_json_mut_get(service->root, "spec.ports"), index, count, port)
    {
        write_port(row, tt_json_mut_get_i64(port, "nodePort", 0));
    }
    write_port(row, tt_json_mut_get_i64(service->root, "spec.healthCheckNodePort", 0));
}

/* Adds a write of the row for the Service, which has all its values and the store key `key`. */
static int serialize_allocations(struct tt_admission *admission, const struct tt_object *service,
                                 struct tt_str key, struct tt_err *err)
{
    struct tt_str ns = tt_object_namespace(service), pending = pending_lines(admission);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, ROW_SIZE_MAX);
    tt_buf_printf(&row, "%.*s %" PRIu64 " %" PRIu64 "\n%.*s", TT_STR_ARG(ns),
                  current_run(admission, ns).first_ms, attempt_ms(admission), TT_STR_ARG(key));
    write_values(&row, service);
    if (pending.len > 0) {
        tt_buf_printf(&row, "\n%.*s", TT_STR_ARG(pending));
    }
    char *copy = tt_buf_ok(&row) ? tt_arena_strndup(admission->arena, row.ptr, row.len) : NULL;
    if (copy == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    const struct tt_txn_op put = {
        .kind = TT_OP_PUT,
        .key = TT_ALLOCATION_ROW_KEY,
        .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str(copy, row.len)}};
    return tt_admission_add_op(admission, &put, err);
}

/* ---- plugin callbacks ---- */

/* Reports whether the fields that determine the allocation are unchanged. */
static bool is_unchanged(const struct tt_object *object, const struct tt_object *old)
{
    static const char *const paths[] = {"spec.type",
                                        "spec.clusterIP",
                                        "spec.ports",
                                        "spec.externalTrafficPolicy",
                                        "spec.healthCheckNodePort",
                                        "spec.allocateLoadBalancerNodePorts"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (!tt_json_equal(tt_json_mut_get(object->root, paths[i]),
                           tt_json_mut_get(old->root, paths[i]))) {
            return false;
        }
    }
    return true;
}

static int admit(struct tt_admission *admission, struct tt_object *service, struct tt_err *err)
{
    struct allocated allocated = {tt_arena_alloc(admission->arena, ADDRESSES / 8),
                                  tt_arena_alloc(admission->arena, PORTS / 8 + 1)};
    TT_AUTO_BUF struct tt_buf key = {0};
    if (allocated.addresses == NULL || allocated.ports == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    memset(allocated.addresses, 0, ADDRESSES / 8);
    memset(allocated.ports, 0, PORTS / 8 + 1);
    const struct tt_object_ref own = {.resource = service->kind->plural,
                                      .ns =
                                          tt_json_mut_get_str(service->root, "metadata.namespace"),
                                      .name = tt_object_name(service)};
    uint64_t start = tt_str_hash(tt_object_uid(service));
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = check_turn(admission, own.ns, err);
    if (r != TT_OK || (r = tt_key_object(&key, &own, err)) != TT_OK) {
        return r;
    }
    const struct tt_object_ref all = {.resource = TT_STR("services")};
    struct scan_ctx scan_ctx = {&allocated, tt_buf_view(&key)};
    r = scan(admission, &all, &scan_ctx, err);
    const struct usage others = usage_of(&allocated);
    if (r == TT_OK) {
        r = allocate_address(&allocated, service, start, err);
    }
    if (r == TT_OK) {
        r = allocate_ports(&allocated, service, start, err);
    }
    if (r == TT_OK) {
        r = check_share(admission, &scan_ctx, own.ns, others, err);
    }
    if (r == TT_OK) {
        r = set_families(service, err);
    }
    return r != TT_OK ? r : serialize_allocations(admission, service, scan_ctx.own_key, err);
}

static bool is_service(const struct tt_object *object)
{
    return object->kind->group.len == 0;
}

static int service_create(struct tt_admission *admission, struct tt_object *service,
                          struct tt_err *err)
{
    /* EndpointSlices and Activators count too, because they can outlive their Service. */
    bool is_slice = tt_str_eq_c(service->kind->plural, "endpointslices");
    int r = admission_check_share(admission, service, is_slice ? SLICES_MAX : SERVICES_MAX, err);
    if (r != TT_OK || !is_service(service)) {
        return r;
    }
    r = admission_check_unused_ports(admission, service, NULL, err);
    return r != TT_OK ? r : admit(admission, service, err);
}

static int service_update(struct tt_admission *admission, struct tt_object *service,
                          const struct tt_object *old, struct tt_err *err)
{
    if (!is_service(service)) {
        return TT_OK;
    }
    int r = admission_check_unused_ports(admission, service, old->root, err);
    if (r != TT_OK) {
        return r;
    }
    drop_fields_of_old_type(service, old);
    if (!keep_allocations(service, old)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    return is_unchanged(service, old) ? set_families(service, err) : admit(admission, service, err);
}

const struct tt_admission_plugin admission_service_plugin = {
    .name = "ServiceAllocation",
    .resources = {ADMISSION_RESOURCE("", "services"),
                  ADMISSION_RESOURCE("discovery.k8s.io", "endpointslices"),
                  ADMISSION_RESOURCE("network.tutti.dev", "activators")},
    .on_create = service_create,
    .on_update = service_update,
};
