/* IPv4 addresses and ranges are compared in their IPv4-mapped form. */
#include "base/networks.h"

#include <arpa/inet.h>

enum { V4_AT = 12, V4_BITS = 32, V6_BITS = 128 };

struct range {
    struct in6_addr first;
    unsigned bits;
};

static const struct in6_addr mapped = {.s6_addr = {[10] = 0xff, [11] = 0xff}};
static const struct in6_addr nat64 = {.s6_addr = {0x00, 0x64, 0xff, 0x9b}};

/* From IANA's special-purpose address registries (RFC 6890). The first match applies. */
static const struct {
    const char *ranges, *class;
} classes[] = {
    {"0.0.0.0/8,127.0.0.0/8,169.254.0.0/16,224.0.0.0/3", NULL},
    {"10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,192.0.0.0/24,192.0.2.0/24,"
     "198.18.0.0/15,198.51.100.0/24,203.0.113.0/24,fc00::/7,2001::/23,2001:db8::/32,2002::/16",
     "private"},
    {"0.0.0.0/0,2000::/3", "public"},
};

static bool parse_range(struct tt_str text, struct range *range)
{
    char host[INET6_ADDRSTRLEN] = "";
    ptrdiff_t slash = tt_str_find(text, '/');
    bool is_v4 = tt_str_find(text, ':') < 0;
    uint64_t bits = 0;
    if (slash <= 0 || (size_t)slash >= sizeof host ||
        !tt_str_to_u64(tt_str_skip(text, (size_t)slash + 1), &bits) ||
        bits > (is_v4 ? V4_BITS : V6_BITS)) {
        return false;
    }
    memcpy(host, text.ptr, (size_t)slash);
    *range = (struct range){mapped, (unsigned)bits + (is_v4 ? V6_BITS - V4_BITS : 0)};
    return is_v4 ? inet_pton(AF_INET, host, range->first.s6_addr + V4_AT) == 1
                 : inet_pton(AF_INET6, host, &range->first) == 1;
}

static bool range_contains(const struct range *range, const struct in6_addr *address)
{
    unsigned size = range->bits / 8, rest = range->bits % 8;
    return IN6_IS_ADDR_V4MAPPED(&range->first) == IN6_IS_ADDR_V4MAPPED(address) &&
           memcmp(&range->first, address, size) == 0 &&
           (rest == 0 || (range->first.s6_addr[size] ^ address->s6_addr[size]) >> (8 - rest) == 0);
}

/* Reports whether `list` has a range that contains `address`, or has `class`, which may be NULL. */
static bool matches(const char *list, const struct in6_addr *address, const char *class)
{
    struct tt_str rest = tt_str_c(list), entry;
    struct range range;
    while (tt_str_cut(&rest, ',', &entry)) {
        entry = tt_str_trim(entry);
        if ((class != NULL && tt_str_eq_c(entry, class)) ||
            (parse_range(entry, &range) && range_contains(&range, address))) {
            return true;
        }
    }
    return false;
}

bool tt_networks_valid(struct tt_str list)
{
    struct tt_str entry;
    struct range range;
    bool is_valid = list.len > 0 && list.len <= TT_NETWORKS_SIZE_MAX;
    for (size_t i = 0; is_valid && i < list.len; i++) {
        is_valid = list.ptr[i] >= ' '; /* readers do not decode JSON escapes */
    }
    while (is_valid && tt_str_cut(&list, ',', &entry)) {
        entry = tt_str_trim(entry);
        is_valid = tt_str_eq_c(entry, "public") || tt_str_eq_c(entry, "private") ||
                   parse_range(entry, &range);
    }
    return is_valid;
}

bool tt_networks_contain(const char *list, const struct sockaddr *address)
{
    const char *bytes = (const char *)address;
    struct in6_addr ip = mapped;
    if (list == NULL) {
        return true;
    }
    if (address->sa_family == AF_INET) {
        memcpy(ip.s6_addr + V4_AT, bytes + offsetof(struct sockaddr_in, sin_addr),
               sizeof(struct in_addr));
    } else {
        memcpy(&ip, bytes + offsetof(struct sockaddr_in6, sin6_addr), sizeof ip);
    }
    if (memcmp(&ip, &nat64, V4_AT) == 0) {
        memcpy(&ip, &mapped, V4_AT);
    }
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        if (matches(classes[i].ranges, &ip, NULL)) {
            return matches(list, &ip, classes[i].class);
        }
    }
    return matches(list, &ip, NULL);
}
