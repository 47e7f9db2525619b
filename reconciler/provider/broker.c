/* Serves seccomp notifications.
 *
 * A process ID is in a register, so the broker checks it and lets the kernel continue the call. A
 * path or a descriptor can change after a check, so the broker opens the file, checks what it has
 * opened, and performs the operation itself. */
#include "reconciler/provider/broker.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/str.h"

enum { PROC_PATH_SIZE = 64, STAT_SIZE = 256, ANCESTORS_MAX = 256, NONE = -1 };

union descriptor_message {
    struct cmsghdr header;
    char space[CMSG_SPACE(sizeof(int))];
};

static int open_proc(pid_t pid, const char *name, int flags)
{
    char path[PROC_PATH_SIZE];
    (void)snprintf(path, sizeof path, "/proc/%d/%s", pid, name);
    return open(path, flags | O_CLOEXEC);
}

/* Reads up to `size` bytes of /proc/PID/NAME. Returns their number, or -1. */
static ssize_t read_proc(pid_t pid, const char *name, uint64_t offset, void *ret, size_t size)
{
    int fd = open_proc(pid, name, O_RDONLY);
    if (fd < 0) {
        return -1;
    }
    ssize_t count = pread(fd, ret, size, (off_t)offset);
    (void)close(fd);
    return count;
}

/* ---- processes ---- */

/* Returns the index of the argument that names the call's target process or group, or NONE. */
static int target_argument(int call)
{
    switch (call) {
    case SYS_prlimit64:
    case SYS_sched_setaffinity:
    case SYS_sched_setscheduler:
    case SYS_sched_setparam:
    case SYS_sched_setattr:
    case SYS_kill:
    case SYS_tkill:
    case SYS_tgkill:
    case SYS_rt_sigqueueinfo:
    case SYS_rt_tgsigqueueinfo:
        return 0;
    case SYS_setpriority:
    case SYS_ioprio_set:
    case SYS_setpgid:
        return 1;
    case SYS_fcntl:
        return 2;
    default:
        return NONE;
    }
}

/* Returns the parent of a process or thread, or 0 if it is unknown. */
static pid_t parent_of(pid_t pid)
{
    char text[STAT_SIZE] = ""; /* "PID (NAME) STATE PARENT ..." */
    const char *end =
        read_proc(pid, "stat", 0, text, sizeof text - 1) > 0 ? strrchr(text, ')') : NULL;
    return end != NULL && strlen(end) > 4 ? (pid_t)strtol(end + 4, NULL, 10) : 0;
}

/* Returns 0 if `target`, or the leader of the group -`target`, descends from this process, which
 * adopts orphans. Otherwise returns an error number. */
static int check_target(pid_t target)
{
    if (target == 0) {
        return 0;
    }
    pid_t pid = target == INT_MIN ? 0 : parent_of(abs(target));
    if (pid == 0) {
        return ESRCH;
    }
    for (unsigned i = 0; i < ANCESTORS_MAX && pid > 0; i++, pid = parent_of(pid)) {
        if (pid == getpid()) {
            return target == -1 ? EPERM : 0;
        }
    }
    return EPERM;
}

/* ---- files ---- */

enum operation { CHANGE_MODE, CHANGE_OWNER, CHANGE_TIMES, CHANGE_SIZE };

static const struct file_call {
    int number;
    enum operation operation;
    int fd, path, value, flags; /* indexes of arguments, or NONE */
    int implied_flags;
} FILE_CALLS[] = {
    {SYS_fchmod, CHANGE_MODE, 0, NONE, 1, NONE, AT_EMPTY_PATH},
    {SYS_fchmodat, CHANGE_MODE, 0, 1, 2, NONE, 0},
    {SYS_fchown, CHANGE_OWNER, 0, NONE, 1, NONE, AT_EMPTY_PATH},
    {SYS_fchownat, CHANGE_OWNER, 0, 1, 2, 4, 0},
    {SYS_utimensat, CHANGE_TIMES, 0, 1, 2, 3, 0},
    {SYS_truncate, CHANGE_SIZE, NONE, 0, 1, NONE, 0},
#ifdef __x86_64__
    {SYS_chmod, CHANGE_MODE, NONE, 0, 1, NONE, 0},
    {SYS_chown, CHANGE_OWNER, NONE, 0, 1, NONE, 0},
    {SYS_lchown, CHANGE_OWNER, NONE, 0, 1, NONE, AT_SYMLINK_NOFOLLOW},
#endif
};

/* Returns the length of the prefix of `path` that stands for the caller's directory in /proc, or 0.
 * The C library implements lchmod with such a path. */
