/* Defaulting and validation of ConfigMap, Secret, Namespace, Service, Event and Node. */
#include <arpa/inet.h>

#include "base/cidr.h"
#include "base/intmath.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "lib/json/members.h"
#include "model/kinds/core/hooks.h"
#include "model/kinds/core/normalize.h"
#include "model/kinds/network/service_address.h"
#include "model/object/secret.h"
#include "model/schema/format.h"
#include "model/schema/name_set.h"
#include "model/schema/validation.h"

enum { CONFIG_SIZE_MAX = 1 << 20, CLIENT_IP_TIMEOUT_S = 10800 };
enum { SCRATCH_CHUNK = 4 << 10, SCRATCH_MAX = 64 << 20 };

static bool is_str(yyjson_mut_val *obj, const char *name, const char *value)
{
    return tt_str_eq_c(tt_json_mut_str_of(yyjson_mut_obj_get(obj, name)), value);
}

static bool add_str(yyjson_mut_doc *doc, yyjson_mut_val *obj, const char *name, const char *value)
{
    return yyjson_mut_obj_get(obj, name) != NULL ||
           tt_json_put_str(doc, obj, tt_str_c(name), tt_str_c(value));
}

static size_t data_size(yyjson_mut_val *map)
{
    size_t i, n, total = 0;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(map, i, n, key, item)
    {
        total += yyjson_mut_get_len(key) + yyjson_mut_get_len(item);
    }
    return total;
}

static void validate_config_map(struct rule_check *ctx, yyjson_mut_val *val,
                                const struct tt_field_path *path)
{
    yyjson_mut_val *data = yyjson_mut_obj_get(val, "data");
    yyjson_mut_val *binary = yyjson_mut_obj_get(val, "binaryData");
    size_t i, n;
    yyjson_mut_val *key, *item;
    struct tt_json_members keys = tt_json_members_of(binary != NULL ? data : NULL);
    yyjson_mut_obj_foreach(binary, i, n, key, item)
    {
        if (tt_json_members_get(&keys, tt_json_mut_str_of(key)) != NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "data",
                       "Invalid value: %s: duplicate of key present in binaryData",
                       rule_format_value(ctx, key));
        }
    }
    tt_json_members_fini(&keys);
    if (data_size(data) + data_size(binary) > CONFIG_SIZE_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_LONG, path, "data", "Too long: may not be more than %d bytes",
                   (int)CONFIG_SIZE_MAX);
    }
}

/* Rejects changes to `fields`, and to `immutable` itself, once `immutable` is true. */
static void check_immutable(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old,
                            const char *const *fields, size_t count)
{
    if (!yyjson_mut_get_bool(yyjson_mut_obj_get(old, "immutable"))) {
        return;
    }
    if (!yyjson_mut_get_bool(yyjson_mut_obj_get(val, "immutable"))) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, NULL, "immutable",
                   "Forbidden: field is immutable when `immutable` is set");
    }
    for (size_t i = 0; i < count; i++) {
        if (!tt_json_equal(yyjson_mut_obj_get(val, fields[i]),
                           yyjson_mut_obj_get(old, fields[i]))) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, NULL, fields[i],
                       "Forbidden: field is immutable when `immutable` is set");
        }
    }
}

static void validate_config_map_update(struct rule_check *ctx, yyjson_mut_val *val,
                                       yyjson_mut_val *old)
{
    static const char *const fields[] = {"data", "binaryData"};
    check_immutable(ctx, val, old, fields, 2);
}

static bool default_secret(struct rule_default *ctx, yyjson_mut_val *val)
{
    return kinds_normalize_secret(ctx->doc, val);
}

static const struct {
    const char *type, *key; /* a Secret type and a key that it requires */
    bool is_json;           /* the value must be a JSON object */
} secret_keys[] = {
    {"kubernetes.io/tls", "tls.crt", false},
    {"kubernetes.io/tls", "tls.key", false},
    {"kubernetes.io/dockerconfigjson", ".dockerconfigjson", true},
    {"kubernetes.io/dockercfg", ".dockercfg", true},
    {"kubernetes.io/ssh-auth", "ssh-privatekey", false},
    {"tutti.dev/access-key", "serviceAccount", false},
    {"tutti.dev/access-key", "secretAccessKey", false},
};

