/* The state hash that members compare. It is specified exactly, so that every build computes the
 * same value. It detects divergence and bit rot but is not cryptographic; the shared log is already
 * authenticated.
 *
 * digest(seed, bytes): h = seed ^ size * K1. For each 8-byte little-endian word w (the last one
 * zero-padded), h = rotl(h ^ w * K2, 29) * K1. Inputs of 32 bytes or more use four independent
 * lanes: lane i takes the words 4n + i and starts at h + i * K3. The lanes are joined in order with
 * h = rotl(h ^ lane, 29) * K1, and the remainder follows in one lane. Finally:
 *   h ^= h >> 32; h *= K3; h ^= h >> 29
 * fold(h, n):
 *   h ^= n * K2; h = rotl(h, 29) * K1; h ^= h >> 32
 *
 * An item's digest (item.c) starts from digest(1, key) and folds the create revision, the mod
 * revision, codec << 32 | splice, digest(2, key ID) unless the key ID is empty, and digest(3,
 * bytes).
 * `content` is the sum modulo 2^64 of the digests of all live items, exactly-once entries and
 * items of streams. It is independent of order, so a restored state is verified by recomputing it.
 * `chain` starts from 0 and folds everything applied, in order:
 *   put              the item's digest
 *   delete           4, the deleted item's digest
 *   compaction       5, the revision
 *   feature level    6, the level
 *   revision leap    7, the revision
 * The state hash starts from `chain` and folds `content`, the revision, the compaction revision,
 * the leader time, the exactly-once sequence, the first 8 hash bytes of each nonempty audit chain
 * and the feature level.
 *
 * Ownership: borrows the bytes.
 * Thread: any.
 * Errors: none. */
#ifndef STORE_HASH_H
#define STORE_HASH_H

#include "base/str.h"

uint64_t store_digest(uint64_t seed, struct tt_str bytes);
static inline uint64_t store_fold(uint64_t hash, uint64_t next)
{
    hash ^= next * UINT64_C(0x9fb21c651e98df25);
    hash = (hash << 29 | hash >> 35) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

#endif
