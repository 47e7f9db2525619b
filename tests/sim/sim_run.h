/* Runs one seed, from the first event to the final report.
 *
 * Ownership: retains nothing.
 * Thread: single-threaded. */
#ifndef TESTS_SIM_SIM_RUN_H
#define TESTS_SIM_SIM_RUN_H

#include "tests/sim/sim.h"

struct sim_report {
    bool failed;
    enum sim_invariant violated;
    char text[SIM_TEXT_SIZE];
    uint64_t simulated_ms;
    uint64_t event_count;
    uint64_t acked_count;
    uint64_t unknown_count;
    uint64_t read_count;
    uint64_t trace_hash;
    uint64_t installed_count;   /* snapshots installed */
    uint64_t quarantined_count; /* members that detected disk damage */
    uint64_t intact_count;      /* damaged disks that lost no data */
    uint64_t faults[SIM_FAULT_COUNT];
};
/* Creates and starts a cluster, without the nemesis. */
struct sim *sim_begin(const struct sim_options *options);
void sim_end(struct sim *sim, struct sim_report *ret); /* frees `sim` */
void sim_seed(const struct sim_options *options, struct sim_report *ret);

#endif
