/* Runs external executables for effectors.
 *
 *   open    runner = tt_process_runner_new(loop, &config)
 *   start   tt_process_start(runner, &request, &call, err)  → request.done, once, later
 *   cancel  tt_process_cancel(call)                         → request.done, once, later
 *   close   tt_process_runner_close(runner)
 *
 * An executable is run by path with an argument vector; there is no shell. The effector and the
 * operator determine which executables exist, never an object.
 *
 * Each process has its own directory and environment, and runs under a guard (`tuttid guard`). The
 * guard kills it and its descendants on timeout, cancellation or the server's death, and removes
 * the directory. A daemon, which starts its own session, survives unless `kills_daemons` is set.
 * Pass secrets through `input` or `files`, because other users can see arguments and environments.
 *
 * The outcome uses the codes of effects (effector.h):
 *
 *   TT_OK        the process exited; see `exit_status`
 *   TT_ETIMEOUT  it was killed, by the guard or a signal, and may have had side effects
 *   other codes  it never ran
 *
 * Ownership: a request is copied, except for `input`, which must stay valid until `done`. The
 * arguments of `done` and the call are valid until it returns.
 * Thread: the loop's.
 * Errors: tt_process_start rejects an invalid request; nothing runs and `done` is not called. */
#ifndef RECONCILER_PROVIDER_PROCESS_H
#define RECONCILER_PROVIDER_PROCESS_H

#include "base/loop.h"
#include "base/str.h"

struct tt_sandbox;

enum { TT_PROCESS_FILES_MAX = 32, TT_PROCESS_ARGS_MAX = 256, TT_PROCESS_ENV_MAX = 32 };

struct tt_process_file {
    const char *name;      /* a file name in the process's directory */
    struct tt_str content; /* readable by the server's user only */
};

struct tt_process_end {
    int code;              /* see the header comment */
    int exit_status;       /* if code is TT_OK */
    struct tt_str out;     /* the tail of stdout */
    struct tt_str log;     /* the tail of stderr */
    bool is_out_truncated; /* `out` is truncated */
    const char *message;   /* the error, unless code is TT_OK */
    uint64_t cpu_us;       /* CPU time of the process and its descendants, also if killed */
};

struct tt_process_request {
    const char *const *argv; /* NULL-terminated; [0] is an absolute path */
    /* Up to TT_PROCESS_ENV_MAX entries NAME=value, in addition to PATH, HOME, TMPDIR and LANG.
     * NULL-terminated; may be NULL. */
    const char *const *env;
    const struct tt_process_file *files; /* created in its directory */
    size_t file_count;                   /* at most TT_PROCESS_FILES_MAX */
    /* Additions to the sandbox (sandbox.h), as absolute paths; each may be NULL. The executable and
     * its profile, argv[0] with the suffix ".sandbox", are implied. */
    const char *readable, *writable, *profile;
    bool is_packaged;         /* its directory is from a third party, so no profile is implied */
    bool kills_daemons;       /* no descendant outlives the call */
    uint8_t nice;             /* added to the server's nice value */
    struct tt_str input;      /* for stdin; borrowed until done */
    uint32_t timeout_ms;      /* until SIGTERM (SIGKILL 5 s later); not 0 */
    uint32_t cpu_s_max;       /* per process; 0: no limit */
    uint64_t memory_size_max; /* address space per process; 0: no limit */
    uint64_t file_size_max;   /* of each file that a process writes; 0: no limit */
    size_t output_size_max;   /* for each of `out` and `log` */
    /* Called with the buffered stdout as more arrives; the start of long output is dropped. Output
     * that is read after the process has exited goes only to `done`. May be NULL. */
    void (*on_output)(void *ctx, struct tt_str out);
    void (*done)(void *ctx, const struct tt_process_end *end);
    void *ctx; /* must stay valid until done */
};

struct tt_process_config {
    const char *dir;                  /* parent of work directories; in memory, for Secrets */
    const struct tt_sandbox *sandbox; /* must outlive the runner; NULL: no sandbox */
    size_t calls_max;                 /* concurrent processes; more fail with TT_EBUSY */
};
struct tt_process_runner;
struct tt_process_runner *tt_process_runner_new(struct tt_loop *loop,
                                                const struct tt_process_config *config);
/* Frees the runner. All calls must have completed; do not call this from `done`. Accepts NULL. */
void tt_process_runner_close(struct tt_process_runner *runner);

struct tt_process_call;
/* Starts the executable under a guard; request->done is called once, later. Fails without calling
 * `done` if the request exceeds a limit (TT_EINVALID), calls_max processes are running (TT_EBUSY)
 * or the work directory cannot be prepared. A failure to start the guard or the executable is
 * reported through `done`. */
int tt_process_start(struct tt_process_runner *runner, const struct tt_process_request *request,
                     struct tt_process_call **ret_call, struct tt_err *err) TT_MUST_USE;
/* Starts terminating the process group: SIGTERM, then SIGKILL after 5 s. Returns without waiting;
 * the request's `done` callback is still called. Do not call this after `done` has returned. */
void tt_process_cancel(struct tt_process_call *call);

#endif
