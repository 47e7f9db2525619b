/* Overflow-checked arithmetic and narrowing.
 *
 * Ownership: values only.
 * Thread: any.
 * Errors: functions return false on overflow and leave *ret unchanged. */
#ifndef BASE_INTMATH_H
#define BASE_INTMATH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* 128-bit integers are not standard C, but gcc and clang provide them on all 64-bit targets. */
__extension__ typedef __int128 tt_i128;
__extension__ typedef unsigned __int128 tt_u128;

static inline bool tt_size_add(size_t a, size_t b, size_t *ret)
{
    size_t sum;
    if (__builtin_add_overflow(a, b, &sum)) {
        return false;
    }
    *ret = sum;
    return true;
}
static inline bool tt_size_mul(size_t a, size_t b, size_t *ret)
{
    size_t product;
    if (__builtin_mul_overflow(a, b, &product)) {
        return false;
    }
    *ret = product;
    return true;
}
static inline size_t tt_size_min(size_t a, size_t b)
{
    return a < b ? a : b;
}
static inline size_t tt_size_max(size_t a, size_t b)
{
    return a > b ? a : b;
}
static inline uint64_t tt_u64_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
static inline uint64_t tt_u64_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}
/* Writes `v` to the four bytes at `p` in little-endian order, as disk and wire formats use. */
static inline void tt_le32_put(uint8_t *p, uint32_t v)
{
    for (unsigned i = 0; i < 4; i++) {
        p[i] = (uint8_t)(v >> (8 * i));
    }
}
static inline void tt_le64_put(uint8_t *p, uint64_t v)
{
    for (unsigned i = 0; i < 8; i++) {
        p[i] = (uint8_t)(v >> (8 * i));
    }
}
static inline uint32_t tt_le32_get(const uint8_t *p)
{
    return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}
static inline uint64_t tt_le64_get(const uint8_t *p)
{
    return (uint64_t)tt_le32_get(p) | (uint64_t)tt_le32_get(p + 4) << 32;
}

#endif
