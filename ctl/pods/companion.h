/* A program of this machine whose output is our standard input, or whose input is our standard
 * output, while something else of ours reads or writes it.
 *
 * Ownership: values only. Thread: one. Errors: TT_EIO it cannot be started, or did not end well;
 * what it says itself is on standard error. */
#ifndef CTL_PODS_COMPANION_H
#define CTL_PODS_COMPANION_H

#include <sys/types.h>

#include "base/err.h"

struct ctl_companion {
    const char *name; /* words[0]; borrowed */
    pid_t pid;        /* of the process */
    int end;          /* STDIN_FILENO or STDOUT_FILENO: which of ours leads to it */
    int saved;        /* where that led before */
};
/* words: NULL-terminated; the first is looked for in $PATH. */
int ctl_companion_start(struct ctl_companion *companion, const char *const *words, int end,
                        struct tt_err *err) TT_MUST_USE;
/* Gives our end back, which tells the program that there is no more, and waits for it. */
int ctl_companion_finish(struct ctl_companion *companion, struct tt_err *err) TT_MUST_USE;

#endif
