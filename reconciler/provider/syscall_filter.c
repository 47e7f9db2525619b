/* Compiles tables of rules to a classic BPF program; see seccomp(2). The first matching rule
 * applies, and a call that matches none is allowed. Rules compare the low 32 bits of an argument,
 * because the kernel ignores the other bits of these arguments. */
#include "reconciler/provider/syscall_filter.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/fs.h>
#include <linux/seccomp.h>
#include <linux/sockios.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "reconciler/provider/broker.h"

#if defined(__x86_64__)
#define NATIVE_ARCH AUDIT_ARCH_X86_64
#elif defined(__aarch64__)
#define NATIVE_ARCH AUDIT_ARCH_AARCH64
#endif

#ifdef NATIVE_ARCH
/* The kernel's ABI, repeated here because the build host's headers may be older than the kernel. */
enum {
    NR_FCHMODAT2 = 452,
    NR_SETXATTRAT = 463,
    NR_REMOVEXATTRAT = 466,
    NR_OPEN_TREE_ATTR = 467,
    NR_FILE_SETATTR = 469,
    X32_CALL_BIT = 0x40000000,
    IOPRIO_PROCESS = 1,
    FCNTL_SET_DELEGATION = 1040,
    FLAG_WAIT_KILLABLE_RECV = 1 << 5,
};

enum action {
    ALLOW,
    DENY,
    UNSUPPORTED,     /* programs continue as on a file system without the feature */
    MISSING,         /* programs fall back to an older call */
    BROKER_OR_DENY,  /* the second word applies if there is no broker */
    BROKER_OR_ALLOW, /* programs cannot work without the call */
};

struct rule {
    uint32_t call;
    enum action action;
    uint32_t argument, mask, value; /* matches if (arguments[argument] & mask) == value */
    bool is_negated;
};
#define ALWAYS(call, action)                                                                       \
    {                                                                                              \
        call, action, 0, 0, 0, false                                                               \
    }
#define IF_BITS(call, argument, mask, value, action)                                               \
    {                                                                                              \
        call, action, argument, mask, value, false                                                 \
    }
#define IF_EQUAL(call, argument, value, action)                                                    \
    {                                                                                              \
        call, action, argument, UINT32_MAX, value, false                                           \
    }
#define UNLESS(call, argument, value, action)                                                      \
    {                                                                                              \
        call, action, argument, UINT32_MAX, value, true                                            \
    }

