/* Validation of DNS record sets: names that are valid in the zone, and values that match the record
 * type. The name server is the final authority; this rejects definite errors early. */
#include <arpa/inet.h>

#include "model/kinds/infra/hooks.h"
#include "model/schema/validation.h"

enum { NAME_MAX_SIZE = 254, LABEL_MAX_SIZE = 63, VALUE_MAX_SIZE = 4096, IP_TEXT_MAX = 46 };
/* A dynamic update holds both the old and the new values in one message of at most 64 KiB. */
enum { VALUES_MAX = 256, VALUES_MAX_SIZE = 16 << 10 };

static bool is_label(struct tt_str label)
{
    bool is_wildcard = tt_str_eq_c(label, "*");
    for (size_t i = 0; i < label.len && !is_wildcard; i++) {
        char c = label.ptr[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!is_letter && c != '_' && (c != '-' || i == 0 || i + 1 == label.len)) {
            return false;
        }
    }
    return label.len > 0 && label.len <= LABEL_MAX_SIZE;
}

/* Reports whether name consists of dot-separated labels, with an optional trailing dot. */
static bool is_dns_name(struct tt_str name)
{
    struct tt_str rest = tt_str_ends(name, TT_STR(".")) ? tt_str_head(name, name.len - 1) : name;
    struct tt_str label;
    bool fits = name.len > 0 && name.len <= NAME_MAX_SIZE && rest.len > 0;
    while (fits && tt_str_cut(&rest, '.', &label)) {
        fits = is_label(label);
        if (rest.len == 0) {
            break;
        }
    }
    return fits;
}

static struct tt_str without_dot(struct tt_str name)
{
    return tt_str_ends(name, TT_STR(".")) ? tt_str_head(name, name.len - 1) : name;
}

/* Reports whether name is relative, or is fully qualified and inside zone. */
static bool is_in_zone(struct tt_str name, struct tt_str zone)
{
    struct tt_str inner = without_dot(name), outer = without_dot(zone);
    if (!tt_str_ends(name, TT_STR("."))) {
        return true; /* a relative name gets the zone appended */
    }
    if (inner.len < outer.len) {
        return false;
    }
    size_t at = inner.len - outer.len;
    return tt_str_eq_nocase(tt_str_skip(inner, at), outer) && (at == 0 || inner.ptr[at - 1] == '.');
}

static bool is_address(int family, struct tt_str text)
{
    char copy[IP_TEXT_MAX + 1];
    unsigned char address[16];
    if (text.len > IP_TEXT_MAX) {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    return inet_pton(family, copy, address) == 1;
}

static bool is_port(struct tt_str text)
{
    uint64_t port = 0;
    return tt_str_to_u64(text, &port) && port > 0 && port <= UINT16_MAX;
}

/* Reports whether server is HOST, HOST:PORT, [V6], [V6]:PORT or a bare IPv6 address. */
static bool is_server(struct tt_str server)
{
    if (is_address(AF_INET6, server)) {
        return true;
    }
    bool is_v6 = tt_str_starts(server, TT_STR("["));
    ptrdiff_t at = tt_str_find(server, is_v6 ? ']' : ':');
    if (at < 0) {
        return is_dns_name(server);
    }
    struct tt_str host = tt_str_head(server, (size_t)at);
    struct tt_str rest = tt_str_skip(server, (size_t)at + (is_v6 ? 1 : 0));
    return (is_v6 ? is_address(AF_INET6, tt_str_skip(host, 1)) : is_dns_name(host)) &&
           (rest.len == 0 || (rest.ptr[0] == ':' && is_port(tt_str_skip(rest, 1))));
}

/* Reports whether value starts with count numbers of at most max, followed by more text. Larger
 * numbers would be truncated silently. */
static bool has_numbers(struct tt_str value, int count, uint64_t max)
{
    for (int i = 0; i < count; i++) {
        size_t size = 0;
        uint64_t number = 0;
        value = tt_str_trim(value);
        while (size < value.len && value.ptr[size] != ' ' && value.ptr[size] != '\t') {
            size++;
        }
        if (!tt_str_to_u64(tt_str_head(value, size), &number) || number > max) {
            return false;
        }
        value = tt_str_skip(value, size);
    }
    return tt_str_trim(value).len > 0;
}

static const char *value_error(struct tt_str type, struct tt_str value)
{
    if (value.len == 0 || value.len > VALUE_MAX_SIZE) {
        return "must have 1 to 4096 characters";
    }
    if (memchr(value.ptr, '\n', value.len) != NULL) {
        return "must be a single line";
    }
    if (tt_str_eq_c(type, "A") && !is_address(AF_INET, value)) {
        return "must be an IPv4 address for type A";
    }
    if (tt_str_eq_c(type, "AAAA") && !is_address(AF_INET6, value)) {
        return "must be an IPv6 address for type AAAA";
    }
    if (tt_str_eq_c(type, "MX") && !has_numbers(value, 1, UINT16_MAX)) {
        return "must be a priority of 0 to 65535 and a name for type MX";
    }
    if (tt_str_eq_c(type, "SRV") && !has_numbers(value, 3, UINT16_MAX)) {
        return "must be priority, weight and port, each 0 to 65535, and a name for type SRV";
    }
    if (tt_str_eq_c(type, "CAA") && !has_numbers(value, 1, UINT8_MAX)) {
        return "must be flags of 0 to 255, a tag and a value for type CAA";
    }
    return NULL;
}

static void check_values(struct rule_check *ctx, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    struct tt_str type = tt_json_mut_get_str(val, "type");
    struct tt_field_path list = {.parent = path, .name = TT_STR("values")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *values = yyjson_mut_obj_get(val, "values"), *value;
    size_t n, size = 0;
    if (tt_str_eq_c(type, "CNAME") && yyjson_mut_arr_size(values) > 1) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "values",
                   "Too many: must have at most 1 item for type CNAME");
    } else if (yyjson_mut_arr_size(values) > VALUES_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "values", "Too many: must have at most %d items",
                   VALUES_MAX);
    }
    yyjson_mut_arr_foreach(values, here.index, n, value)
    {
        const char *why = value_error(type, tt_json_mut_str_of(value));
        size += tt_json_mut_str_of(value).len;
        if (why != NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "", "Invalid value: %s: %s",
                       rule_format_value(ctx, value), why);
        }
    }
    if (size > VALUES_MAX_SIZE) {
        rule_cause(ctx, TT_ISSUE_TOO_LONG, path, "values",
                   "Too long: must have at most %d bytes in total, to fit in one update",
                   VALUES_MAX_SIZE);
    }
}