/* Returns the total size of a map's base64 values after decoding. */
static size_t decoded_size(yyjson_mut_val *map)
{
    size_t i, n, total = 0;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(map, i, n, key, item)
    {
        struct tt_str text = tt_json_mut_str_of(item);
        size_t padding = tt_str_ends(text, TT_STR("==")) ? 2 : tt_str_ends(text, TT_STR("="));
        total += (text.len - padding) * 3 / 4;
    }
    return total;
}

/* Reports whether `base64` encodes a JSON object or null, which is what Kubernetes accepts. */
static bool encodes_json_object(struct tt_str base64)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(scratch);
    char *text = tt_arena_alloc(scratch, base64.len + 1);
    ptrdiff_t size = text != NULL ? tt_base64_decode(base64, text, base64.len) : -1;
    yyjson_doc *doc = NULL;
    return size > 0 && tt_json_read(scratch, tt_str(text, (size_t)size), &doc, NULL) == TT_OK &&
           (yyjson_is_obj(yyjson_doc_get_root(doc)) || yyjson_is_null(yyjson_doc_get_root(doc)));
}

static void validate_secret(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *data = yyjson_mut_obj_get(val, "data");
    for (size_t i = 0; i < sizeof secret_keys / sizeof secret_keys[0]; i++) {
        if (!is_str(val, "type", secret_keys[i].type)) {
            continue;
        }
        const char *name = secret_keys[i].key;
        struct tt_field_path at = {.parent = path, .name = TT_STR("data")};
        struct tt_field_path key = {.parent = &at, .name = tt_str_c(name), .is_key = true};
        yyjson_mut_val *value = yyjson_mut_obj_get(data, name);
        yyjson_mut_val *stored = yyjson_mut_obj_get(yyjson_mut_obj_get(ctx->old, "data"), name);
        if (value == NULL) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, &key, "", "Required value");
        } else if (secret_keys[i].is_json && !tt_json_equal(value, stored) &&
                   !encodes_json_object(tt_json_mut_str_of(value))) {
            rule_cause(ctx, TT_ISSUE_INVALID, &key, "",
                       "Invalid value: \"<secret contents redacted>\": must be a JSON object");
        }
    }
    yyjson_mut_val *annotations = tt_json_mut_get(val, "metadata.annotations");
    if (is_str(val, "type", TT_TOKEN_SECRET_TYPE) &&
        yyjson_mut_get_len(yyjson_mut_obj_get(annotations, TT_TOKEN_SECRET_NAME_ANNOTATION)) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path,
                   "metadata.annotations[" TT_TOKEN_SECRET_NAME_ANNOTATION "]", "Required value");
    }
    if (decoded_size(data) > CONFIG_SIZE_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_LONG, path, "data", "Too long: may not be more than %d bytes",
                   (int)CONFIG_SIZE_MAX);
    }
}

static void validate_secret_update(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old)
{
    static const char *const fields[] = {"data"};
    check_immutable(ctx, val, old, fields, 1);
}

/* Sets the label that selectors use to match a namespace by name. */
static bool default_namespace(struct rule_default *ctx, yyjson_mut_val *val)
{
    struct tt_str name = tt_json_mut_get_str(val, "metadata.name");
    yyjson_mut_val *metadata = yyjson_mut_obj_get(val, "metadata");
    if (name.len == 0) {
        return true;
    }
    yyjson_mut_val *labels = yyjson_mut_obj_get(metadata, "labels");
    if (labels == NULL) {
        labels = yyjson_mut_obj(ctx->doc);
        if (!tt_json_put(ctx->doc, metadata, TT_STR("labels"), labels)) {
            return false;
        }
    }
    return tt_json_put_str(ctx->doc, labels, TT_STR("kubernetes.io/metadata.name"), name);
}

