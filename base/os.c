/* Implements a wakeup with an eventfd on Linux and with a pipe elsewhere. Opening one fails only if
 * the process has no descriptors left. */
#include "base/os.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"

#ifdef TT_PORTABLE
static bool is_private_tmp(const char *path)
{
    (void)path;
    return false;
}
#else
static bool is_private_tmp(const char *path)
{
    enum { MOUNTS_SIZE_MAX = 16 << 20 };
    TT_AUTO_FREE char *copy = tt_xstrdup(path);
    TT_AUTO_BUF struct tt_buf mounts = {.ptr = NULL};
    struct statx info;
    char *ancestor = copy;
    while (!tt_path_exists(ancestor) && strlen(ancestor) > 1) {
        ancestor = dirname(ancestor);
    }
    if (statx(AT_FDCWD, ancestor, 0, STATX_MNT_ID, &info) != 0 ||
        (info.stx_mask & STATX_MNT_ID) == 0 ||
        tt_file_read("/proc/self/mountinfo", MOUNTS_SIZE_MAX, &mounts, NULL) != TT_OK) {
        return false;
    }
    struct tt_str rest = tt_buf_view(&mounts), line, field;
    for (uint64_t id; tt_str_cut(&rest, '\n', &line);) {
        if (tt_str_cut(&line, ' ', &field) && tt_str_to_u64(field, &id) && id == info.stx_mnt_id) {
            /* The root of the mount is systemd-private-BOOT-UNIT-RANDOM/tmp. */
            return tt_str_find_str(line, TT_STR("/systemd-private-")) >= 0 &&
                   tt_str_find_str(line, TT_STR("-tuttid")) >= 0;
        }
    }
    return false;
}
#endif

int tt_dir_reject_private_tmp(const char *path, struct tt_err *err)
{
    return is_private_tmp(path)
               ? TT_FAIL(err, TT_EBADREQUEST,
                         "systemd deletes %s when the service stops (PrivateTmp=): use a directory "
                         "outside /tmp and /var/tmp",
                         path)
               : TT_OK;
}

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
