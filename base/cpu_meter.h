/* Measures the CPU time of consecutive pieces of work that are too short for a system call each.
 *
 * A lap is read from the monotonic clock. A lap of 1 ms or more is limited to the CPU time that the
 * thread used, so that an overloaded machine does not make work more expensive.
 *
 * Ownership: the caller owns the struct tt_cpu_meter; the clock is borrowed.
 * Thread: the one that is measured.
 * Errors: none. */
#ifndef BASE_CPU_METER_H
#define BASE_CPU_METER_H

#include "base/clock.h"

/* Initialize `clock` and zero the rest. */
struct tt_cpu_meter {
    const struct tt_clock *clock; /* NULL: every lap is 0 */
    uint64_t lap_ns;              /* when the current lap began */
    uint64_t stalled_ns;          /* part of the last lap in which the thread did not run */
    uint64_t sampled_ns;          /* when sampled_cpu_ns was read */
    uint64_t sampled_cpu_ns;      /* the thread's CPU clock */
};

/* Begins a lap. Reads the thread's CPU clock, a system call, at most once per millisecond. */
void tt_cpu_meter_start(struct tt_cpu_meter *meter);
/* Ends the lap and begins the next one. Returns its CPU time in nanoseconds, which can be up to
 * 1 ms too high if the kernel ran other threads meanwhile. */
uint64_t tt_cpu_meter_lap(struct tt_cpu_meter *meter);

#endif
