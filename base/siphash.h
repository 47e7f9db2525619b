/* SipHash-1-3 (Aumasson and Bernstein), a keyed hash for in-memory tables whose keys an attacker
 * may choose.
 *
 * Ownership: borrows its input.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_SIPHASH_H
#define BASE_SIPHASH_H

#include "base/str.h"

uint64_t tt_siphash(const uint64_t key[2], struct tt_str text);
/* Returns the hash of `text` under a key that is random for each process. The value must not
 * influence any output, including its order. */
uint64_t tt_keyed_hash(struct tt_str text);

#endif
