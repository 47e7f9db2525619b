/* The guard is a supervisor process between the server and an executable that an effector runs
 * (process.h). It kills the executable's processes if the server dies. A binary can run executables
 * if its main calls tt_guard_run for the `guard` command.
 *
 * Ownership: borrows its arguments.
 * Thread: a single-threaded process.
 * Errors: written to the report pipe. */
#ifndef RECONCILER_PROVIDER_GUARD_H
#define RECONCILER_PROVIDER_GUARD_H

#include <stdint.h>

enum { TT_GUARD_REPORT_FD = 3 }; /* the server's end closes when it dies */

enum guard_outcome {
    GUARD_EXITED = 1,   /* value: the exit status */
    GUARD_SIGNALLED,    /* value: a signal that the guard did not send */
    GUARD_TIMED_OUT,    /* terminated by the guard */
    GUARD_CANCELLED,    /* terminated by the guard */
    GUARD_NOT_STARTED,  /* value: errno */
    GUARD_NOT_CONFINED, /* the sandbox failed; the cause is on stderr */
    GUARD_NO_SPACE,     /* killed because its directory was too large */
    GUARD_NO_PROC,      /* not started, because its daemons could not be found; value: errno */
};
struct guard_report {
    int32_t outcome; /* enum guard_outcome */
    int32_t value;   /* depends on the outcome */
    uint64_t cpu_us; /* CPU time of the processes that have been reaped */
};

/* Runs the guard, a supervisor that starts PROGRAM with resource limits and kills its processes on
 * timeout, cancellation or the server's death. The arguments are DIR TIMEOUT_MS CPU_S MEMORY_SIZE
 * FILE_SIZE NICE KILLS_DAEMONS [RULE...] PROGRAM [ARGUMENT...], where KILLS_DAEMONS is 0 or 1 and
 * PROGRAM is an absolute path. If there are rules, PROGRAM runs in a sandbox (sandbox.h). Writes
 * PROGRAM's outcome to TT_GUARD_REPORT_FD as a struct guard_report and removes DIR. Returns
 * EXIT_SUCCESS unless the arguments or that descriptor are invalid. */
int tt_guard_run(int argc, char **argv);

#endif
