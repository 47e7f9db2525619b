/* Defaulting and validation of NetworkPolicies, their peers and their ports (source: Kubernetes
 * 1.32), and of AddressPools. */
#include <arpa/inet.h>

#include "base/cidr.h"
#include "model/kinds/core/service_range.h"
#include "model/kinds/network/hooks.h"
#include "model/kinds/network/service_address.h"
#include "model/schema/format.h"
#include "model/schema/validation.h"

enum { ADDRESS_SIZE = 16, ADDRESS_TEXT_SIZE = 46, TYPES_MAX = 2 };

static bool default_policy(struct rule_default *ctx, yyjson_mut_val *val)
{
    yyjson_mut_val *types = yyjson_mut_obj_get(val, "policyTypes");
    if (yyjson_mut_arr_size(types) > 0) {
        return true;
    }
    types = yyjson_mut_arr(ctx->doc);
    bool has_egress = yyjson_mut_arr_size(yyjson_mut_obj_get(val, "egress")) > 0;
    return types != NULL && yyjson_mut_arr_add_str(ctx->doc, types, "Ingress") &&
           (!has_egress || yyjson_mut_arr_add_str(ctx->doc, types, "Egress")) &&
           tt_json_put(ctx->doc, val, TT_STR("policyTypes"), types);
}

static void validate_policy(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *types = yyjson_mut_obj_get(val, "policyTypes");
    if (yyjson_mut_arr_size(types) > TYPES_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "policyTypes",
                   "Invalid value: %s: may not specify more than two policyTypes",
                   rule_format_value(ctx, types));
    }
}

/* ---- ports ---- */

static void check_range(struct rule_check *ctx, yyjson_mut_val *val,
                        const struct tt_field_path *path)
{
    yyjson_mut_val *port = yyjson_mut_obj_get(val, "port");
    yyjson_mut_val *end = yyjson_mut_obj_get(val, "endPort");
    int64_t first;
    const char *why = NULL;
    if (port == NULL) {
        why = "may not be specified when `port` is not specified";
    } else if (!tt_json_mut_to_i64(port, &first)) {
        why = "may not be specified when `port` is non-numeric";
    } else if (tt_json_mut_get_i64(val, "endPort", 0) < first) {
        why = "must be greater than or equal to `port`";
    } else if (tt_json_mut_get_i64(val, "endPort", 0) > UINT16_MAX) {
        why = "must be between 1 and 65535, inclusive";
    }
    if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "endPort", "Invalid value: %s: %s",
                   rule_format_value(ctx, end), why);
    }
}

static void validate_port(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    yyjson_mut_val *port = yyjson_mut_obj_get(val, "port");
    int64_t number;
    const char *why = NULL;
    if (port != NULL && tt_json_mut_to_i64(port, &number)) {
        why = number < 1 || number > UINT16_MAX ? "must be between 1 and 65535, inclusive" : NULL;
    } else if (port != NULL) {
        why = format_check(TT_STR("portName"), tt_json_mut_str_of(port));
    }
    if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "port", "Invalid value: %s: %s",
                   rule_format_value(ctx, port), why);
    }
    if (yyjson_mut_obj_get(val, "endPort") != NULL) {
        check_range(ctx, val, path);
    }
}

/* ---- peers ---- */

static void validate_peer(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    bool has_block = yyjson_mut_obj_get(val, "ipBlock") != NULL;
    bool has_pods = yyjson_mut_obj_get(val, "podSelector") != NULL ||
                    yyjson_mut_obj_get(val, "namespaceSelector") != NULL;
    if (!has_block && !has_pods) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "", "Required value: must specify a peer");
    } else if (has_block && has_pods) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "",
                   "Forbidden: may not specify both ipBlock and another peer");
    }
}

/* An IPv4 or IPv6 network. Only IPv4 networks ever match pod traffic. */
struct network {
    uint8_t address[ADDRESS_SIZE]; /* IPv4 uses the first four bytes */
    uint64_t bits;                 /* prefix length */
    bool is_v6;
};

