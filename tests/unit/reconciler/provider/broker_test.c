/* Tests the system call filter and the broker without Landlock, as on its oldest version. */
#include "reconciler/provider/broker.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/file.h"
#include "base/mem.h"
#include "reconciler/provider/syscall_filter.h"

/* The child reports a failure with its exit status. */
#define EXPECT(condition)         ((condition) ? (void)0 : _exit(__LINE__))
#define EXPECT_ERROR(call, error) EXPECT((call) < 0 && errno == (error))

static void change_processes(void)
{
    struct rlimit limit;
    cpu_set_t cpus;
    pid_t parent = getppid();
    EXPECT(getrlimit(RLIMIT_CORE, &limit) == 0 && sched_getaffinity(0, sizeof cpus, &cpus) == 0);
    EXPECT_ERROR(prlimit(parent, RLIMIT_CORE, &limit, NULL), EPERM);
    EXPECT_ERROR(sched_setaffinity(parent, sizeof cpus, &cpus), EPERM);
    EXPECT_ERROR(setpriority(PRIO_PROCESS, (id_t)parent, getpriority(PRIO_PROCESS, 0)), EPERM);
    EXPECT_ERROR(syscall(SYS_ioprio_set, 1, parent, 0), EPERM);
    EXPECT_ERROR(
        syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, NULL),
        EPERM);
    EXPECT(setrlimit(RLIMIT_CORE, &limit) == 0 && kill(getpid(), 0) == 0);
}

static void send_signals(void)
{
    struct rlimit limit;
    EXPECT_ERROR(kill(getppid(), 0), EPERM);
    EXPECT_ERROR(tgkill(getppid(), getppid(), 0), EPERM);
    EXPECT_ERROR(fcntl(STDERR_FILENO, F_SETOWN, getppid()), EPERM);
    EXPECT(kill(-1, 0) < 0 && setpgid(0, getpgid(getppid())) < 0);
    EXPECT(prlimit(getpid(), RLIMIT_CORE, NULL, &limit) == 0);
}

static void change_files(void)
{
    struct stat info;
    const struct timespec times[2] = {{.tv_sec = 7}, {.tv_sec = 7}};
    int own = creat("work/file", 0600), other = creat("work.key", 0600);
    EXPECT(symlink("../work.key", "work/link") == 0);
    EXPECT_ERROR(chmod("work", 0700), EPERM);
    EXPECT_ERROR(chmod("work/link", 0666), EPERM);
    EXPECT_ERROR(chmod("work/missing", 0666), ENOENT);
    EXPECT_ERROR(fchmod(other, 0666), EPERM);
    EXPECT_ERROR(chown("work/../work.key", getuid(), getgid()), EPERM);
    EXPECT_ERROR(futimens(other, times), EPERM);
    EXPECT_ERROR(truncate("work.key", 0), EPERM);
    EXPECT_ERROR(open("work.key", O_RDONLY | O_TRUNC), EPERM);
    EXPECT_ERROR(open("work.key", O_ACCMODE), EPERM);
    EXPECT_ERROR(setxattr("work.key", "user.a", "", 0, 0), EOPNOTSUPP);
    EXPECT_ERROR(fchown(own, getuid() + 1, getgid()), EPERM);
    EXPECT_ERROR(fcntl(own, F_SETLEASE, F_WRLCK), EPERM);
    EXPECT(dup2(own, 99) == 99 && chmod("/dev/fd/99", 0640) == 0);
    EXPECT(lchown("work/link", getuid(), getgid()) == 0);
    EXPECT(utimensat(AT_FDCWD, "work/link", times, AT_SYMLINK_NOFOLLOW) == 0);
    EXPECT(stat("work.key", &info) == 0 && info.st_mtime != 7);
    EXPECT(truncate("work/file", 3) == 0 && futimens(own, times) == 0 && fchmod(own, 0) == 0);
    EXPECT(fchmodat(open("work", O_PATH), "file", 0750, AT_SYMLINK_NOFOLLOW) == 0);
    EXPECT(fstat(own, &info) == 0 && info.st_mode == (S_IFREG | 0750));
    EXPECT(info.st_size == 3 && info.st_mtime == 7);
}

static void create_mounts(void)
{
    enum { NR_OPEN_TREE_ATTR = 467 };
    /* Without a user namespace, the kernel itself denies fsopen to an unprivileged user. */
    TT_IGNORE(unshare(CLONE_NEWUSER | CLONE_NEWNS) != 0);
    EXPECT_ERROR(syscall(SYS_open_tree, AT_FDCWD, ".", 0), EPERM);
    EXPECT_ERROR(syscall(NR_OPEN_TREE_ATTR, AT_FDCWD, ".", 0, NULL, 0), EPERM);
    EXPECT_ERROR(syscall(SYS_fsopen, "overlay", 0), EPERM);
}

_Noreturn static void run_child(const char *dir, int channel, bool has_broker)
{
    const struct syscall_filter_options options = {true, true};
    EXPECT(chdir(dir) == 0 && mkdir("work", 0700) == 0);
    EXPECT(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    TT_AUTO_FREE char *writable = tt_xasprintf("%s/", realpath("work", NULL));
    EXPECT(!has_broker || broker_send_writable(channel, writable, NULL) == TT_OK);
    EXPECT(syscall_filter_install(channel, options, NULL) == (has_broker ? TT_OK : TT_EFORBIDDEN));
    change_processes();
    if (has_broker) {
        send_signals();
        change_files();
    } else {
        EXPECT(chmod("work", 0700) == 0);
    }
    create_mounts();
    _exit(0);
}

static void run(bool has_broker)
{
    char dir[] = "/tmp/tutti-broker-XXXXXX";
    int channel[2], status = 0;
    struct broker broker = {.fd = -1};
    assert_non_null(mkdtemp(dir));
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, channel), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    (void)close(channel[child == 0 ? 0 : 1]);
    if (child == 0) {
        run_child(dir, channel[1], has_broker);
    }
    if (has_broker) {
        broker_start(&broker, channel[0], child);
    } else {
        (void)close(channel[0]);
    }
    while (waitpid(child, &status, WNOHANG) == 0) {
        struct pollfd ready = {.fd = broker.fd, .events = POLLIN};
        if (poll(&ready, 1, 10) > 0) {
            broker_serve(&broker, ready.revents);
        }
    }
    broker_stop(&broker);
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
}

static void program_changes_only_its_own_files_and_processes(void **state)
{
    (void)state;
    run(true);
}

static void filter_protects_limits_and_priorities_without_a_broker(void **state)
{
    (void)state;
    run(false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(program_changes_only_its_own_files_and_processes),
        cmocka_unit_test(filter_protects_limits_and_priorities_without_a_broker),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
