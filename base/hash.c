#include "base/hash.h"

uint64_t tt_fnv1a(uint64_t hash, const void *bytes, size_t size)
{
    const uint8_t *p = bytes;
    for (size_t i = 0; i < size; i++) {
        hash = (hash ^ p[i]) * TT_FNV_PRIME;
    }
    return hash;
}

uint64_t tt_fnv1a_str(uint64_t hash, struct tt_str text)
{
    return tt_fnv1a(hash, text.ptr, text.len);
}

uint32_t tt_fnv1a32_str(struct tt_str text)
{
    uint32_t hash = 2166136261u;
    for (size_t i = 0; i < text.len; i++) {
        hash = (hash ^ (uint8_t)text.ptr[i]) * 16777619u;
    }
    return hash;
}
