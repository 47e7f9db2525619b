/* The process's key is drawn before main, so threads read it without synchronization.
 * Failure modes: the process aborts if entropy is unavailable. */
#include "base/siphash.h"

#include <endian.h>

#include "base/rng.h"

static uint64_t process_key[2];

__attribute__((constructor)) static void draw_process_key(void)
{
    tt_random_bytes(process_key, sizeof process_key);
}

static inline uint64_t rotate(uint64_t value, unsigned count)
{
    return value << count | value >> (64 - count);
}

static inline void sip_round(uint64_t v[4])
{
    v[0] += v[1];
    v[2] += v[3];
    v[1] = rotate(v[1], 13) ^ v[0];
    v[3] = rotate(v[3], 16) ^ v[2];
    v[0] = rotate(v[0], 32) + v[3];
    v[2] += v[1];
    v[1] = rotate(v[1], 17) ^ v[2];
    v[3] = rotate(v[3], 21) ^ v[0];
    v[2] = rotate(v[2], 32);
}

static inline void absorb(uint64_t v[4], uint64_t word)
{
    v[3] ^= word;
    sip_round(v);
    v[0] ^= word;
}

uint64_t tt_siphash(const uint64_t key[2], struct tt_str text)
{
    uint64_t v[4] = {key[0] ^ UINT64_C(0x736f6d6570736575), key[1] ^ UINT64_C(0x646f72616e646f6d),
                     key[0] ^ UINT64_C(0x6c7967656e657261), key[1] ^ UINT64_C(0x7465646279746573)};
    size_t at = 0;
    for (; text.len - at >= 8; at += 8) {
        uint64_t word;
        memcpy(&word, text.ptr + at, sizeof word);
        absorb(v, le64toh(word));
    }
    uint64_t last = (uint64_t)text.len << 56;
    for (unsigned shift = 0; at < text.len; at++, shift += 8) {
        last |= (uint64_t)(uint8_t)text.ptr[at] << shift;
    }
    absorb(v, last);
    v[2] ^= 0xff;
    sip_round(v);
    sip_round(v);
    sip_round(v);
    return v[0] ^ v[1] ^ v[2] ^ v[3];
}

uint64_t tt_keyed_hash(struct tt_str text)
{
    return tt_siphash(process_key, text);
}
