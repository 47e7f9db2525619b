/* Scales down long random or exhaustive tests under ThreadSanitizer, which makes a single-threaded
 * test twenty times slower and cannot find anything in it. Other builds run the full test.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none. */
#ifndef TESTS_SUPPORT_EFFORT_H
#define TESTS_SUPPORT_EFFORT_H

#ifdef __SANITIZE_THREAD__
#define TEST_EFFORT(full, under_tsan) (under_tsan)
#else
#define TEST_EFFORT(full, under_tsan) (full)
#endif

#endif
