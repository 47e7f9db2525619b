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
/* Returns a uniform value in [0, bound). `bound` must be positive. */
uint64_t tt_rng_below(struct tt_rng *rng, uint64_t bound);
/* Returns a uniform value in [low, high]. */
uint64_t tt_rng_range(struct tt_rng *rng, uint64_t low, uint64_t high);
/* Returns a uniform value in [0, 1). */
double tt_rng_unit(struct tt_rng *rng);
_Bool tt_rng_chance(struct tt_rng *rng, double probability);
/* Fills `out` with `size` reproducible pseudo-random bytes, taken from successive tt_rng_u64
 * values. */
void tt_rng_fill(struct tt_rng *rng, void *out, size_t size);

/* Fills `out` with cryptographically secure random bytes from getentropy(3). */
void tt_random_bytes(void *out, size_t size);
uint64_t tt_random_u64(void);
enum { TT_UUID_TEXT_SIZE = 37 };
/* Writes a random version 4 UUID, in lower case and NUL-terminated. */
void tt_uuid_v4(char out[TT_UUID_TEXT_SIZE]);
/* Writes a reproducible version 4 UUID drawn from `rng`. */
void tt_rng_uuid(struct tt_rng *rng, char out[TT_UUID_TEXT_SIZE]);

#endif
