/* Runs the corruption matrix on one member of three, and prints one line for each combination of
 * file type and damage type.
 *
 * Ownership: retains nothing.
 * Thread: single-threaded.
 * Errors: returned as an exit code. */
#ifndef TESTS_SIM_SIM_MATRIX_H
#define TESTS_SIM_SIM_MATRIX_H

int sim_matrix(unsigned seeds_per_cell); /* returns 0, or 1 if any case failed */

#endif