static bool is_externally_accessible(yyjson_mut_val *spec)
{
    return is_str(spec, "type", "NodePort") || is_str(spec, "type", "LoadBalancer") ||
           (!is_str(spec, "type", "ExternalName") &&
            yyjson_mut_arr_size(yyjson_mut_obj_get(spec, "externalIPs")) > 0);
}

static bool default_service_spec(struct rule_default *ctx, yyjson_mut_val *val)
{
    bool external = is_str(val, "type", "ExternalName");
    if (!external && !add_str(ctx->doc, val, "internalTrafficPolicy", "Cluster")) {
        return false;
    }
    if (is_externally_accessible(val) &&
        !add_str(ctx->doc, val, "externalTrafficPolicy", "Cluster")) {
        return false;
    }
    if (is_str(val, "type", "LoadBalancer") &&
        yyjson_mut_obj_get(val, "allocateLoadBalancerNodePorts") == NULL &&
        !tt_json_put(ctx->doc, val, TT_STR("allocateLoadBalancerNodePorts"),
                     yyjson_mut_true(ctx->doc))) {
        return false;
    }
    return !is_str(val, "sessionAffinity", "ClientIP") ||
           yyjson_mut_obj_get(val, "sessionAffinityConfig") != NULL ||
           tt_json_set(ctx->doc, val, "sessionAffinityConfig.clientIP.timeoutSeconds",
                       yyjson_mut_sint(ctx->doc, CLIENT_IP_TIMEOUT_S));
}

static void check_endpoint_address(struct rule_check *ctx, struct tt_str text, const char *name,
                                   const struct tt_field_path *path);

static void check_external_addresses(struct rule_check *ctx, yyjson_mut_val *spec,
                                     const struct tt_field_path *path)
{
    struct tt_field_path list = {.parent = path, .name = TT_STR("externalIPs")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *addresses = yyjson_mut_obj_get(spec, "externalIPs"), *item;
    size_t count;
    if (yyjson_mut_arr_size(addresses) > TT_EXTERNAL_IPS_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_LONG, path, "externalIPs",
                   "Too long: may not have more than %d items", (int)TT_EXTERNAL_IPS_MAX);
    }
    yyjson_mut_arr_foreach(addresses, here.index, count, item)
    {
        check_endpoint_address(ctx, tt_json_mut_str_of(item), "", &here);
    }
    list.name = TT_STR("loadBalancerSourceRanges");
    yyjson_mut_arr_foreach(tt_json_member(spec, list.name), here.index, count, item)
    {
        struct tt_str text = tt_str_trim(tt_json_mut_str_of(item));
        struct tt_cidr range;
        if (tt_str_find(text, ':') < 0 && !tt_cidr_parse_network(text, &range)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "",
                       "Invalid value: %s: must be a valid CIDR value, (e.g. 10.9.8.0/24 or "
                       "2001:db8::/64)",
                       rule_format_value(ctx, item));
        }
    }
}

/* Reports whether nodes route the ports of a Service with this spec. */
static bool is_routed(yyjson_mut_val *spec)
{
    return spec != NULL && !is_str(spec, "type", "ExternalName") &&
           !is_str(spec, "clusterIP", "None");
}

/* Rejects more ports than nodes route, unless the stored Service has the same ones. */
static void check_port_count(struct rule_check *ctx, yyjson_mut_val *spec,
                             const struct tt_field_path *path)
{
    yyjson_mut_val *ports = yyjson_mut_obj_get(spec, "ports"), *port;
    size_t i, count = yyjson_mut_arr_size(ports);
    if (count <= TT_SERVICE_PORTS_MAX || !is_routed(spec)) {
        return;
    }
    yyjson_mut_val *old = yyjson_mut_obj_get(ctx->old, "spec");
    yyjson_mut_arr_iter stored = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(old, "ports"));
    bool is_stored = is_routed(old) && stored.max == count;
    yyjson_mut_arr_foreach(ports, i, count, port)
    {
        yyjson_mut_val *was = yyjson_mut_arr_iter_next(&stored);
        is_stored =
            is_stored &&
            tt_json_mut_get_i64(port, "port", 0) == tt_json_mut_get_i64(was, "port", 0) &&
            tt_str_eq(tt_json_mut_get_str(port, "protocol"), tt_json_mut_get_str(was, "protocol"));
    }
    if (!is_stored) {
        rule_cause(
            ctx, TT_ISSUE_TOO_MANY, path, "ports",
            "Too many: %zu: must have at most %d items; divide the ports among several Services",
            count, TT_SERVICE_PORTS_MAX);
    }
}

