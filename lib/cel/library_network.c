/* Library functions for IPv4 and IPv6 ranges in CIDR notation. Both families are computed as
 * 128-bit integers.
 * Failure modes: a malformed range, or a subnet or host that does not fit in it. */
#include <arpa/inet.h>
#include <stdio.h>

#include "lib/cel/library.h"

enum { ADDRESS_COST = 10 }; /* the cost of formatting an address */

struct network {
    __uint128_t address;
    int width; /* bits in an address: 32 or 128 */
    int bits;  /* prefix length */
};

/* Returns a number whose lowest `bits` bits are set. */
static __uint128_t mask_of(int bits)
{
    return bits < 128 ? ((__uint128_t)1 << bits) - 1 : ~(__uint128_t)0;
}

/* Parses the first argument and clears its host bits. */
static int read_network(const struct cel_call *call, struct network *ret)
{
    struct tt_str rest = call->args[0].text, address = TT_STR("");
    char text[INET6_ADDRSTRLEN];
    unsigned char bytes[16];
    uint64_t bits = 0;
    (void)tt_str_cut(&rest, '/', &address);
    (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(tt_str_head(address, sizeof text - 1)));
    *ret = (struct network){.width = strchr(text, ':') != NULL ? 128 : 32};
    if (strlen(text) != address.len || !tt_str_to_u64(rest, &bits) || bits > (uint64_t)ret->width ||
        inet_pton(ret->width == 32 ? AF_INET : AF_INET6, text, bytes) != 1) {
        return cel_fail(call->run, "the prefix is not in CIDR notation, such as 10.0.0.0/16");
    }
    for (int i = 0; i < ret->width / 8; i++) {
        ret->address = ret->address << 8 | bytes[i];
    }
    ret->bits = (int)bits;
    ret->address &= ~mask_of(ret->width - ret->bits);
    return TT_OK;
}

/* Formats the address, followed by the prefix length unless that is negative. */
static int write_network(struct cel_run *run, struct network network, struct tt_cel_value *ret)
{
    char address[INET6_ADDRSTRLEN] = "", text[INET6_ADDRSTRLEN + 16];
    unsigned char bytes[16] = {0};
    for (int i = network.width / 8 - 1; i >= 0; i--, network.address >>= 8) {
        bytes[i] = (unsigned char)network.address;
    }
    (void)inet_ntop(network.width == 32 ? AF_INET : AF_INET6, bytes, address, sizeof address);
    (void)snprintf(text, sizeof text, "%s/%d", address, network.bits);
    int r = cel_spend(run, ADDRESS_COST);
    return r ? r : cel_text_copy(run, tt_str_c(network.bits < 0 ? address : text), ret);
}

/* Stores `network`, with a prefix that is `more` bits longer, in *ret. */
static int extend(struct cel_run *run, struct network network, int64_t more, struct network *ret)
{
    *ret = network;
    if (more < 0 || more > network.width - network.bits) {
        return cel_fail(run, "a /%d prefix can be extended by at most %d bits", network.bits,
                        network.width - network.bits);
    }
    ret->bits += (int)more;
    return TT_OK;
}

static int fn_cidrsubnet(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct network network, subnet;
    int64_t more = call->args[1].i, number = call->args[2].i;
    int r = read_network(call, &network);
    r = r ? r : extend(call->run, network, more, &subnet);
    if (r) {
        return r;
    }
    if (number < 0 || (__uint128_t)number > mask_of((int)more)) {
        return cel_fail(call->run, "the subnet number does not fit in %d bits", (int)more);
    }
    subnet.address |= number > 0 ? (__uint128_t)number << (subnet.width - subnet.bits) : 0;
    return write_network(call->run, subnet, ret);
}

/* Allocates consecutive subnets, each aligned to its own size. */
static int fn_cidrsubnets(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list list = {0};
    struct network network, subnet;
    __uint128_t last = 0; /* the last address of the previous subnet */
    int r = read_network(call, &network);
    for (size_t i = 1; r == TT_OK && i < call->count; i++) {
        struct tt_cel_value text = {0};
        if (call->args[i].i <= 0) {
            return cel_fail(call->run, "a subnet must add at least one bit");
        }
        r = extend(call->run, network, call->args[i].i, &subnet);
        if (r) {
            return r;
        }
        __uint128_t hosts = mask_of(subnet.width - subnet.bits);
        if (i > 1 && (last | hosts) == (network.address | mask_of(network.width - network.bits))) {
            return cel_fail(call->run,
                            "the prefix has too few addresses left for subnet %zu, a /%d", i,
                            subnet.bits);
        }
        subnet.address = i > 1 ? (last | hosts) + 1 : network.address;
        last = subnet.address | hosts;
        r = write_network(call->run, subnet, &text);
        r = r ? r : cel_list_add(call->run, &list, text);
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

/* Returns a host's address. A negative number counts from the end of the range. */
static int fn_cidrhost(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct network network;
    int64_t number = call->args[1].i;
    int r = read_network(call, &network);
    if (r) {
        return r;
    }
    __uint128_t hosts = mask_of(network.width - network.bits);
    __uint128_t distance = (uint64_t)(number < 0 ? -(number + 1) : number);
    if (distance > hosts) {
        return cel_fail(call->run, "the host number does not fit in a /%d prefix", network.bits);
    }
    network.address |= number < 0 ? hosts - distance : distance;
    network.bits = -1;
    return write_network(call->run, network, ret);
}

static int fn_cidrnetmask(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct network network;
    int r = read_network(call, &network);
    if (r || network.width != 32) {
        return r ? r : cel_fail(call->run, "an IPv6 prefix has no netmask");
    }
    network.address = ~mask_of(network.width - network.bits);
    network.bits = -1;
    return write_network(call->run, network, ret);
}

const struct cel_library_function cel_network_functions[] = {
    {"cidrsubnet", "prefix, newbits, netnum", "sii", fn_cidrsubnet, 0},
    {"cidrsubnets", "prefix, newbits, ...", "si*", fn_cidrsubnets, 0},
    {"cidrhost", "prefix, hostnum", "si", fn_cidrhost, 0},
    {"cidrnetmask", "prefix", "s", fn_cidrnetmask, 0},
    {0},
};
