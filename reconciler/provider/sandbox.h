/* Confines a provider executable and its descendants with Landlock (ADR 0323). The process can use
 * its working directory, read the system's libraries and public configuration, and access what its
 * rules add. It has no capabilities and cannot inspect or signal processes outside its sandbox. A
 * seccomp filter (syscall_filter.h) restricts the system calls that Landlock does not mediate.
 *
 * A rule is a letter of enum sandbox_rule followed by an absolute path. Rules reach the guard
 * (guard.h) as arguments.
 *
 * Ownership: borrows all strings.
 * Thread: sandbox_enter needs a single-threaded process.
 * Errors: messages are written for the operator and name the remedy. */
#ifndef RECONCILER_PROVIDER_SANDBOX_H
#define RECONCILER_PROVIDER_SANDBOX_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

enum { TT_SANDBOX_HIDDEN_MAX = 10, SANDBOX_RULES_MAX = 18 };

/* A server's settings for all sandboxes. */
struct tt_sandbox {
    bool is_best_effort; /* run providers even without Landlock or seccomp notifications */
    /* Keys and data, which stay inaccessible even if a rule covers a parent directory. That
     * includes the files PATH.*, such as retired keys. Entries may be NULL, not exist yet, or be
     * relative to the server's working directory. */
    const char *hidden[TT_SANDBOX_HIDDEN_MAX];
};

enum sandbox_rule {
    SANDBOX_READ = 'r',        /* allows reading and executing */
    SANDBOX_WRITE = 'w',       /* allows everything except creating devices */
    SANDBOX_HIDE = 'h',        /* excludes the path from rules for itself and its parents */
    SANDBOX_PROFILE = 'p',     /* applies an operator's profile, if the file exists */
    SANDBOX_BEST_EFFORT = 'b', /* has no path; see tt_sandbox.is_best_effort */
};

/* Returns the parent of the providers' working directories: the first writable one of
 * $RUNTIME_DIRECTORY, $XDG_RUNTIME_DIR and /run, which are in memory, or else /tmp. It avoids
 * /dev/shm, which playbooks share for POSIX semaphores. */
const char *sandbox_work_dir(void);
/* Returns the kernel's Landlock ABI version, or 0 if Landlock is unavailable. */
int sandbox_abi(void);
/* Confines the calling process irreversibly to `dir` (writable), the system's files and the `count`
 * rules. Returns TT_OK without confining it if a profile has "unconfined = true", or if Landlock is
 * unavailable and a rule is SANDBOX_BEST_EFFORT. Without that rule, returns TT_EFORBIDDEN if
 * Landlock or seccomp notifications are unavailable. `channel` leads to the broker (broker.h). */
int sandbox_enter(const char *dir, char *const *rules, size_t count, int channel,
                  struct tt_err *err) TT_MUST_USE;

#endif