/* Requires each numeric targetPort to be a port number, unless the value is already stored. */
static void check_target_ports(struct rule_check *ctx, yyjson_mut_val *ports,
                               const struct tt_field_path *path)
{
    yyjson_mut_val *old = tt_json_mut_get(ctx->old, "spec.ports"), *port;
    struct tt_map *stored = tt_map_new(yyjson_mut_arr_size(old) + 1, NULL);
    struct tt_field_path here = {.parent = path};
    int64_t number = 0;
    const struct tt_str key = tt_str((const char *)&number, sizeof number);
    size_t n;
    yyjson_mut_arr_foreach(old, here.index, n, port)
    {
        if (tt_json_mut_to_i64(yyjson_mut_obj_get(port, "targetPort"), &number)) {
            TT_IGNORE(tt_map_set(stored, key, port, NULL)); /* all fit */
        }
    }
    yyjson_mut_arr_foreach(ports, here.index, n, port)
    {
        if (tt_json_mut_to_i64(yyjson_mut_obj_get(port, "targetPort"), &number) &&
            (number < 0 || number > UINT16_MAX) && tt_map_get(stored, key) == NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "targetPort",
                       "Invalid value: %lld: must be between 1 and 65535, inclusive",
                       (long long)number);
        }
    }
    tt_map_free(stored);
}

static void validate_service_spec(struct rule_check *ctx, yyjson_mut_val *val,
                                  const struct tt_field_path *path)
{
    bool external = is_str(val, "type", "ExternalName");
    bool headless = is_str(val, "clusterIP", "None");
    yyjson_mut_val *ports = yyjson_mut_obj_get(val, "ports"), *port;
    if (external && tt_json_mut_get_str(val, "externalName").len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "externalName", "Required value");
    }
    if (!external && !headless && yyjson_mut_arr_size(ports) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "ports", "Required value");
    }
    check_port_count(ctx, val, path);
    check_external_addresses(ctx, val, path);
    struct tt_field_path list = {.parent = path, .name = TT_STR("ports")};
    struct tt_field_path here = {.parent = &list};
    struct name_set names, numbers;
    size_t n;
    check_target_ports(ctx, ports, &list);
    name_set_init(&names, ctx->arena, yyjson_mut_arr_size(ports));
    name_set_init(&numbers, ctx->arena, yyjson_mut_arr_size(ports));
    yyjson_mut_arr_foreach(ports, here.index, n, port)
    {
        struct tt_str name = tt_json_mut_str_of(yyjson_mut_obj_get(port, "name"));
        if (n > 1 && name.len == 0) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "name", "Required value");
        }
        if (name.len > 0 && !name_set_add(&names, name)) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "name", "Duplicate value: \"%.*s\"",
                       TT_STR_ARG(name));
        }
        long long number = tt_json_mut_get_i64(port, "port", 0);
        const char *text = tt_arena_printf(ctx->arena, "%lld/%.*s", number,
                                           TT_STR_ARG(tt_json_mut_get_text(port, "protocol")));
        if (text == NULL || !name_set_add(&numbers, tt_str_c(text))) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "port", "Duplicate value: %lld", number);
        }
    }
}

