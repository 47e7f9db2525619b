/* The IPv4 and IPv6 addresses of the cidr operator.
 *
 * Ownership: values only.
 * Thread: any.
 * Errors: a size of 0. */
#ifndef LIB_EVENT_PATTERN_ADDRESS_H
#define LIB_EVENT_PATTERN_ADDRESS_H

#include <arpa/inet.h>

#include "base/str.h"

/* Parses an address into `out`, and returns its size in bytes: 4, 16, or 0 if it is not valid. */
static inline size_t pattern_address(struct tt_str text, uint8_t out[16])
{
    char copy[INET6_ADDRSTRLEN] = "";
    if (text.len == 0 || text.len >= sizeof copy) {
        return 0;
    }
    memcpy(copy, text.ptr, text.len);
    return inet_pton(AF_INET, copy, out) == 1 ? 4 : inet_pton(AF_INET6, copy, out) == 1 ? 16 : 0;
}

#endif
