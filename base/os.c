/* Implements a wakeup with an eventfd on Linux and with a pipe elsewhere. Opening one fails only if
 * the process has no descriptors left. */
#include "base/os.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

uint64_t tt_raise_descriptor_limit(void)
{
    struct rlimit limit = {0};
    (void)getrlimit(RLIMIT_NOFILE, &limit); /* fails only for invalid arguments */
    const struct rlimit raised = {limit.rlim_max, limit.rlim_max};
    return setrlimit(RLIMIT_NOFILE, &raised) == 0 ? raised.rlim_cur : limit.rlim_cur;
}

#ifdef TT_PORTABLE
int tt_wakeup_open(struct tt_wakeup *ret_wakeup, struct tt_err *err)
{
    int ends[2];
    if (pipe2(ends, O_NONBLOCK | O_CLOEXEC) != 0) {
        return TT_FAIL_ERRNO(err, errno, "create wakeup pipe");
    }
    *ret_wakeup = (struct tt_wakeup){ends[0], ends[1]};
    return TT_OK;
}

void tt_thread_set_name(pthread_t thread, const char *name)
{
    (void)thread, (void)name; /* POSIX has no thread names */
}

bool tt_thread_set_nice(int value)
{
    (void)value; /* in POSIX, the nice value belongs to the process */
    errno = ENOTSUP;
    return false;
}
#else
#include <sys/eventfd.h>

int tt_wakeup_open(struct tt_wakeup *ret_wakeup, struct tt_err *err)
{
    int fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create event descriptor");
    }
    *ret_wakeup = (struct tt_wakeup){fd, fd};
    return TT_OK;
}

void tt_thread_set_name(pthread_t thread, const char *name)
{
    (void)pthread_setname_np(thread, name); /* the name is cosmetic */
}

bool tt_thread_set_nice(int value)
{
    return setpriority(PRIO_PROCESS, (id_t)gettid(), value) == 0;
}
#endif

void tt_wakeup_close(const struct tt_wakeup *wakeup)
{
    (void)close(wakeup->read_fd); /* no data can be lost */
    if (wakeup->write_fd != wakeup->read_fd) {
        (void)close(wakeup->write_fd);
    }
}

void tt_cond_init_monotonic(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    int r = pthread_condattr_init(&attributes);
    TT_ASSERT(r == 0);
    r = pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    TT_ASSERT(r == 0);
    r = pthread_cond_init(cond, &attributes);
    TT_ASSERT(r == 0);
    (void)pthread_condattr_destroy(&attributes);
}