static size_t self_prefix_size(const char *path)
{
    static const char *const prefixes[] = {"/proc/self/", "/proc/thread-self/"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (tt_str_starts(tt_str_c(path), tt_str_c(prefixes[i]))) {
            return strlen(prefixes[i]);
        }
    }
    return tt_str_starts(tt_str_c(path), TT_STR("/dev/fd/")) ? strlen("/dev/") : 0;
}

/* Opens `path` with O_PATH as the process `pid` would. Returns a descriptor, or -errno. */
static int open_as(pid_t pid, int dir_fd, const char *path, int flags)
{
    char base[PROC_PATH_SIZE] = "cwd";
    size_t self_size = self_prefix_size(path);
    if (self_size > 0) {
        path += self_size;
        base[0] = '\0';
    } else if (path[0] != '/' && dir_fd != AT_FDCWD) {
        (void)snprintf(base, sizeof base, "fd/%d", dir_fd);
    }
    int dir = open_proc(pid, base, O_PATH);
    if (dir < 0 || (path[0] == '\0' && (flags & AT_EMPTY_PATH) != 0)) {
        return dir >= 0 ? dir : errno == ENOENT ? -EBADF : -errno;
    }
    int follow = (flags & AT_SYMLINK_NOFOLLOW) != 0 ? O_NOFOLLOW : 0;
    int fd = openat(dir, path, O_PATH | O_CLOEXEC | follow);
    fd = fd >= 0 ? fd : -errno;
    (void)close(dir);
    return fd;
}

/* Opens the file that a call names. Returns a descriptor, or -errno. */
static int open_operand(const struct seccomp_notif *request, const struct file_call *call)
{
    const __u64 *args = request->data.args;
    char path[PATH_MAX] = "";
    int flags = call->flags != NONE ? (int)args[call->flags] : call->implied_flags;
    if (call->operation == CHANGE_TIMES && args[call->path] == 0) {
        flags |= AT_EMPTY_PATH;
    } else if (call->path != NONE) {
        ssize_t size = read_proc((pid_t)request->pid, "mem", args[call->path], path, sizeof path);
        if (size <= 0 || memchr(path, '\0', (size_t)size) == NULL) {
            return size == sizeof path ? -ENAMETOOLONG : -EPERM;
        }
    }
    return open_as((pid_t)request->pid, call->fd != NONE ? (int)args[call->fd] : AT_FDCWD, path,
                   flags);
}

/* Reports whether the program may change the file of the /proc/self/fd entry `link`. The test of
 * the owner keeps the guard's capabilities from the program. */
static bool is_writable(const struct broker *broker, const char *link)
{
    char path[PATH_MAX] = "";
    struct stat info;
    if (stat(link, &info) != 0 || info.st_uid != geteuid() ||
        readlink(link, path, sizeof path - 1) <= 0) {
        return false;
    }
    for (size_t i = 0; i < broker->writable_count; i++) {
        const char *root = broker->writable[i];
        size_t size = strlen(root);
        if (strncmp(path, root, size) == 0 &&
            (root[size - 1] == '/' ? path[size] != '\0'
                                   : path[size] == '\0' || path[size] == '/')) {
            return true;
        }
    }
    return false;
}

/* Changes the owner as a process without capabilities could. Returns 0 or an error number. */
static int change_owner(const char *link, uid_t user, gid_t group)
{
    struct stat info;
    if (stat(link, &info) != 0 || (user != (uid_t)-1 && user != info.st_uid) ||
        (group != (gid_t)-1 && group != info.st_gid && group != getegid() &&
         group_member(group) == 0)) {
        return EPERM;
    }
    return chown(link, user, group) == 0 ? 0 : errno;
}

/* Performs the operation on `link`. Returns 0 or an error number. */
static int change(pid_t pid, enum operation operation, const __u64 *values, const char *link)
{
    struct timespec times[2];
    switch (operation) {
    case CHANGE_MODE:
        return chmod(link, (mode_t)values[0]) == 0 ? 0 : errno;
    case CHANGE_OWNER:
        return change_owner(link, (uid_t)values[0], (gid_t)values[1]);
    case CHANGE_TIMES:
        if (values[0] != 0 &&
            read_proc(pid, "mem", values[0], times, sizeof times) != sizeof times) {
            return EFAULT;
        }
        return utimensat(AT_FDCWD, link, values[0] != 0 ? times : NULL, 0) == 0 ? 0 : errno;
    case CHANGE_SIZE:
        return truncate(link, (off_t)values[0]) == 0 ? 0 : errno;
    }
    return ENOSYS;
}