/* Validates the DNS provider: exactly one of server and aws. */
static void check_provider(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    struct tt_str server = tt_json_mut_get_str(val, "server");
    bool is_aws = yyjson_mut_obj_get(val, "aws") != NULL;
    if (is_aws == (server.len > 0)) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "server",
                   "Required value: must specify exactly one of server or aws");
    } else if (!is_aws && !is_server(server)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "server",
                   "Invalid value: \"%.*s\": must be HOST or HOST:PORT, such as ns.example.com:53",
                   TT_STR_ARG(tt_str_head(server, 128)));
    } else if (is_aws && yyjson_mut_obj_get(val, "tsigSecretRef") != NULL) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "tsigSecretRef",
                   "Forbidden: applies only to server; Route 53 uses aws.credentialsSecretRef");
    }
}

static bool is_apex(struct tt_str name, struct tt_str zone)
{
    return tt_str_eq_c(name, "@") || (tt_str_ends(name, TT_STR(".")) &&
                                      tt_str_eq_nocase(without_dot(name), without_dot(zone)));
}

static void validate_record_set(struct rule_check *ctx, yyjson_mut_val *val,
                                const struct tt_field_path *path)
{
    struct tt_str zone = tt_json_mut_get_str(val, "zone"), name = tt_json_mut_get_str(val, "name");
    if (ctx->old != NULL && tt_json_equal(yyjson_mut_obj_get(ctx->old, "spec"),
                                          yyjson_mut_obj_get(ctx->root, "spec"))) {
        return; /* an object stored under laxer validation must be able to drop its finalizer */
    }
    check_provider(ctx, val, path);
    if (zone.len > 0 && !is_dns_name(zone)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "zone",
                   "Invalid value: \"%.*s\": must be the name of a zone, such as example.com",
                   TT_STR_ARG(tt_str_head(zone, 128)));
    }
    if (name.len > 0 && !tt_str_eq_c(name, "@") && !is_dns_name(name)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "name",
                   "Invalid value: \"%.*s\": must be a name within the zone, such as www, or @",
                   TT_STR_ARG(tt_str_head(name, 128)));
    } else if (!is_in_zone(name, zone)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "name",
                   "Invalid value: \"%.*s\": is not in zone %.*s; remove the trailing dot to make "
                   "it relative",
                   TT_STR_ARG(tt_str_head(name, 128)), TT_STR_ARG(tt_str_head(zone, 128)));
    }
    /* Name servers silently ignore deletion of the apex NS set (RFC 2136, 3.4.2.3). */
    if (tt_str_eq_c(tt_json_mut_get_str(val, "type"), "NS") &&
        tt_json_mut_get_str(val, "server").len > 0 && is_apex(name, zone)) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "name",
                   "Forbidden: name servers do not allow replacing the NS records at the zone "
                   "apex; use type NS only for delegated names");
    }
    check_values(ctx, val, path);
}

const struct tt_rule kinds_validate_dns[] = {
    {"recordSet", NULL, validate_record_set, NULL},
    {.name = NULL},
};
