/* The FNV-1a hash, for short and stable identifiers derived from content.
 *
 * Hash values are stored in objects, used in file names and exchanged between members, so they must
 * never change. FNV-1a is not collision resistant: do not use it where an attacker benefits from a
 * collision.
 *
 * Ownership: borrows its input.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_HASH_H
#define BASE_HASH_H

#include "base/str.h"

#define TT_FNV_OFFSET_BASIS UINT64_C(0xcbf29ce484222325)
#define TT_FNV_PRIME        UINT64_C(0x100000001b3)

/* Updates the running 64-bit FNV-1a `hash` with `bytes` and returns the result. Start with
 * TT_FNV_OFFSET_BASIS. */
uint64_t tt_fnv1a(uint64_t hash, const void *bytes, size_t size);
uint64_t tt_fnv1a_str(uint64_t hash, struct tt_str text);
/* Returns the 32-bit FNV-1a hash of `text`. */
uint32_t tt_fnv1a32_str(struct tt_str text);

#endif
