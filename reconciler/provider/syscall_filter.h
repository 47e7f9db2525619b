/* Restricts, with a seccomp filter, the system calls that Landlock does not mediate and that affect
 * other processes or files of the same user (ADR 0893). The filter rejects some calls itself, and
 * passes the others to the broker (broker.h).
 *
 * Ownership: borrows the channel.
 * Thread: needs a single-threaded process that has set no_new_privs.
 * Errors: messages are written for the operator. */
#ifndef RECONCILER_PROVIDER_SYSCALL_FILTER_H
#define RECONCILER_PROVIDER_SYSCALL_FILTER_H

#include <stdbool.h>

#include "base/err.h"

/* The operations that an older version of Landlock leaves to the filter. */
struct syscall_filter_options {
    bool restricts_signals, restricts_truncation;
};

/* Installs the filter irreversibly, and connects it to the broker at the other end of `channel`.
 * If the broker cannot work on this host, installs a filter that allows signals and changes to file
 * metadata, and returns TT_EFORBIDDEN. Does nothing on architectures other than amd64 and arm64. */
int syscall_filter_install(int channel, struct syscall_filter_options options,
                           struct tt_err *err) TT_MUST_USE;

#endif
