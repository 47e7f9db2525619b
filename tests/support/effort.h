/* Scales down long random or exhaustive tests.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none. */
#ifndef TESTS_SUPPORT_EFFORT_H
#define TESTS_SUPPORT_EFFORT_H

#include <stdlib.h>

/* Returns the number of seeds for a sweep: `full` with ./dev test --full, and otherwise a third. */
static inline unsigned test_seed_count(unsigned full)
{
    return getenv("TT_FULL") != NULL ? full : full / 3;
}

/* ThreadSanitizer makes a single-threaded test twenty times slower and finds nothing in it. */
#ifdef __SANITIZE_THREAD__
#define TEST_EFFORT(full, under_tsan) (under_tsan)
#else
#define TEST_EFFORT(full, under_tsan) (full)
#endif

#endif
