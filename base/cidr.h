/* IPv4 addresses as integers in host byte order, and CIDR ranges such as 10.244.1.0/24.
 *
 * Ownership: values only.
 * Thread: any.
 * Errors: parsers return false and leave their outputs unchanged. */
#ifndef BASE_CIDR_H
#define BASE_CIDR_H

#include "base/str.h"

enum { TT_IPV4_TEXT_SIZE = 16, TT_CIDR_TEXT_SIZE = 19 };

struct tt_cidr {
    uint32_t first; /* lowest address, in host byte order */
    unsigned bits;  /* prefix length, 0 to 32 */
};
/* Parses an IPv4 address of four decimal parts without leading zeros into *ret_address, in host
 * byte order. Returns false if `text` is malformed. */
bool tt_ipv4_parse(struct tt_str text, uint32_t *ret_address);
void tt_ipv4_format(uint32_t address, char out[TT_IPV4_TEXT_SIZE]);
/* Parses an IPv4 CIDR range such as "10.244.0.0/16" into *ret_cidr. Returns false if it is
 * malformed or any bit beyond the prefix is set. */
bool tt_cidr_parse(struct tt_str text, struct tt_cidr *ret_cidr);
/* Parses an address with a prefix length (10.244.1.7/24) and stores its network, with the host bits
 * cleared, in *ret_cidr. Returns false if `text` is malformed. */
bool tt_cidr_parse_network(struct tt_str text, struct tt_cidr *ret_cidr);
void tt_cidr_format(struct tt_cidr cidr, char out[TT_CIDR_TEXT_SIZE]);
/* Returns the number of addresses in the range. */
uint64_t tt_cidr_count(struct tt_cidr cidr);
bool tt_cidr_has(struct tt_cidr cidr, uint32_t address);
bool tt_cidr_overlaps(struct tt_cidr a, struct tt_cidr b);

#endif
