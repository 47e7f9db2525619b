/* Creates and checks the ext4 file system in an image with mke2fs and e2fsck.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; blocks.
 * Errors: see each function; otherwise the errno. */
#ifndef AGENT_VOLUMES_E2FSPROGS_H
#define AGENT_VOLUMES_E2FSPROGS_H

#include "base/err.h"

/* Creates a file system in the open file `fd`, which contains only zeros. Returns TT_EUNAVAILABLE
 * if mke2fs is not installed. */
int e2fsprogs_format(int fd, struct tt_err *err) TT_MUST_USE;
/* Checks the detached file `image` in `directory`, and makes the repairs that are safe. `lock_fd`
 * is that directory with an exclusive flock, which the check holds until it ends. Returns TT_EBUSY
 * after a second if the check continues in the background; the next call returns its result.
 * Returns TT_ECORRUPT if the image needs a manual repair. Succeeds if e2fsck is not installed. */
int e2fsprogs_check(const char *directory, int lock_fd, struct tt_err *err) TT_MUST_USE;

#endif
