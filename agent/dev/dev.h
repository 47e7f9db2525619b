/* `tuttid dev`: a single-machine cluster for development, supervised by one foreground process.
 *
 * Ownership: arguments are borrowed.
 * Thread: the only thread of the process, which forks.
 * Errors: what failed and what to do next; everything that was started has been stopped. */
#ifndef AGENT_DEV_DEV_H
#define AGENT_DEV_DEV_H

#include "base/err.h"

/* Runs the cluster until SIGINT, SIGTERM or SIGHUP, or returns an error once one of its processes
 * exits. If the node cannot start, the cluster runs without it. `argv` holds the arguments after
 * "dev". */
int dev_run(int argc, char **argv, struct tt_err *err) TT_MUST_USE;

#endif
