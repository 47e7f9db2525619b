/* Operating system calls for which Linux has a better interface than POSIX. tuttictl uses the POSIX
 * variants, which TT_PORTABLE selects, so that it contains no Linux-only call.
 *
 * Ownership: the caller closes a wakeup.
 * Thread: any.
 * Errors: TT_E… codes. */
#ifndef BASE_OS_H
#define BASE_OS_H

#include <pthread.h>
#include <stdbool.h>

#include "base/err.h"

/* Non-blocking descriptors with which one thread wakes another: writing a uint64_t of 1 to write_fd
 * makes read_fd readable. The two may be the same descriptor. */
struct tt_wakeup {
    int read_fd;
    int write_fd;
};
int tt_wakeup_open(struct tt_wakeup *ret_wakeup, struct tt_err *err) TT_MUST_USE;
void tt_wakeup_close(const struct tt_wakeup *wakeup);

/* Sets the name that debuggers and top show for a thread. Does nothing with TT_PORTABLE, or if
 * `name` is longer than 15 bytes. */
void tt_thread_set_name(pthread_t thread, const char *name);
/* Sets the nice value of the calling thread. Returns false and sets errno if that fails, as it
 * always does with TT_PORTABLE. */
bool tt_thread_set_nice(int value);
/* Initializes a condition variable whose timed waits use the monotonic clock. */
void tt_cond_init_monotonic(pthread_cond_t *cond);
/* Raises the soft limit on file descriptors to the hard limit if possible, and returns it. */
uint64_t tt_raise_descriptor_limit(void);
/* Fails if the directory `path`, which need not exist, is in the PrivateTmp= mount of a tuttid
 * service. Succeeds if the mount is unknown, as it always is with TT_PORTABLE. */
int tt_dir_reject_private_tmp(const char *path, struct tt_err *err) TT_MUST_USE;

#endif