static const struct rule COMMON_RULES[] = {
    /* Once the broker has stopped, a newer listener would decide the calls in its place. */
    IF_BITS(SYS_seccomp, 1, SECCOMP_FILTER_FLAG_NEW_LISTENER, SECCOMP_FILTER_FLAG_NEW_LISTENER,
            DENY),
    /* A lease blocks the broker or the server when it opens or changes the file. */
    IF_EQUAL(SYS_fcntl, 1, F_SETLEASE, DENY),
    IF_EQUAL(SYS_fcntl, 1, FCNTL_SET_DELEGATION, DENY),
    /* Landlock does not check detached mounts, which a user namespace allows. The broker would see
     * a path relative to such a mount, and overlayfs writes to its layers when it is created. */
    ALWAYS(SYS_open_tree, DENY),
    ALWAYS(NR_OPEN_TREE_ATTR, DENY),
    ALWAYS(SYS_fsopen, DENY),

    /* The process ID 0 is the caller. */
    UNLESS(SYS_prlimit64, 0, 0, BROKER_OR_DENY),
    UNLESS(SYS_sched_setaffinity, 0, 0, BROKER_OR_DENY),
    UNLESS(SYS_sched_setscheduler, 0, 0, BROKER_OR_DENY),
    UNLESS(SYS_sched_setparam, 0, 0, BROKER_OR_DENY),
    UNLESS(SYS_sched_setattr, 0, 0, BROKER_OR_DENY),
    UNLESS(SYS_setpriority, 0, PRIO_PROCESS, DENY),
    UNLESS(SYS_setpriority, 1, 0, BROKER_OR_DENY),
    UNLESS(SYS_ioprio_set, 0, IOPRIO_PROCESS, DENY),
    UNLESS(SYS_ioprio_set, 1, 0, BROKER_OR_DENY),

    ALWAYS(SYS_fchmod, BROKER_OR_ALLOW),
    ALWAYS(SYS_fchmodat, BROKER_OR_ALLOW),
    ALWAYS(SYS_fchown, BROKER_OR_ALLOW),
    ALWAYS(SYS_fchownat, BROKER_OR_ALLOW),
    ALWAYS(SYS_utimensat, BROKER_OR_ALLOW),
    ALWAYS(NR_FCHMODAT2, MISSING),
    /* Landlock does not check the access mode 3, which yields a descriptor for ioctl. */
    IF_BITS(SYS_openat, 2, O_ACCMODE, O_ACCMODE, DENY),
#ifdef __x86_64__
    IF_BITS(SYS_open, 1, O_ACCMODE, O_ACCMODE, DENY),
    ALWAYS(SYS_chmod, BROKER_OR_ALLOW),
    ALWAYS(SYS_chown, BROKER_OR_ALLOW),
    ALWAYS(SYS_lchown, BROKER_OR_ALLOW),
    ALWAYS(SYS_utime, MISSING),
    ALWAYS(SYS_utimes, MISSING),
    ALWAYS(SYS_futimesat, MISSING),
#endif
    /* An access control list is an extended attribute that changes the mode. */
    ALWAYS(SYS_setxattr, UNSUPPORTED),
    ALWAYS(SYS_lsetxattr, UNSUPPORTED),
    ALWAYS(SYS_fsetxattr, UNSUPPORTED),
    ALWAYS(SYS_removexattr, UNSUPPORTED),
    ALWAYS(SYS_lremovexattr, UNSUPPORTED),
    ALWAYS(SYS_fremovexattr, UNSUPPORTED),
    IF_EQUAL(SYS_ioctl, 1, FS_IOC_SETFLAGS, UNSUPPORTED),
    IF_EQUAL(SYS_ioctl, 1, FS_IOC_FSSETXATTR, UNSUPPORTED),
    ALWAYS(NR_SETXATTRAT, MISSING),
    ALWAYS(NR_REMOVEXATTRAT, MISSING),
    ALWAYS(NR_FILE_SETATTR, MISSING),
    /* These calls pass their arguments in memory, which a filter cannot read. */
    ALWAYS(SYS_openat2, MISSING),
    ALWAYS(SYS_io_uring_setup, MISSING),
};

static const struct rule SIGNAL_RULES[] = {
    IF_EQUAL(SYS_tgkill, 2, SIGURG, ALLOW), /* Go preempts with it; other programs ignore it */
    UNLESS(SYS_kill, 0, 0, BROKER_OR_ALLOW),
    UNLESS(SYS_setpgid, 1, 0, BROKER_OR_ALLOW), /* selects the recipients of kill(0) */
    ALWAYS(SYS_tkill, BROKER_OR_ALLOW),
    ALWAYS(SYS_tgkill, BROKER_OR_ALLOW),
    ALWAYS(SYS_rt_sigqueueinfo, BROKER_OR_ALLOW),
    ALWAYS(SYS_rt_tgsigqueueinfo, BROKER_OR_ALLOW),
    ALWAYS(SYS_pidfd_send_signal, MISSING),
    /* The owner of a descriptor receives a signal when I/O is possible. */
    IF_EQUAL(SYS_fcntl, 1, F_SETOWN, BROKER_OR_ALLOW),
    IF_EQUAL(SYS_fcntl, 1, F_SETOWN_EX, DENY),
    IF_EQUAL(SYS_ioctl, 1, FIOSETOWN, DENY),
    IF_EQUAL(SYS_ioctl, 1, SIOCSPGRP, DENY),
};

static const struct rule TRUNCATION_RULES[] = {
    ALWAYS(SYS_truncate, BROKER_OR_DENY),
    IF_BITS(SYS_openat, 2, O_ACCMODE | O_TRUNC, O_RDONLY | O_TRUNC, DENY),
#ifdef __x86_64__
    IF_BITS(SYS_open, 1, O_ACCMODE | O_TRUNC, O_RDONLY | O_TRUNC, DENY),
#endif
};

enum {
    RULES_MAX =
        (sizeof COMMON_RULES + sizeof SIGNAL_RULES + sizeof TRUNCATION_RULES) / sizeof(struct rule),
    STEPS_PER_RULE = 6,
    OTHER_STEPS = 7,
};

struct program {
    struct sock_filter steps[RULES_MAX * STEPS_PER_RULE + OTHER_STEPS];
    unsigned short count;
    bool has_broker;
};

static void emit(struct program *program, uint16_t code, size_t operand, uint8_t skip_if_true,
                 uint8_t skip_if_false)
{
    program->steps[program->count++] =
        (struct sock_filter){code, skip_if_true, skip_if_false, (uint32_t)operand};
}

