/* Connects standard input, output and error to a command in a container, or to the container's main
 * process. Data passes through unmodified.
 *
 * Ownership: strings are borrowed.
 * Thread: one at a time.
 * Errors: those of the server; TT_EBADREQUEST if the command cannot start (no such executable). */
#ifndef CTL_PODS_REMOTE_H
#define CTL_PODS_REMOTE_H

#include "api/client/kubeconfig.h"

struct ctl_remote {
    const struct tt_kubeconfig *kubeconfig; /* servers and credentials */
    struct tt_str path;                     /* .../exec?command=... */
    bool has_input, has_terminal;           /* must match the query string */
};
/* Connects standard output and error, and with has_input also standard input, to a process in a
 * container (exec or attach), and blocks until the session ends. With has_terminal, the local
 * terminal is in raw mode meanwhile and there is no separate error stream. Returns the remote exit
 * code, or a negative error code. */
int ctl_remote_run(const struct ctl_remote *remote, struct tt_err *err) TT_MUST_USE;

#endif
