/* Checks that the simulator detects the injected bugs.
 *
 * Ownership: retains nothing.
 * Thread: single-threaded.
 * Errors: prints the reason and returns exit code 1. */
#ifndef TESTS_SIM_SIM_FIND_H
#define TESTS_SIM_SIM_FIND_H

#include "tests/sim/sim_run.h"

/* Runs the simulator with the bug named `only`, or with each bug if `only` is NULL. Returns an exit
 * code: 0 if all were detected by an expected invariant. */
int sim_find_bugs(const struct sim_options *base, const char *only, size_t jobs);

#endif
