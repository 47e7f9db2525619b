/* The duration of a check depends on what a tenant has stored, so no thread waits for a slow one.
 * A shell runs e2fsck in the background, and records the result as an empty file, which needs no
 * free block. The check and its lock outlive the agent, so a restart cannot mount the image early.
 */
#include "agent/volumes/e2fsprogs.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"

#define MKE2FS "/sbin/mke2fs"
#define E2FSCK "/sbin/e2fsck"
#define LOG    "e2fsck.log"
#define PASSED "e2fsck.passed"
#define FAILED "e2fsck.failed"

enum { CHECK_WAIT_MS = 1000 };

/* Runs a program with the given standard input and output, and waits until it exits. */
static int run(const char *const argv[], int input_fd, int output_fd, struct tt_err *err)
{
    char *const environment[] = {NULL};
    posix_spawn_file_actions_t actions;
    int status = -1;
    pid_t pid = 0;
    (void)posix_spawn_file_actions_init(&actions); /* cannot fail in glibc */
    bool ok = posix_spawn_file_actions_adddup2(&actions, input_fd, STDIN_FILENO) == 0 &&
              posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO) == 0 &&
              posix_spawn_file_actions_addclosefrom_np(&actions, 3) == 0;
    int failed =
        ok ? posix_spawn(&pid, argv[0], &actions, NULL, (char *const *)(uintptr_t)argv, environment)
           : ENOMEM;
    (void)posix_spawn_file_actions_destroy(&actions);
    if (failed != 0) {
        return TT_FAIL_ERRNO(err, failed, "run %s", argv[0]);
    }
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0 ? TT_OK : TT_FAIL(err, TT_EIO, "%s failed: see the agent's log", argv[0]);
}

/* mke2fs gets the open file instead of its path, so that one that outlives the agent cannot
 * overwrite a later image. */
int e2fsprogs_format(int fd, struct tt_err *err)
{
    static const char *const argv[] = {MKE2FS,
                                       "-qF",
                                       "-text4",
                                       "-Tdefault",
                                       "-b4096",
                                       "-I256",
                                       "-i16384",
                                       "-m0",
                                       "-O^resize_inode",
                                       "-Enodiscard,lazy_itable_init=1,lazy_journal_init=1",
                                       "/proc/self/fd/0",
                                       NULL};
    return tt_path_exists(MKE2FS)
               ? run(argv, fd, STDOUT_FILENO, err)
               : TT_FAIL(err, TT_EUNAVAILABLE, MKE2FS " is missing: install e2fsprogs");
}

/* Starts a check, and waits briefly for it to end. The background shell holds the lock as
 * descriptor 3, and as descriptor 4 a pipe that signals its exit. */
static int start_check(const char *directory, int lock_fd, struct tt_err *err)
{
    static const char script[] = "cd \"$1\" || exit; exec 3<&0 4>&1 >" LOG " 2>&1; "
                                 "{ " E2FSCK " -p -E nodiscard image; "
                                 "case $? in 0|1) : >" PASSED ";; *) : >" FAILED ";; esac; } &";
    const char *const argv[] = {"/bin/sh", "-c", script, "sh", directory, NULL};
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return TT_FAIL_ERRNO(err, errno, "create a pipe");
    }
    int r = run(argv, lock_fd, ends[1], err);
    (void)close(ends[1]); /* nothing was written */
    struct pollfd ended = {.fd = ends[0]};
    if (r == TT_OK) {
        (void)poll(&ended, 1, CHECK_WAIT_MS); /* the caller looks for the result */
    }
    (void)close(ends[0]); /* read-only */
    return r;
}

/* Removes the result of a finished check and returns it, or TT_EBUSY if there is none. */
static int take_result(int directory_fd)
{
    return unlinkat(directory_fd, FAILED, 0) == 0   ? TT_ECORRUPT
           : unlinkat(directory_fd, PASSED, 0) == 0 ? TT_OK
                                                    : TT_EBUSY;
}

int e2fsprogs_check(const char *directory, int lock_fd, struct tt_err *err)
{
    int r = tt_path_exists(E2FSCK) ? take_result(lock_fd) : TT_OK;
    if (r == TT_EBUSY) {
        r = start_check(directory, lock_fd, err);
        if (r != TT_OK) {
            return r;
        }
        r = take_result(lock_fd);
    }
    if (r == TT_EBUSY) {
        return TT_FAIL(err, r, "%s/image is being checked", directory);
    }
    if (r == TT_ECORRUPT) {
        return TT_FAIL(err, r, "%s/image failed its check: read " LOG " next to it, and repair it",
                       directory);
    }
    return tt_dir_sync(directory, err); /* the result must not reappear after a crash */
}
