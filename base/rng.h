/* Randomness: seeded generators for everything that must be reproducible, and system randomness for
 * keys, tokens and UIDs.
 *
 * Ownership: plain structs.
 * Thread: one per generator; any for tt_random_bytes.
 * Errors: the process aborts if entropy is unavailable. */
#ifndef BASE_RNG_H
#define BASE_RNG_H

#include <stddef.h>
#include <stdint.h>

struct tt_rng {
    uint64_t s[4]; /* xoshiro256** state */
};
/* Seeds the generator with splitmix64, so similar seeds produce unrelated streams. */
void tt_rng_seed(struct tt_rng *rng, uint64_t seed);
uint64_t tt_rng_u64(struct tt_rng *rng);
uint64_t tt_rng_below(struct tt_rng *rng, uint64_t bound); /* uniform in [0, bound); bound > 0 */
uint64_t tt_rng_range(struct tt_rng *rng, uint64_t low, uint64_t high); /* uniform in [low, high] */
double tt_rng_unit(struct tt_rng *rng);                                 /* [0, 1) */
_Bool tt_rng_chance(struct tt_rng *rng, double probability);
void tt_rng_fill(struct tt_rng *rng, void *out, size_t size); /* the u64 stream, as bytes */

void tt_random_bytes(void *out, size_t size); /* getrandom(2) */
uint64_t tt_random_u64(void);
enum { TT_UUID_TEXT_SIZE = 37 };
void tt_uuid_v4(char out[TT_UUID_TEXT_SIZE]);                      /* lower case, NUL-terminated */
void tt_rng_uuid(struct tt_rng *rng, char out[TT_UUID_TEXT_SIZE]); /* reproducible version 4 UUID */

#endif
