/* Provides the seed for randomized tests.
 *
 * Thread: any. */
#ifndef TESTS_SUPPORT_RANDOM_H
#define TESTS_SUPPORT_RANDOM_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/rng.h"

/* Prints and returns the seed: $TT_SEED if it is set, and otherwise a random one. */
static inline uint64_t test_seed(const char *name)
{
    const char *text = getenv("TT_SEED");
    uint64_t seed = text ? strtoull(text, NULL, 10) : tt_random_u64() % 1000000;
    print_message("%s: TT_SEED=%llu\n", name, (unsigned long long)seed);
    return seed;
}

#endif