static void validate_service_update(struct rule_check *ctx, yyjson_mut_val *val,
                                    yyjson_mut_val *old)
{
    struct tt_str old_value = tt_json_mut_get_str(old, "spec.clusterIP");
    struct tt_str new_value = tt_json_mut_get_str(val, "spec.clusterIP");
    bool external = tt_str_eq(tt_json_mut_get_str(val, "spec.type"), TT_STR("ExternalName"));
    struct tt_field_path spec = {.name = TT_STR("spec")};
    if (old_value.len > 0 && !external && !tt_str_eq(old_value, new_value)) {
        rule_cause(ctx, TT_ISSUE_INVALID, &spec, "clusterIP",
                   "Invalid value: \"%.*s\": field is immutable", TT_STR_ARG(new_value));
    }
    /* The address in the status would outlive its allocation by the former class's controller. */
    yyjson_mut_val *now = yyjson_mut_obj_get(val, "spec"), *was = yyjson_mut_obj_get(old, "spec");
    yyjson_mut_val *class = yyjson_mut_obj_get(now, "loadBalancerClass");
    if (is_str(now, "type", "LoadBalancer") && is_str(was, "type", "LoadBalancer") &&
        !tt_json_equal(class, yyjson_mut_obj_get(was, "loadBalancerClass"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, &spec, "loadBalancerClass",
                   "Invalid value: %s: may not change once set",
                   class != NULL ? rule_format_value(ctx, class) : "\"null\"");
    }
}

/* Defaults targetPort to port. Client libraries send 0 or "" for an unset targetPort. */
static bool default_service_port(struct rule_default *ctx, yyjson_mut_val *val)
{
    yyjson_mut_val *port = yyjson_mut_obj_get(val, "port");
    yyjson_mut_val *target = yyjson_mut_obj_get(val, "targetPort");
    int64_t number = 0;
    bool is_set = yyjson_mut_is_str(target) ? yyjson_mut_get_len(target) > 0
                                            : tt_json_mut_to_i64(target, &number) && number != 0;
    return port == NULL || is_set ||
           tt_json_put(ctx->doc, val, TT_STR("targetPort"), tt_json_copy(ctx->doc, port));
}

struct protocols {
    struct rule_check *ctx; /* NULL while the stored object is read */
    struct tt_map *stored;  /* the invalid values of the stored object */
};

static void visit_ports(const struct protocols *all, yyjson_mut_val *parent,
                        const struct tt_field_path *path)
{
    const struct tt_field_path list = {.parent = path, .name = TT_STR("ports")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *port;
    size_t n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(parent, "ports"), here.index, n, port)
    {
        yyjson_mut_val *value = yyjson_mut_obj_get(port, "appProtocol");
        struct tt_str text = tt_json_mut_str_of(value);
        const char *why = yyjson_mut_is_str(value) ? format_qualified_name(text) : NULL;
        if (why != NULL && all->ctx == NULL) {
            TT_IGNORE(tt_map_set(all->stored, text, value, NULL)); /* cannot be full */
        } else if (why != NULL && tt_map_get(all->stored, text) == NULL) {
            rule_cause(all->ctx, TT_ISSUE_INVALID, &here, "appProtocol", "Invalid value: %s: %s",
                       rule_format_value(all->ctx, value), why);
        }
    }
}

/* Visits the ports of a Service, an EndpointSlice or Endpoints. */
static void visit_all_ports(const struct protocols *all, yyjson_mut_val *root)
{
    const struct tt_field_path spec = {.name = TT_STR("spec")}, list = {.name = TT_STR("subsets")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *subset;
    size_t n;
    visit_ports(all, yyjson_mut_obj_get(root, "spec"), &spec);
    visit_ports(all, root, NULL);
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(root, "subsets"), here.index, n, subset)
    {
        visit_ports(all, subset, &here);
    }
}

/* Requires each appProtocol to be a qualified name, unless the stored object has that value. */
static void validate_app_protocols(struct rule_check *ctx, yyjson_mut_val *val,
                                   const struct tt_field_path *path)
{
    struct protocols all = {.stored = tt_map_new(TT_JSON_SIZE_MAX, NULL)};
    (void)path; /* always the root */
    visit_all_ports(&all, ctx->old);
    all.ctx = ctx;
    visit_all_ports(&all, val);
    tt_map_free(all.stored);
}

/* Reports whether `text` is an IPv6 address that is routable and does not embed an IPv4 address. */
static bool is_routable_ipv6(struct tt_str text)
{
    char copy[INET6_ADDRSTRLEN] = "";
    struct in6_addr address;
    if (text.len >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    return strlen(copy) == text.len && inet_pton(AF_INET6, copy, &address) == 1 &&
           !IN6_IS_ADDR_UNSPECIFIED(&address) && !IN6_IS_ADDR_LOOPBACK(&address) &&
           !IN6_IS_ADDR_LINKLOCAL(&address) && !IN6_IS_ADDR_MULTICAST(&address) &&
           !IN6_IS_ADDR_V4MAPPED(&address);
}

/* Rejects node-local addresses, so that a user who can write endpoints cannot route traffic to
 * them. */
static void check_endpoint_address(struct rule_check *ctx, struct tt_str text, const char *name,
                                   const struct tt_field_path *path)
{
    uint32_t address;
    bool is_v6 = tt_str_find(text, ':') >= 0;
    if (is_v6 ? !is_routable_ipv6(text) : !tt_ipv4_parse(text, &address)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name,
                   "Invalid value: \"%.*s\": must be a valid, routable IP address",
                   TT_STR_ARG(text));
        return;
    }
    uint32_t first = is_v6 ? 1 : address >> 24;
    if (first == 0 || first == 127 || first >= 224 ||
        (!is_v6 && address >> 16 == (169u << 8 | 254u))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name,
                   "Invalid value: \"%.*s\": may not be unspecified, or in the loopback range "
                   "(127.0.0.0/8), the link-local range (169.254.0.0/16) or the multicast range",
                   TT_STR_ARG(text));
    }
}

