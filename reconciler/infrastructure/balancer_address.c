/* Checks and formats the addresses of LoadBalancerBackends. */
#include "reconciler/infrastructure/balancer_address.h"

#include <arpa/inet.h>
#include <stdio.h>

#include "lib/tls/address.h"

enum { ADDRESS_TEXT_SIZE = 64 };

const char *balancer_address_error(yyjson_val *balancer, struct tt_str ip)
{
    char text[ADDRESS_TEXT_SIZE];
    struct sockaddr_in6 address = {.sin6_family = AF_INET6};
    const struct in6_addr *v6 = &address.sin6_addr;
    if (tt_json_get(balancer, "spec.aws") != NULL) {
        return NULL;
    }
    (void)snprintf(text, sizeof text, "%s%.*s", tt_str_find(ip, ':') < 0 ? "::ffff:" : "",
                   TT_STR_ARG(ip)); /* the schema bounds its length */
    if (inet_pton(AF_INET6, text, &address.sin6_addr) != 1) {
        return "spec.address is not an IP address";
    }
    unsigned first = IN6_IS_ADDR_V4MAPPED(v6) ? v6->s6_addr[12] : 1;
    if (first == 0 || first >= 224 || IN6_IS_ADDR_UNSPECIFIED(v6) || IN6_IS_ADDR_MULTICAST(v6) ||
        tt_address_is_metadata((const struct sockaddr *)&address)) {
        return "spec.address may not be an unspecified, link-local, metadata or multicast address";
    }
    bool is_loopback = first == 127 || IN6_IS_ADDR_LOOPBACK(v6);
    return is_loopback && !yyjson_is_true(tt_json_get(balancer, "spec.allowLoopback"))
               ? "spec.address is a loopback address, and the LoadBalancer does not set "
                 "spec.allowLoopback"
               : NULL;
}

/* Writes the canonical form of `ip` to `text`. Returns false if it is not an IP address. */
static bool canonicalize(struct tt_str ip, char text[ADDRESS_TEXT_SIZE])
{
    unsigned char binary[16];
    int family = tt_str_find(ip, ':') >= 0 ? AF_INET6 : AF_INET;
    (void)snprintf(text, ADDRESS_TEXT_SIZE, "%.*s", TT_STR_ARG(ip)); /* the schema bounds it */
    return inet_pton(family, text, binary) == 1 &&
           inet_ntop(family, binary, text, ADDRESS_TEXT_SIZE) != NULL;
}

struct tt_str balancer_ip(struct tt_arena *arena, yyjson_val *backend)
{
    struct tt_str ip = tt_json_get_str(backend, "spec.address");
    char text[ADDRESS_TEXT_SIZE];
    const char *copy = canonicalize(ip, text) ? tt_arena_printf(arena, "%s", text) : NULL;
    return copy != NULL ? tt_str_c(copy) : ip;
}

struct tt_str balancer_address(struct tt_arena *arena, yyjson_val *backend)
{
    struct tt_str ip = tt_json_get_str(backend, "spec.address");
    char text[ADDRESS_TEXT_SIZE];
    bool is_v6 = tt_str_find(ip, ':') >= 0;
    if (!canonicalize(ip, text)) {
        return TT_STR("");
    }
    const char *full = tt_arena_printf(arena, is_v6 ? "[%s]:%lld" : "%s:%lld", text,
                                       (long long)tt_json_get_i64(backend, "spec.port", 0));
    return full != NULL ? tt_str_c(full) : TT_STR("");
}
