/* Builds and enforces a Landlock ruleset; see landlock(7).
 *
 * Landlock only allows, and a rule covers a whole tree. A directory that contains a hidden path is
 * therefore replaced by its other entries. A path that does not exist is skipped, which denies
 * access to it. Any other failure prevents the executable from starting. */
#include "reconciler/provider/sandbox.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "reconciler/provider/broker.h"
#include "reconciler/provider/syscall_filter.h"

/* The kernel's ABI, repeated here because the build host's headers may be older than the kernel. */
enum {
    FS_EXECUTE = 1 << 0,
    FS_WRITE_FILE = 1 << 1,
    FS_READ_FILE = 1 << 2,
    FS_READ_DIR = 1 << 3,
    FS_MAKE_CHAR = 1 << 6,
    FS_MAKE_BLOCK = 1 << 11,
    FS_REFER = 1 << 13,
    FS_TRUNCATE = 1 << 14,
    FS_IOCTL_DEV = 1 << 15,
    FS_RESOLVE_UNIX = 1 << 16,
    SCOPE_ABSTRACT_SOCKETS_AND_SIGNALS = 3,
    CREATE_RULESET_VERSION = 1,
    RULE_PATH_BENEATH = 1,
    ABI_REFER = 2,
    ABI_TRUNCATE = 3,
    ABI_IOCTL_DEV = 5,
    ABI_SCOPES = 6,
    ABI_RESOLVE_UNIX = 9,
};
struct ruleset_attr {
    uint64_t handled_fs, handled_net, scoped;
};
struct path_beneath_attr {
    uint64_t allowed;
    int32_t fd;
} __attribute__((packed));

enum {
    ACCESS_READ = FS_EXECUTE | FS_READ_FILE | FS_READ_DIR,
    ACCESS_WRITE = (2 * FS_RESOLVE_UNIX - 1) & ~(FS_MAKE_CHAR | FS_MAKE_BLOCK),
    /* The rights that a rule for a file other than a directory may have. */
    ACCESS_OF_FILES =
        FS_EXECUTE | FS_WRITE_FILE | FS_READ_FILE | FS_TRUNCATE | FS_IOCTL_DEV | FS_RESOLVE_UNIX,
    PROFILE_SIZE_MAX = 64 << 10,
};

/* What interpreters, TLS, name resolution and SSH need. The rest of /etc holds credentials, and
 * /proc/self would expose a provider's memory to any user who can name a file to upload. */
static const struct {
    const char *pattern; /* for glob(3) */
    uint64_t access;
} SYSTEM_PATHS[] = {
    {"/{bin,sbin,lib,lib32,lib64}", ACCESS_READ},
    {"/usr/{,local/}{bin,sbin,lib,lib32,lib64,libexec,share}", ACCESS_READ},
    {"/etc/{ld.so.cache,passwd,group,localtime,timezone,os-release,debian_version}", ACCESS_READ},
    {"/etc/{hosts,host.conf,resolv.conf,nsswitch.conf,gai.conf,services,protocols}", ACCESS_READ},
    {"/etc/{ssl/certs,ssl/cert.pem,ssl/openssl.cnf,gnutls,crypto-policies}", ACCESS_READ},
    {"/etc/pki/{ca-trust,tls/certs,tls/openssl.cnf}", ACCESS_READ},
    {"/etc/ssh/{ssh_config,ssh_config.d,ssh_known_hosts}", ACCESS_READ},
    {"/etc/{python3*,mime.types,libvirt/libvirt.conf}", ACCESS_READ},
    {"/etc/ansible/{ansible.cfg,roles}", ACCESS_READ},
    {"/proc/{cpuinfo,meminfo,stat}", ACCESS_READ},
    {"/sys/devices/system/cpu", ACCESS_READ},
    {"/run/{systemd/resolve,resolvconf,nscd}", ACCESS_READ | FS_RESOLVE_UNIX},
    {"/dev/{random,urandom}", ACCESS_READ},
    {"/dev/{null,zero,full}", ACCESS_WRITE},
};

struct ruleset {
    int fd;                              /* -1 without Landlock */
    int channel;                         /* to the broker */
    uint64_t handled;                    /* the rights that this kernel can restrict */
    char *hidden[2 * SANDBOX_RULES_MAX]; /* owned; canonical, except for the last component */
    size_t hidden_count;
    bool is_best_effort, is_unconfined;
};

const char *sandbox_work_dir(void)
{
    const char *const dirs[] = {getenv("RUNTIME_DIRECTORY"), getenv("XDG_RUNTIME_DIR"), "/run"};
    for (size_t i = 0; i < sizeof dirs / sizeof dirs[0]; i++) {
        if (dirs[i] != NULL && dirs[i][0] == '/' && access(dirs[i], W_OK) == 0) {
            return dirs[i];
        }
    }
    return "/tmp";
}

int sandbox_abi(void)
{
    long abi = syscall(SYS_landlock_create_ruleset, NULL, 0, CREATE_RULESET_VERSION);
    return abi > 0 ? (int)abi : 0;
}

/* ---- rules ---- */