static void validate_endpoint_address(struct rule_check *ctx, yyjson_mut_val *val,
                                      const struct tt_field_path *path)
{
    check_endpoint_address(ctx, tt_json_mut_get_str(val, "ip"), "ip", path);
}

static void validate_endpoint(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    size_t index;
    size_t count;
    yyjson_mut_val *address;
    if (tt_str_eq_c(tt_json_mut_get_str(ctx->root, "addressType"), "FQDN")) {
        return; /* no traffic is routed to FQDN endpoints */
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(val, "addresses"), index, count, address)
    {
        check_endpoint_address(ctx, tt_json_mut_str_of(address), "addresses", path);
    }
}

/* Confines Events about cluster-scoped objects to "default" and "kube-system", because kubectl
 * searches all namespaces for them. Kubernetes reports this field in both API groups. */
static void check_event_scope(struct rule_check *ctx, yyjson_mut_val *event,
                              yyjson_mut_val *involved, const struct tt_field_path *path)
{
    struct tt_str ns = tt_json_mut_get_str(event, "metadata.namespace");
    if (tt_json_mut_get_str(involved, "namespace").len == 0 && ns.len > 0 &&
        !tt_str_eq_c(ns, "default") && !tt_str_eq_c(ns, "kube-system")) {
        struct tt_field_path here = {.parent = path, .name = TT_STR("involvedObject")};
        rule_cause(ctx, TT_ISSUE_INVALID, &here, "namespace",
                   "Invalid value: \"\": does not match event.namespace");
    }
}

static void validate_event(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    struct tt_str involved_ns = tt_json_mut_get_str(val, "involvedObject.namespace");
    struct tt_str ns = tt_json_mut_get_str(val, "metadata.namespace");
    yyjson_mut_val *involved = yyjson_mut_obj_get(val, "involvedObject");
    if (involved != NULL) { /* otherwise reported as required */
        check_event_scope(ctx, val, involved, path);
    }
    if (involved_ns.len > 0 && !tt_str_eq(involved_ns, ns)) {
        struct tt_field_path here = {.parent = path, .name = TT_STR("involvedObject")};
        rule_cause(ctx, TT_ISSUE_INVALID, &here, "namespace",
                   "Invalid value: \"%.*s\": does not match event.namespace",
                   TT_STR_ARG(involved_ns));
    }
}