/* Performs a call that changes a file, if it is allowed. Returns 0 or an error number. */
static int serve_file_call(const struct broker *broker, const struct seccomp_notif *request,
                           const struct file_call *call)
{
    char link[PROC_PATH_SIZE];
    int fd = open_operand(request, call);
    if (fd < 0) {
        return -fd;
    }
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    int error = is_writable(broker, link) ? change((pid_t)request->pid, call->operation,
                                                   &request->data.args[call->value], link)
                                          : EPERM;
    (void)close(fd);
    return error;
}

/* ---- the guard's side ---- */

static void serve_call(const struct broker *broker)
{
    struct seccomp_notif request = {.id = 0};
    if (ioctl(broker->fd, SECCOMP_IOCTL_NOTIF_RECV, &request) != 0) {
        return; /* a signal has interrupted the caller */
    }
    struct seccomp_notif_resp response = {.id = request.id, .error = -ENOSYS};
    int target = target_argument(request.data.nr);
    if (target != NONE) {
        response.error = -check_target((pid_t)request.data.args[target]);
        response.flags = response.error == 0 ? SECCOMP_USER_NOTIF_FLAG_CONTINUE : 0;
    }
    for (size_t i = 0; i < sizeof FILE_CALLS / sizeof FILE_CALLS[0]; i++) {
        if (FILE_CALLS[i].number == request.data.nr) {
            response.error = -serve_file_call(broker, &request, &FILE_CALLS[i]);
        }
    }
    (void)ioctl(broker->fd, SECCOMP_IOCTL_NOTIF_SEND, &response); /* the caller may have exited */
}

static void replace_fd(struct broker *broker, int fd)
{
    if (broker->fd >= 0) {
        (void)close(broker->fd);
    }
    broker->fd = fd;
}

static void receive(struct broker *broker)
{
    char path[PATH_MAX + 1];
    union descriptor_message control = {.space = {0}};
    struct iovec data = {path, sizeof path};
    struct msghdr message = {.msg_iov = &data,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};
    ssize_t size = recvmsg(broker->fd, &message, MSG_CMSG_CLOEXEC);
    if (size <= 0) {
        replace_fd(broker, -1);
    } else if (message.msg_controllen > 0) {
        int listener;
        memcpy(&listener, CMSG_DATA(&control.header), sizeof listener);
        replace_fd(broker, listener);
        broker->is_listening = true;
    } else {
        broker->writable =
            tt_xrealloc(broker->writable, (broker->writable_count + 1) * sizeof(char *));
        broker->writable[broker->writable_count++] = tt_xstrndup(path, (size_t)size);
    }
}

void broker_start(struct broker *broker, int channel, pid_t child)
{
    /* The child is a copy of this process. Yama or a missing /proc can hide its memory. */
    static const char PROBE = 1;
    char copy = 0;
    bool is_available = parent_of(child) == getpid() &&
                        read_proc(child, "mem", (uintptr_t)&PROBE, &copy, 1) == 1 && copy == PROBE;
    *broker = (struct broker){.fd = channel};
    (void)send(channel, &is_available, sizeof is_available, MSG_NOSIGNAL); /* it may have exited */
}

void broker_serve(struct broker *broker, int events)
{
    if ((events & POLLIN) == 0) {
        replace_fd(broker, -1); /* the peer has exited */
    } else if (broker->is_listening) {
        serve_call(broker);
    } else {
        receive(broker);
    }
}

void broker_stop(struct broker *broker)
{
    replace_fd(broker, -1);
    for (size_t i = 0; i < broker->writable_count; i++) {
        tt_free(broker->writable[i]);
    }
    tt_free(broker->writable);
    *broker = (struct broker){.fd = -1};
}

/* ---- the child's side ---- */

int broker_send_writable(int channel, const char *path, struct tt_err *err)
{
    return send(channel, path, strlen(path), MSG_NOSIGNAL) > 0
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "send a writable path to the guard");
}

bool broker_is_available(int channel)
{
    bool is_available = false;
    return recv(channel, &is_available, sizeof is_available, 0) > 0 && is_available;
}

int broker_send_listener(int channel, int listener, struct tt_err *err)
{
    char byte = 0;
    union descriptor_message control = {.space = {0}};
    struct iovec data = {&byte, 1};
    const struct msghdr message = {.msg_iov = &data,
                                   .msg_iovlen = 1,
                                   .msg_control = &control,
                                   .msg_controllen = sizeof control};
    control.header.cmsg_len = CMSG_LEN(sizeof listener);
    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    memcpy(CMSG_DATA(&control.header), &listener, sizeof listener);
    return sendmsg(channel, &message, MSG_NOSIGNAL) > 0
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "send the seccomp listener to the guard");
}