static bool read_network(struct tt_str text, struct network *ret_network)
{
    struct network network = {.is_v6 = tt_str_find(text, ':') >= 0};
    struct tt_cidr cidr;
    struct tt_str address;
    char copy[ADDRESS_TEXT_SIZE];
    if (!network.is_v6 && tt_cidr_parse_network(text, &cidr)) {
        uint32_t first = htonl(cidr.first);
        memcpy(network.address, &first, sizeof first);
        network.bits = cidr.bits;
        *ret_network = network;
        return true;
    }
    if (!network.is_v6 || !tt_str_cut(&text, '/', &address) || address.len >= sizeof copy) {
        return false;
    }
    memcpy(copy, address.ptr, address.len);
    copy[address.len] = '\0';
    if (inet_pton(AF_INET6, copy, network.address) != 1 || !tt_str_to_u64(text, &network.bits) ||
        network.bits > 8 * ADDRESS_SIZE) {
        return false;
    }
    *ret_network = network;
    return true;
}

static bool is_within(const struct network *part, const struct network *whole)
{
    size_t bytes = whole->bits / 8;
    uint8_t mask = (uint8_t)(0xff00u >> whole->bits % 8);
    return part->is_v6 == whole->is_v6 && part->bits > whole->bits &&
           memcmp(part->address, whole->address, bytes) == 0 &&
           (mask == 0 || ((part->address[bytes] ^ whole->address[bytes]) & mask) == 0);
}

static void validate_ip_block(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    yyjson_mut_val *cidr = yyjson_mut_obj_get(val, "cidr");
    yyjson_mut_val *item;
    size_t i, n;
    struct network whole;
    struct network part;
    if (tt_json_mut_str_of(cidr).len == 0) {
        return; /* the schema reports the missing field */
    }
    if (!read_network(tt_json_mut_str_of(cidr), &whole)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "cidr",
                   "Invalid value: %s: must be a valid CIDR value, (e.g. 10.9.8.0/24 or "
                   "2001:db8::/64)",
                   rule_format_value(ctx, cidr));
        return;
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(val, "except"), i, n, item)
    {
        struct tt_field_path list = {.parent = path, .name = TT_STR("except")};
        struct tt_field_path here = {.parent = &list, .index = i};
        if (!read_network(tt_json_mut_str_of(item), &part) || !is_within(&part, &whole)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "",
                       "Invalid value: %s: must be a strict subset of `cidr`",
                       rule_format_value(ctx, item));
        }
    }
}

/* ---- address pools ---- */

static void validate_pool(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    const struct tt_cidr services = tt_service_range();
    struct tt_field_path list = {.parent = path, .name = TT_STR("addresses")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *item;
    size_t count;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(val, "addresses"), here.index, count, item)
    {
        uint32_t first, last;
        const char *why = NULL;
        if (!tt_address_range_parse(tt_json_mut_str_of(item), &first, &last)) {
            why = "must be an IPv4 address, a range such as 192.0.2.10-192.0.2.19, or a CIDR block";
        } else if (first >> 24 != last >> 24 || first >> 24 == 0 || first >> 24 == 127 ||
                   first >> 24 >= 224) {
            why = "must contain only unicast addresses of one network";
        } else if (last >= services.first && first < services.first + tt_cidr_count(services)) {
            why = "must not overlap the Service range " TT_SERVICE_RANGE_TEXT;
        }
        if (why != NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "", "Invalid value: %s: %s",
                       rule_format_value(ctx, item), why);
        }
    }
}

const struct tt_rule kinds_validate_network[] = {
    {"addressPool", NULL, validate_pool, NULL},
    {"networkPolicy", default_policy, validate_policy, NULL},
    {"networkPolicyPort", NULL, validate_port, NULL},
    {"networkPolicyPeer", NULL, validate_peer, NULL},
    {"networkPolicyBlock", NULL, validate_ip_block, NULL},
    {.name = NULL},
};
