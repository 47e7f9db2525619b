/* The child processes of a development cluster, and the signals that stop it.
 *
 * Each child has its own session, so that Ctrl-C reaches only the supervisor, and the kernel kills
 * it if the supervisor dies.
 *
 * Ownership: arguments are borrowed.
 * Thread: the only thread; calls block.
 * Errors: TT_ECANCELED after a stop signal; the last line of its output if a child fails. */
#ifndef AGENT_DEV_PROCESS_H
#define AGENT_DEV_PROCESS_H

#include "agent/dev/state.h"

#define DEV_ARGV(...) ((const char *const[]){__VA_ARGS__, NULL})

struct dev_process {
    const char *name; /* in messages; the log is logs/NAME.log */
    pid_t pid;        /* 0: not running */
};

/* Blocks SIGCHLD and the stop signals (SIGINT, SIGTERM, and SIGHUP unless it is ignored), which
 * dev_wait then receives. Also blocks SIGPIPE. */
void dev_signals_block(void);
/* Waits up to `timeout_ms` for a child to exit, without reaping it. Returns TT_ECANCELED if a stop
 * signal arrives, and otherwise TT_OK, even after a timeout. */
int dev_wait(unsigned timeout_ms) TT_MUST_USE;
/* Forks a child in the PID namespace of process `init`, or in a new one if `init` is 0. Returns as
 * fork does. */
pid_t dev_fork_in(pid_t init);

/* Starts `argv` with its output in a new log, and keeps the previous log as NAME.log.1. Unless
 * `init` is 0, the child joins the PID and mount namespaces of that process. */
int dev_process_start(const struct dev_state *state, struct dev_process *process, pid_t init,
                      const char *const *argv, struct tt_err *err) TT_MUST_USE;
/* Returns an error if the process was started and has exited since. Reaps the process, so later
 * calls succeed. */
int dev_process_check(const struct dev_state *state, struct dev_process *process,
                      struct tt_err *err) TT_MUST_USE;
/* Sends SIGTERM, and SIGKILL after 15 seconds. Returns when the process has exited. Does nothing if
 * it is not running. */
void dev_process_stop(struct dev_process *process);

/* Runs `argv` with `input`, if not NULL, as its standard input, and fails unless it exits with 0.
 * On success, sets *ret_output, unless it is NULL, to the last 2 KiB of the standard output,
 * trimmed and owned by `state`. Kills the command after 60 seconds or a stop signal. */
int dev_command(const struct dev_state *state, const char *const *argv, const char *input,
                const char **ret_output, struct tt_err *err) TT_MUST_USE;
/* Calls dev_command to run tuttictl with admin.kubeconfig. `arguments` is NULL-terminated and
 * excludes the program name. */
int dev_tuttictl(const struct dev_state *state, const char *const *arguments, const char *input,
                 const char **ret_output, struct tt_err *err) TT_MUST_USE;
/* Reports whether $PATH contains the executable `name`. */
bool dev_has_program(const struct dev_state *state, const char *name);

#endif