static void emit_rules(struct program *program, const struct rule *rules, size_t size)
{
    const uint32_t results[] = {
        [ALLOW] = SECCOMP_RET_ALLOW,
        [DENY] = SECCOMP_RET_ERRNO | EPERM,
        [UNSUPPORTED] = SECCOMP_RET_ERRNO | EOPNOTSUPP,
        [MISSING] = SECCOMP_RET_ERRNO | ENOSYS,
        [BROKER_OR_DENY] = program->has_broker ? SECCOMP_RET_USER_NOTIF : SECCOMP_RET_ERRNO | EPERM,
        [BROKER_OR_ALLOW] = program->has_broker ? SECCOMP_RET_USER_NOTIF : SECCOMP_RET_ALLOW};
    for (const struct rule *rule = rules; rule < rules + size / sizeof *rules; rule++) {
        size_t offset = offsetof(struct seccomp_data, args) + rule->argument * sizeof(uint64_t);
        emit(program, BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr), 0, 0);
        emit(program, BPF_JMP | BPF_JEQ | BPF_K, rule->call, 0, STEPS_PER_RULE - 2);
        emit(program, BPF_LD | BPF_W | BPF_ABS, offset, 0, 0);
        emit(program, BPF_ALU | BPF_AND | BPF_K, rule->mask, 0, 0);
        emit(program, BPF_JMP | BPF_JEQ | BPF_K, rule->value, rule->is_negated, !rule->is_negated);
        emit(program, BPF_RET | BPF_K, results[rule->action], 0, 0);
    }
}

static struct sock_fprog compile(struct program *program, struct syscall_filter_options options,
                                 bool has_broker)
{
    *program = (struct program){.has_broker = has_broker};
    /* Other ABIs number their calls differently. */
    emit(program, BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch), 0, 0);
    emit(program, BPF_JMP | BPF_JEQ | BPF_K, NATIVE_ARCH, 1, 0);
    emit(program, BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS, 0, 0);
    emit(program, BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr), 0, 0);
    emit(program, BPF_JMP | BPF_JGE | BPF_K, X32_CALL_BIT, 0, 1);
    emit(program, BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS, 0, 0);
    emit_rules(program, COMMON_RULES, sizeof COMMON_RULES);
    emit_rules(program, SIGNAL_RULES, options.restricts_signals ? sizeof SIGNAL_RULES : 0);
    emit_rules(program, TRUNCATION_RULES,
               options.restricts_truncation ? sizeof TRUNCATION_RULES : 0);
    emit(program, BPF_RET | BPF_K, SECCOMP_RET_ALLOW, 0, 0);
    return (struct sock_fprog){program->count, program->steps};
}

/* Installs `filter` and returns its listener. Returns -1 if, for example, a container manager
 * already listens: a process can have only one listener. */
static int install_with_listener(const struct sock_fprog *filter)
{
    long fd = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                      SECCOMP_FILTER_FLAG_NEW_LISTENER | FLAG_WAIT_KILLABLE_RECV, filter);
    if (fd < 0 && errno == EINVAL) { /* before Linux 5.19 */
        fd =
            syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, filter);
    }
    return (int)fd;
}

int syscall_filter_install(int channel, struct syscall_filter_options options, struct tt_err *err)
{
    struct program program;
    struct sock_fprog filter = compile(&program, options, true);
    bool is_inspectable = broker_is_available(channel);
    int listener = is_inspectable ? install_with_listener(&filter) : -1;
    if (listener >= 0) {
        int r = broker_send_listener(channel, listener, err);
        (void)close(listener);
        return r;
    }
    const char *cause = !is_inspectable  ? "Yama or /proc hides the provider's memory"
                        : errno == EBUSY ? "a container manager already uses them"
                                         : "the seccomp system call failed";
    filter = compile(&program, options, false);
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0) {
        return TT_FAIL_ERRNO(err, errno,
                             "install the sandbox's seccomp filter (enable seccomp, or start the "
                             "server with --provider-sandbox best-effort)");
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "seccomp notifications are unavailable on this server (%s); enable them, or "
                   "start the server with --provider-sandbox best-effort to let providers change "
                   "the modes of its files",
                   cause);
}
#else
int syscall_filter_install(int channel, struct syscall_filter_options options, struct tt_err *err)
{
    (void)channel;
    (void)options;
    (void)err;
    return TT_OK;
}
#endif
