/* Decides the system calls that a sandbox's filter (syscall_filter.h) passes to the guard; see
 * seccomp_unotify(2). A program can change the metadata only of files that it can write, and can
 * affect only the guard's descendants.
 *
 * The guard and its child share a channel, a SOCK_SEQPACKET socket pair. The child sends the
 * writable paths and then the filter's listener, before it executes the program.
 *
 * Ownership: borrows all strings.
 * Thread: needs a single-threaded process.
 * Errors: a call that cannot be checked fails in the program. */
#ifndef RECONCILER_PROVIDER_BROKER_H
#define RECONCILER_PROVIDER_BROKER_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/err.h"

struct broker {
    int fd; /* owned; the channel, then the listener, then -1. Poll it for POLLIN. */
    bool is_listening;
    char **writable; /* owned; canonical paths */
    size_t writable_count;
};

/* ---- in the guard ---- */

/* Takes ownership of `channel`, and tells `child` whether the broker can inspect it. */
void broker_start(struct broker *broker, int channel, pid_t child);
/* Handles one message or system call. `events` is the nonzero result of poll for broker->fd. */
void broker_serve(struct broker *broker, int events);
/* Releases the broker. The calls that it would decide then fail with ENOSYS. */
void broker_stop(struct broker *broker);

/* ---- in the child ---- */

/* Allows metadata changes to the canonical `path` and the files below it. If `path` ends with a
 * slash, the directory itself is excluded. */
int broker_send_writable(int channel, const char *path, struct tt_err *err) TT_MUST_USE;
/* Waits for the result of broker_start. Call it once. */
bool broker_is_available(int channel);
/* Sends a copy of `listener`, which ends the use of the channel. */
int broker_send_listener(int channel, int listener, struct tt_err *err) TT_MUST_USE;

#endif
