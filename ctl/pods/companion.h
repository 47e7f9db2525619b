/* Runs a local child process that is piped to this process's standard input or standard output,
 * while the caller reads or writes that descriptor.
 *
 * Ownership: plain struct.
 * Thread: one at a time.
 * Errors: TT_EIO if the child cannot start or fails. Its own messages go to standard error. */
#ifndef CTL_PODS_COMPANION_H
#define CTL_PODS_COMPANION_H

#include <sys/types.h>

#include "base/err.h"

struct ctl_companion {
    const char *name; /* borrowed; words[0] */
    pid_t pid;
    int fd;    /* the piped descriptor: stdin or stdout */
    int saved; /* duplicate of the original descriptor */
};
/* Starts a child process and replaces this process's `fd` with a pipe: STDIN_FILENO then reads the
 * child's output, or STDOUT_FILENO writes to its input. `words` is the child's NULL-terminated
 * argv; words[0] is searched for in PATH. On success, call ctl_companion_finish afterwards. */
int ctl_companion_start(struct ctl_companion *companion, const char *const *words, int fd,
                        struct tt_err *err) TT_MUST_USE;
/* Restores the standard input or output that was piped to the child process, which closes the pipe,
 * and waits for the child to exit. Returns TT_EIO if the child failed. */
int ctl_companion_finish(struct ctl_companion *companion, struct tt_err *err) TT_MUST_USE;

#endif
