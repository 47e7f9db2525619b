/* The names through which admission, the load balancer controller and the agents agree on the
 * external addresses of a Service. See ADR 0442.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_NETWORK_SERVICE_ADDRESS_H
#define MODEL_KINDS_NETWORK_SERVICE_ADDRESS_H

#include <inttypes.h>
#include <stdio.h>

#include "base/cidr.h"
#include "lib/json/json.h"

/* Lists, separated by commas, the claims of the Service that admission has authorized. A claim is
 * an external IP, or TT_NODE_CLAIM_PREFIX followed by a privileged port of the nodes. */
#define TT_CLAIMS_ANNOTATION "tutti.dev/authorized-addresses"
#define TT_NODE_CLAIM_PREFIX "nodes:"
/* The condition that the load balancer controller owns, and its reasons when it is true. */
#define TT_BALANCER_CONDITION  "LoadBalancerReady"
#define TT_BALANCER_FROM_NODES "NodeAddresses"
#define TT_BALANCER_FROM_POOL  "AddressPool"
/* Keeps a Node from receiving the traffic of load balancers. */
#define TT_EXCLUDE_BALANCERS_LABEL "node.kubernetes.io/exclude-from-external-load-balancers"

enum {
    TT_ADDRESS_POOLS_MAX = 64,
    TT_PRIVILEGED_PORT_LAST = 1023,
    TT_EXTERNAL_IPS_MAX = 64,    /* of one Service */
    TT_SERVICE_PORTS_MAX = 128,  /* of one Service; agents route no more */
    TT_HEALTH_CHECK_PORT = 10256 /* behind every healthCheckNodePort; kube-proxy's number */
};

/* Reports whether `claims`, a value of TT_CLAIMS_ANNOTATION, contains `claim`. */
static inline bool tt_claims_have(struct tt_str claims, struct tt_str claim)
{
    struct tt_str item;
    while (claim.len > 0 && tt_str_cut(&claims, ',', &item)) {
        if (tt_str_eq(item, claim)) {
            return true;
        }
    }
    return false;
}

/* Reports whether `service`, which need not be valid, has privileged ports, and its
 * TT_CLAIMS_ANNOTATION lists all of them. */
static inline bool tt_service_has_authorized_ports(yyjson_mut_val *service)
{
    yyjson_mut_val *annotations = tt_json_mut_get(service, "metadata.annotations"), *item;
    struct tt_str claims =
        tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_CLAIMS_ANNOTATION));
    yyjson_mut_arr_iter ports = yyjson_mut_arr_iter_with(tt_json_mut_get(service, "spec.ports"));
    bool has_one = false;
    while ((item = yyjson_mut_arr_iter_next(&ports)) != NULL) {
        int64_t port = tt_json_mut_get_i64(item, "port", 0);
        char claim[32];
        (void)snprintf(claim, sizeof claim, TT_NODE_CLAIM_PREFIX "%" PRId64, port); /* fits */
        if (port <= TT_PRIVILEGED_PORT_LAST && !tt_claims_have(claims, tt_str_c(claim))) {
            return false;
        }
        has_one |= port <= TT_PRIVILEGED_PORT_LAST;
    }
    return has_one;
}

/* Reports whether a Service with this spec can have node ports. */
static inline bool tt_service_has_node_ports(yyjson_mut_val *spec)
{
    struct tt_str type = tt_json_mut_get_str(spec, "type");
    return tt_str_eq_c(type, "NodePort") || tt_str_eq_c(type, "LoadBalancer");
}

/* Reports whether a Service with this spec has a healthCheckNodePort. */
static inline bool tt_service_has_health_check(yyjson_mut_val *spec)
{
    return tt_str_eq_c(tt_json_mut_get_str(spec, "type"), "LoadBalancer") &&
           tt_str_eq_c(tt_json_mut_get_str(spec, "externalTrafficPolicy"), "Local");
}

/* Removes the node ports that a Service with this spec cannot have. */
static inline void tt_service_drop_unused_ports(yyjson_mut_val *spec)
{
    yyjson_mut_arr_iter ports = yyjson_mut_arr_iter_with(tt_json_mut_get(spec, "ports"));
    yyjson_mut_val *port;
    while (!tt_service_has_node_ports(spec) && (port = yyjson_mut_arr_iter_next(&ports)) != NULL) {
        (void)tt_json_remove(port, TT_STR("nodePort")); /* usually absent */
    }
    if (!tt_service_has_health_check(spec)) {
        (void)tt_json_remove(spec, TT_STR("healthCheckNodePort")); /* usually absent */
    }
}

/* Parses an entry of an AddressPool: an IPv4 address, FIRST-LAST or a CIDR block. Returns false if
 * it is malformed. */
static inline bool tt_address_range_parse(struct tt_str text, uint32_t *ret_first,
                                          uint32_t *ret_last)
{
    struct tt_cidr block;
    struct tt_str first;
    if (tt_cidr_parse(text, &block)) {
        *ret_first = block.first;
        *ret_last = block.first + (uint32_t)(tt_cidr_count(block) - 1);
        return true;
    }
    return tt_str_cut(&text, '-', &first) && tt_ipv4_parse(first, ret_first) &&
           tt_ipv4_parse(text.ptr != NULL ? text : first, ret_last) && *ret_first <= *ret_last;
}

/* Reports whether the AddressPool with this spec lists `address`. */
static inline bool tt_address_pool_contains(yyjson_val *spec, uint32_t address)
{
    size_t index, count;
    yyjson_val *range;
    uint32_t first, last;
    yyjson_arr_foreach(yyjson_obj_get(spec, "addresses"), index, count, range)
    {
        if (tt_address_range_parse(tt_json_str_of(range), &first, &last) && address >= first &&
            address <= last) {
            return true;
        }
    }
    return false;
}

/* Reports whether an AddressPool may assign `address`, which must not end in .0 or .255. */
static inline bool tt_address_is_assignable(uint32_t address)
{
    return (address & 255) != 0 && (address & 255) != 255;
}

/* Returns the number of assignable addresses below `end`. */
static inline uint64_t tt_addresses_assignable_below(uint64_t end)
{
    return end / 256 * 254 + (end % 256 > 0 ? end % 256 - 1 : 0);
}

/* Returns the number of assignable addresses of the AddressPool with this spec. */
static inline uint64_t tt_address_pool_size(yyjson_val *spec)
{
    size_t index, count;
    yyjson_val *range;
    uint32_t first, last;
    uint64_t size = 0;
    yyjson_arr_foreach(yyjson_obj_get(spec, "addresses"), index, count, range)
    {
        if (tt_address_range_parse(tt_json_str_of(range), &first, &last)) {
            size += tt_addresses_assignable_below((uint64_t)last + 1) -
                    tt_addresses_assignable_below(first);
        }
    }
    return size;
}

/* Reports whether the AddressPool with this spec applies to the namespace `ns`. */
static inline bool tt_address_pool_serves(yyjson_val *spec, struct tt_str ns)
{
    yyjson_val *namespaces = yyjson_obj_get(spec, "namespaces"), *item;
    size_t index, count;
    yyjson_arr_foreach(namespaces, index, count, item)
    {
        if (tt_str_eq(tt_json_str_of(item), ns)) {
            return true;
        }
    }
    return yyjson_arr_size(namespaces) == 0;
}

#endif