static int add_rule(const struct ruleset *set, const char *path, uint64_t rights,
                    struct tt_err *err)
{
    struct stat info = {.st_mode = 0};
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return TT_OK;
    }
    bool is_dir = fstat(fd, &info) == 0 && S_ISDIR(info.st_mode);
    const struct path_beneath_attr rule = {
        .allowed = rights & set->handled & (is_dir ? UINT64_MAX : ACCESS_OF_FILES), .fd = fd};
    int r = syscall(SYS_landlock_add_rule, set->fd, RULE_PATH_BENEATH, &rule, 0) == 0
                ? TT_OK
                : TT_FAIL_ERRNO(err, errno, "allow access to %s", path);
    (void)close(fd);
    if (r != TT_OK || rights != ACCESS_WRITE || !(is_dir || S_ISREG(info.st_mode))) {
        return r;
    }
    /* Other programs use the directory itself, such as /dev/shm. */
    TT_AUTO_FREE char *writable = tt_xasprintf("%s%s", path, is_dir ? "/" : "");
    return broker_send_writable(set->channel, writable, err);
}

/* Reports whether `path` is `hidden`, or a file whose name adds a suffix to it. Retired encryption
 * keys and the temporary files of atomic writes have such names. */
static bool is_hidden(const char *path, const char *hidden)
{
    struct stat info;
    size_t size = strlen(hidden);
    if (strncmp(path, hidden, size) != 0) {
        return false;
    }
    return path[size] == '\0' || (path[size] == '.' && strchr(path + size, '/') == NULL &&
                                  lstat(path, &info) == 0 && S_ISREG(info.st_mode));
}

/* Allows access to the canonical `path`, except to hidden paths. Symbolic links below it are not
 * followed. The depth of the hidden paths bounds the recursion. */
static int allow_tree(const struct ruleset *set, const char *path, uint64_t rights,
                      struct tt_err *err)
{
    TT_AUTO_FREE char *prefix = tt_xasprintf("%s/", strcmp(path, "/") == 0 ? "" : path);
    bool contains_hidden = false;
    for (size_t i = 0; i < set->hidden_count; i++) {
        if (is_hidden(path, set->hidden[i])) {
            return TT_OK;
        }
        contains_hidden = contains_hidden || strncmp(set->hidden[i], prefix, strlen(prefix)) == 0;
    }
    if (!contains_hidden) {
        return add_rule(set, path, rights, err);
    }
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return TT_OK;
    }
    int r = TT_OK;
    for (const struct dirent *entry; r == TT_OK && (entry = readdir(dir)) != NULL;) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            TT_AUTO_FREE char *child = tt_xasprintf("%s%s", prefix, entry->d_name);
            r = allow_tree(set, child, rights, err);
        }
    }
    (void)closedir(dir);
    return r;
}

static int allow(const struct ruleset *set, const char *path, uint64_t rights, struct tt_err *err)
{
    char real[PATH_MAX];
    return set->fd >= 0 && realpath(path, real) != NULL ? allow_tree(set, real, rights, err)
                                                        : TT_OK;
}

static int allow_system(const struct ruleset *set, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof SYSTEM_PATHS / sizeof SYSTEM_PATHS[0]; i++) {
        glob_t found = {.gl_pathc = 0};
        (void)glob(SYSTEM_PATHS[i].pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found);
        for (size_t j = 0; r == TT_OK && j < found.gl_pathc; j++) {
            r = allow(set, found.gl_pathv[j], SYSTEM_PATHS[i].access, err);
        }
        globfree(&found);
    }
    return r;
}

/* ---- profiles ---- */

static int apply_line(struct ruleset *set, struct tt_str line, struct tt_err *err)
{
    struct tt_str name = TT_STR("");
    if (line.len == 0 || line.ptr[0] == '#') {
        return TT_OK;
    }
    (void)tt_str_cut(&line, '=', &name);
    name = tt_str_trim(name);
    TT_AUTO_FREE char *value = tt_str_xdup(line.len > 0 ? tt_str_trim(line) : TT_STR(""));
    bool is_write = tt_str_eq_c(name, "write");
    if ((is_write || tt_str_eq_c(name, "read")) && value[0] == '/') {
        return allow(set, value, is_write ? ACCESS_WRITE : ACCESS_READ, err);
    }
    if (tt_str_eq_c(name, "unconfined") && strcmp(value, "true") == 0) {
        set->is_unconfined = true;
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID, "invalid line");
}

static int apply_profile(struct ruleset *set, const char *path, struct tt_err *err)
{
    struct stat info;
    if (stat(path, &info) != 0) {
        return TT_OK;
    }
    if ((info.st_uid != 0 && info.st_uid != geteuid()) ||
        (info.st_mode & (S_IWGRP | S_IWOTH)) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s must be owned by root or the server's user, and writable only by its "
                       "owner",
                       path);
    }
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    int r = tt_file_read(path, PROFILE_SIZE_MAX, &text, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str rest = tt_buf_view(&text), line;
    for (size_t number = 1; r == TT_OK && rest.len > 0 && tt_str_cut(&rest, '\n', &line);
         number++) {
        r = apply_line(set, tt_str_trim(line), err);
        if (r == TT_EINVALID) {
            tt_err_init(err);
            return TT_FAIL(err, r,
                           "%s:%zu: expected \"read = /PATH\", \"write = /PATH\" or "
                           "\"unconfined = true\"",
                           path, number);
        }
    }
    return r;
}

