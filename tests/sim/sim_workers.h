/* Runs many seeds in worker processes, so that a crash (on an assertion) fails only one seed.
 *
 * Ownership: the caller owns all structs.
 * Thread: single-threaded.
 * Errors: failures are recorded in the totals. */
#ifndef TESTS_SIM_SIM_WORKERS_H
#define TESTS_SIM_SIM_WORKERS_H

#include "tests/sim/sim_run.h"

enum { SIM_JOBS_MAX = 16 };

struct sim_total {
    uint64_t seeds; /* number completed */
    uint64_t failed;
    uint64_t first_failed;   /* lowest failing seed */
    struct sim_report first; /* report of the lowest failing seed */
    struct sim_report sum;
};

struct sim_span {
    uint64_t next;      /* next seed to start */
    uint64_t last;      /* last seed, inclusive */
    bool stop_at_first; /* after a failure, only finish started seeds */
    bool quiet;         /* do not print failures */
};

void sim_run_span(const struct sim_options *options, struct sim_span span, size_t jobs,
                  struct sim_total *total);
void sim_add_report(struct sim_total *total, uint64_t seed, const struct sim_report *report);
void sim_print_report(uint64_t seed, const struct sim_report *report);
void sim_print_total(const struct sim_total *total, uint64_t elapsed_ms);
uint64_t sim_fault_count(const struct sim_total *total); /* excludes per-frame faults */
double sim_simulated_days(const struct sim_total *total);

#endif
