/* Parsing is strict because different programs interpret "010.0.0.1" as different addresses. */
#include "base/cidr.h"

#include <stdio.h>

enum { BITS = 32 };

bool tt_ipv4_parse(struct tt_str text, uint32_t *ret_address)
{
    uint32_t address = 0;
    struct tt_str part;
    for (int i = 0; i < 4; i++) {
        uint64_t value;
        if (!tt_str_cut(&text, '.', &part) || part.len == 0 || part.len > 3 ||
            (part.len > 1 && part.ptr[0] == '0') || !tt_str_to_u64(part, &value) || value > 255) {
            return false;
        }
        address = address << 8 | (uint32_t)value;
    }
    if (text.ptr != NULL) {
        return false; /* more than four parts */
    }
    *ret_address = address;
    return true;
}

void tt_ipv4_format(uint32_t address, char out[TT_IPV4_TEXT_SIZE])
{
    (void)snprintf(out, TT_IPV4_TEXT_SIZE, "%u.%u.%u.%u", address >> 24, address >> 16 & 255u,
                   address >> 8 & 255u, address & 255u);
}

static uint32_t mask_of(unsigned bits)
{
    return bits == 0 ? 0 : UINT32_MAX << (BITS - bits);
}

static bool parse(struct tt_str text, struct tt_cidr *ret_cidr)
{
    struct tt_str address;
    struct tt_cidr cidr;
    uint64_t bits;
    if (!tt_str_cut(&text, '/', &address) || !tt_ipv4_parse(address, &cidr.first) ||
        text.len == 0 || text.len > 2 || (text.len > 1 && text.ptr[0] == '0') ||
        !tt_str_to_u64(text, &bits) || bits > BITS) {
        return false;
    }
    cidr.bits = (unsigned)bits;
    *ret_cidr = cidr;
    return true;
}

bool tt_cidr_parse(struct tt_str text, struct tt_cidr *ret_cidr)
{
    struct tt_cidr cidr;
    if (!parse(text, &cidr) || (cidr.first & ~mask_of(cidr.bits)) != 0) {
        return false;
    }
    *ret_cidr = cidr;
    return true;
}

bool tt_cidr_parse_network(struct tt_str text, struct tt_cidr *ret_cidr)
{
    if (!parse(text, ret_cidr)) {
        return false;
    }
    ret_cidr->first &= mask_of(ret_cidr->bits);
    return true;
}

void tt_cidr_format(struct tt_cidr cidr, char out[TT_CIDR_TEXT_SIZE])
{
    char address[TT_IPV4_TEXT_SIZE];
    TT_ASSERT(cidr.bits <= BITS);
    tt_ipv4_format(cidr.first, address);
    (void)snprintf(out, TT_CIDR_TEXT_SIZE, "%s/%u", address, cidr.bits);
}

uint64_t tt_cidr_count(struct tt_cidr cidr)
{
    TT_ASSERT(cidr.bits <= BITS);
    return UINT64_C(1) << (BITS - cidr.bits);
}

bool tt_cidr_has(struct tt_cidr cidr, uint32_t address)
{
    return (address & mask_of(cidr.bits)) == cidr.first;
}

bool tt_cidr_overlaps(struct tt_cidr a, struct tt_cidr b)
{
    return tt_cidr_has(a, b.first) || tt_cidr_has(b, a.first);
}
