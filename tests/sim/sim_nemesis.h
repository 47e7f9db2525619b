/* Injects faults chosen by the seed. At the end it heals them and requires the cluster to make
 * progress.
 *
 * Ownership: part of struct sim.
 * Thread: single-threaded. */
#ifndef TESTS_SIM_SIM_NEMESIS_H
#define TESTS_SIM_SIM_NEMESIS_H

#include "tests/sim/sim.h"

void sim_nemesis_begin(struct sim *sim);
/* Ends all faults, lets the cluster settle, and checks that it works again. */
void sim_nemesis_heal(struct sim *sim);
const char *sim_fault_name(size_t fault);

#endif
