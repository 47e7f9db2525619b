/* The first process of every pod. It holds the pod's namespaces until SIGTERM or SIGINT, and lets
 * the kernel reap the orphans that it inherits.
 *
 * It is linked without the C runtime, which keeps the executable at about a kilobyte. errno is
 * therefore unavailable, so it makes only system calls that can neither fail nor be interrupted. */
#include <signal.h>
#include <stdint.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <unistd.h>

void pause_start(void);

void pause_start(void)
{
    static const uint64_t ignore[4] = {1}; /* the kernel's struct sigaction with SIG_IGN */
    static const uint64_t stop = 1u << (SIGTERM - 1) | 1u << (SIGINT - 1);
    char info[sizeof(struct signalfd_siginfo)];
    (void)syscall(SYS_rt_sigaction, (long)SIGCHLD, ignore, NULL, sizeof stop);
    (void)syscall(SYS_rt_sigprocmask, (long)SIG_BLOCK, &stop, NULL, sizeof stop);
    (void)syscall(SYS_read, syscall(SYS_signalfd4, -1L, &stop, sizeof stop, 0L), info, sizeof info);
    (void)syscall(SYS_exit_group, 0L);
}