/* Requires the fields of events.k8s.io in a new Event. One from the core group lacks them. */
static void validate_event_note(struct rule_check *ctx, yyjson_mut_val *val,
                                const struct tt_field_path *path)
{
    static const char *const required[] = {"eventTime", "reportingController", "reportingInstance",
                                           "action", "reason"};
    check_event_scope(ctx, val, yyjson_mut_obj_get(val, "regarding"), path);
    if (ctx->old != NULL) {
        return;
    }
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        if (tt_json_mut_get_str(val, required[i]).len == 0) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, path, required[i], "Required value");
        }
    }
    if (!is_str(val, "type", "Normal") && !is_str(val, "type", "Warning")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "type", "Invalid value: must be Normal or Warning");
    }
}

/* Makes podIP the first of podIPs. If they disagree, podIP wins, as in Kubernetes. */
static bool default_pod_status(struct rule_default *ctx, yyjson_mut_val *val)
{
    struct tt_str ip = tt_json_mut_get_str(val, "podIP");
    yyjson_mut_val *first = yyjson_mut_arr_get_first(yyjson_mut_obj_get(val, "podIPs"));
    return ip.len == 0 || tt_str_eq(ip, tt_json_mut_get_str(first, "ip")) ||
           tt_json_set(ctx->doc, val, "podIPs", TT_JSON_BUILD(ctx->doc, "[{ip: %}]", TT_IN(ip)));
}

/* Makes podCIDR the first of podCIDRs, and defaults the allocatable resources to the capacity. */
static bool default_node(struct rule_default *ctx, yyjson_mut_val *val)
{
    struct tt_str range = tt_json_mut_get_str(val, "spec.podCIDR");
    yyjson_mut_val *first = yyjson_mut_arr_get_first(tt_json_mut_get(val, "spec.podCIDRs"));
    yyjson_mut_val *capacity = tt_json_mut_get(val, "status.capacity");
    bool ok =
        range.len == 0 || tt_str_eq(range, tt_json_mut_str_of(first)) ||
        tt_json_set(ctx->doc, val, "spec.podCIDRs", TT_JSON_BUILD(ctx->doc, "[%]", TT_IN(range)));
    return ok &&
           (capacity == NULL || tt_json_mut_get(val, "status.allocatable") != NULL ||
            tt_json_set(ctx->doc, val, "status.allocatable", tt_json_copy(ctx->doc, capacity)));
}

static void validate_node_update(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old)
{
    struct tt_str old_value = tt_json_mut_get_str(old, "spec.providerID");
    struct tt_str new_value = tt_json_mut_get_str(val, "spec.providerID");
    if (old_value.len > 0 && !tt_str_eq(old_value, new_value)) {
        struct tt_field_path spec = {.name = TT_STR("spec")};
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, &spec, "providerID",
                   "Forbidden: node updates may not change providerID except from \"\" to valid");
    }
}

const struct tt_rule kinds_validate_core[] = {
    {"configMap", NULL, validate_config_map, validate_config_map_update},
    {"secret", default_secret, validate_secret, validate_secret_update},
    {"namespace", default_namespace, NULL, NULL},
    {"service", NULL, NULL, validate_service_update},
    {"serviceSpec", default_service_spec, validate_service_spec, NULL},
    {"servicePort", default_service_port, NULL, NULL},
    {"appProtocols", NULL, validate_app_protocols, NULL},
    {"endpointAddress", NULL, validate_endpoint_address, NULL},
    {"endpoint", NULL, validate_endpoint, NULL},
    {"event", NULL, validate_event, NULL},
    {"eventNote", NULL, validate_event_note, NULL},
    {"podStatus", default_pod_status, NULL, NULL},
    {"node", default_node, NULL, validate_node_update},
    {.name = NULL},
};
