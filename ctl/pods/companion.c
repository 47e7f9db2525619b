#include "ctl/pods/companion.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"

static int spawn(struct ctl_companion *companion, const char *const *words, const int ends[2])
{
    posix_spawn_file_actions_t actions;
    int child_fd = companion->fd == STDIN_FILENO ? STDOUT_FILENO : STDIN_FILENO;
    int r = posix_spawn_file_actions_init(&actions);
    if (r != 0) {
        return r;
    }
    r = posix_spawn_file_actions_adddup2(&actions, ends[child_fd], child_fd);
    if (r == 0) {
        r = posix_spawnp(&companion->pid, words[0], &actions, NULL, (char **)(uintptr_t)words,
                         environ);
    }
    (void)posix_spawn_file_actions_destroy(&actions); /* cannot fail */
    return r;
}

int ctl_companion_start(struct ctl_companion *companion, const char *const *words, int fd,
                        struct tt_err *err)
{
    int ends[2]; /* read end 0, write end 1, like stdin and stdout */
    TT_ASSERT(fd == STDIN_FILENO || fd == STDOUT_FILENO);
    *companion = (struct ctl_companion){.name = words[0], .fd = fd};
    companion->saved = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (companion->saved < 0 || uv_pipe(ends, 0, 0) != 0) {
        int code = TT_FAIL_ERRNO(err, errno, "create a pipe for %s", words[0]);
        (void)close(companion->saved); /* fails harmlessly for -1 */
        return code;
    }
    int r = spawn(companion, words, ends);
    r = r == 0 && dup2(ends[fd], fd) < 0 ? errno : r;
    (void)close(ends[0]); /* nothing was written */
    (void)close(ends[1]);
    if (r != 0) {
        (void)close(companion->saved);
        return TT_FAIL_ERRNO(err, r, "run %s", words[0]);
    }
    return TT_OK;
}

int ctl_companion_finish(struct ctl_companion *companion, struct tt_err *err)
{
    int status = 0;
    pid_t pid;
    (void)fflush(stdout); /* the child's exit status reports a failure */
    int r = dup2(companion->saved, companion->fd);
    TT_ASSERT(r >= 0); /* both descriptors are open */
    (void)close(companion->saved);
    do {
        pid = waitpid(companion->pid, &status, 0);
    } while (pid < 0 && errno == EINTR);
    return pid == companion->pid && WIFEXITED(status) && WEXITSTATUS(status) == 0
               ? TT_OK
               : TT_FAIL(err, TT_EIO, "the local %s command failed", companion->name);
}
