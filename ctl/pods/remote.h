/* A command in a container, or the container's own process, on this terminal.
 *
 * Blocks until it has ended. Standard input goes in, both outputs come out, as they are.
 * Ownership: borrows its texts. Thread: one. Errors: those of the server; the session's own when it
 * could not begin (no such program). */
#ifndef CTL_PODS_REMOTE_H
#define CTL_PODS_REMOTE_H

#include "api/client/kubeconfig.h"

struct ctl_remote {
    const struct tt_kubeconfig *kubeconfig; /* which servers, who we are */
    struct tt_str path;                     /* …/exec?command=… */
    bool has_input, has_terminal;           /* as the query says */
};
/* Returns its exit code, or an error. */
int ctl_remote_run(const struct ctl_remote *remote, struct tt_err *err) TT_MUST_USE;

#endif
