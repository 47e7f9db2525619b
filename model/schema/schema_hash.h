/* The hash function for field names, shared by the schema loader and field lookup.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_SCHEMA_SCHEMA_HASH_H
#define MODEL_SCHEMA_SCHEMA_HASH_H

#include "base/str.h"

/* Returns the hash of a field name for a type's field lookup table. Hashes every byte, eight at a
 * time, so that similar user-defined names do not collide. */
static inline uint32_t kinds_field_hash(struct tt_str name)
{
    uint64_t first = 0, last = 0;
    if (name.len >= 8) {
        memcpy(&first, name.ptr, 8);
        memcpy(&last, name.ptr + name.len - 8, 8);
        for (size_t at = 8; at + 8 < name.len; at += 8) { /* rare: names over 16 bytes */
            uint64_t more;
            memcpy(&more, name.ptr + at, 8);
            first = (first * UINT64_C(0x9e3779b97f4a7c15)) ^ more;
        }
    } else if (name.len >= 4) {
        memcpy(&first, name.ptr, 4);
        memcpy(&last, name.ptr + name.len - 4, 4);
    } else if (name.len > 0) {
        first = (uint8_t)name.ptr[0];
        last = (uint64_t)(uint8_t)name.ptr[name.len / 2] << 8 | (uint8_t)name.ptr[name.len - 1];
    }
    uint64_t hash = (first ^ name.len) * UINT64_C(0x9e3779b97f4a7c15);
    hash = (hash ^ (hash >> 32) ^ last) * UINT64_C(0xbf58476d1ce4e5b9);
    return (uint32_t)(hash >> 32);
}

#endif