/* ---- the ruleset ---- */

static int create(struct ruleset *set, struct tt_err *err)
{
    int abi = sandbox_abi();
    if (abi == 0) {
        return TT_OK;
    }
    set->handled = (FS_REFER - 1) | (abi >= ABI_REFER ? FS_REFER : 0) |
                   (abi >= ABI_TRUNCATE ? FS_TRUNCATE : 0) |
                   (abi >= ABI_IOCTL_DEV ? FS_IOCTL_DEV : 0) |
                   (abi >= ABI_RESOLVE_UNIX ? FS_RESOLVE_UNIX : 0);
    const struct ruleset_attr attr = {
        .handled_fs = set->handled,
        .scoped = abi >= ABI_SCOPES ? SCOPE_ABSTRACT_SOCKETS_AND_SIGNALS : 0};
    set->fd = (int)syscall(SYS_landlock_create_ruleset, &attr, sizeof attr, 0);
    return set->fd >= 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "create a Landlock ruleset");
}

/* Hides the target of the absolute `path` and its own directory entry, where the server creates or
 * replaces the file. */
static void hide(struct ruleset *set, const char *path)
{
    char real[PATH_MAX];
    const char *name = strrchr(path, '/');
    if (realpath(path, real) != NULL) {
        set->hidden[set->hidden_count++] = tt_xstrdup(real);
    }
    TT_AUTO_FREE char *parent = name != NULL ? tt_xstrndup(path, (size_t)(name - path) + 1) : NULL;
    if (parent != NULL && name[1] != '\0' && realpath(parent, real) != NULL) {
        set->hidden[set->hidden_count++] =
            tt_xasprintf("%s%s", strcmp(real, "/") == 0 ? "" : real, name);
    }
}

static int fill(struct ruleset *set, char *const *rules, size_t count, struct tt_err *err)
{
    for (size_t i = 0; i < count; i++) {
        if (rules[i][0] == SANDBOX_HIDE) {
            hide(set, rules[i] + 1);
        }
        set->is_best_effort = set->is_best_effort || rules[i][0] == SANDBOX_BEST_EFFORT;
    }
    int r = allow_system(set, err);
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        char kind = rules[i][0];
        if (kind == SANDBOX_PROFILE) {
            r = apply_profile(set, rules[i] + 1, err);
        } else if (kind == SANDBOX_READ || kind == SANDBOX_WRITE) {
            r = allow(set, rules[i] + 1, kind == SANDBOX_READ ? ACCESS_READ : ACCESS_WRITE, err);
        }
    }
    return r;
}

static int enforce(const struct ruleset *set, struct tt_err *err)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{.effective = 0}};
    if (set->is_unconfined || (set->fd < 0 && set->is_best_effort)) {
        return TT_OK;
    }
    if (set->fd < 0) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "Landlock is unavailable on this server; enable it in the kernel, or start "
                       "the server with --provider-sandbox best-effort to run providers with "
                       "access to its keys");
    }
    /* With no_new_privs, exec does not restore the capabilities of root. */
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || syscall(SYS_capset, &header, none) != 0) {
        return TT_FAIL_ERRNO(err, errno, "drop privileges");
    }
    if (syscall(SYS_landlock_restrict_self, set->fd, 0) != 0) {
        return TT_FAIL_ERRNO(err, errno, "enforce the Landlock ruleset");
    }
    int abi = sandbox_abi();
    const struct syscall_filter_options options = {.restricts_signals = abi < ABI_SCOPES,
                                                   .restricts_truncation = abi < ABI_TRUNCATE};
    int r = syscall_filter_install(set->channel, options, err);
    return set->is_best_effort ? TT_OK : r;
}

static int confine(struct ruleset *set, const char *dir, char *const *rules, size_t count,
                   struct tt_err *err)
{
    int r = create(set, err);
    if (r != TT_OK) {
        return r;
    }
    r = fill(set, rules, count, err);
    if (r != TT_OK) {
        return r;
    }
    r = allow(set, dir, ACCESS_WRITE, err);
    char real[PATH_MAX];
    if (r == TT_OK && realpath(dir, real) != NULL) {
        r = broker_send_writable(set->channel, real, err); /* including the directory itself */
    }
    return r != TT_OK ? r : enforce(set, err);
}

int sandbox_enter(const char *dir, char *const *rules, size_t count, int channel,
                  struct tt_err *err)
{
    struct ruleset set = {.fd = -1, .channel = channel};
    if (count > SANDBOX_RULES_MAX) {
        return TT_FAIL(err, TT_EINVALID, "the sandbox has more than %d rules", SANDBOX_RULES_MAX);
    }
    int r = confine(&set, dir, rules, count, err);
    for (size_t i = 0; i < set.hidden_count; i++) {
        tt_free(set.hidden[i]);
    }
    if (set.fd >= 0) {
        (void)close(set.fd);
    }
    return r;
}
