/* The file "loaded" exists only while the running process has the current files. It is removed
 * before any of them changes, so an agent that is killed in between reloads after its restart. */
#include "agent/ingress/haproxy.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/ingress/config.h"
#include "agent/ingress/runtime.h"
#include "base/clock.h"
#include "base/file.h"
#include "lib/tls/pem/reader.h"
#include "lib/tls/pki.h"

#define PROGRAM "/usr/sbin/haproxy"

enum {
    DRAINING_MAX = 32,
    DRAINING_FOR_CERTIFICATES_MAX = 4,
    POLL_MS = 5,
    TIMEOUT_MS = 120000,
    TEXT_SIZE = 4096,
    START_TIME_FIELD = 22, /* of /proc/PID/stat */
    FILE_MODE = 0600,
    DIR_MODE = 0700
};

const char *haproxy_path(const char *dir, const char *name, char out[HAPROXY_PATH_SIZE])
{
    (void)snprintf(out, HAPROXY_PATH_SIZE, "%s/%s", dir, name); /* both are bounded */
    return out;
}

/* Reads the start of a file and terminates it. The text is empty if the file is unreadable. */
static struct tt_str read_head(const char *path, char out[TEXT_SIZE])
{
    ptrdiff_t size = tt_file_read_head(AT_FDCWD, path, out, TEXT_SIZE);
    return tt_str(out, size > 0 ? (size_t)size : 0);
}

/* Writes a file. The error omits the random temporary name, so a repeated failure is identical. */
static int write_file(const char *dir, const char *name, struct tt_str text, struct tt_err *err)
{
    char path[HAPROXY_PATH_SIZE];
    int r = tt_file_write_atomic(haproxy_path(dir, name, path), text, FILE_MODE, NULL);
    return r == TT_OK ? r
                      : TT_FAIL(err, TT_EIO, "write %s: %s", path,
                                r == TT_ENOSPACE ? "the disk is full" : "I/O error");
}

/* ---- processes ---- */

/* Reports whether a process is an HAProxy of this directory. A container can imitate the command
 * line, but is in another PID namespace. */
static bool is_own(const char *dir, pid_t pid)
{
    char path[HAPROXY_PATH_SIZE], text[TEXT_SIZE], expected[TEXT_SIZE];
    struct stat own, other;
    int size = snprintf(expected, sizeof expected, "haproxy%c-f%c%s/haproxy.cfg", 0, 0, dir);
    (void)snprintf(path, sizeof path, "/proc/%d/cmdline", pid);
    if (!tt_str_starts(read_head(path, text), tt_str(expected, (size_t)size + 1))) {
        return false;
    }
    (void)snprintf(path, sizeof path, "/proc/%d/ns/pid", pid);
    return stat("/proc/self/ns/pid", &own) == 0 && stat(path, &other) == 0 &&
           own.st_ino == other.st_ino;
}

/* Returns the process that accepts connections, or 0. HAProxy empties its PID file even if it then
 * fails, so it writes a temporary one. That file is adopted here, also after an agent restart. */
static pid_t current_process(const char *dir)
{
    char path[HAPROXY_PATH_SIZE], fresh[HAPROXY_PATH_SIZE], text[TEXT_SIZE];
    if (read_head(haproxy_path(dir, "pid.new", fresh), text).len > 0) {
        (void)rename(fresh, haproxy_path(dir, "pid", path)); /* the next call retries */
    }
    pid_t pid = (pid_t)strtol(read_head(haproxy_path(dir, "pid", path), text).ptr, NULL, 10);
    return pid > 0 && is_own(dir, pid) ? pid : 0;
}

static uint64_t start_time_of(pid_t pid)
{
    char path[HAPROXY_PATH_SIZE], text[TEXT_SIZE];
    (void)snprintf(path, sizeof path, "/proc/%d/stat", pid);
    const char *at = strrchr(read_head(path, text).ptr, ')');
    for (int field = 2; at != NULL && field < START_TIME_FIELD; field++) {
        at = strchr(at + 1, ' ');
    }
    return at != NULL ? strtoull(at, NULL, 10) : UINT64_MAX;
}

struct haproxy_processes haproxy_list(const char *dir)
{
    struct haproxy_processes all = {.current = current_process(dir)};
    glob_t found = {0};
    (void)glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc && all.other_count < HAPROXY_PROCESSES_MAX - 1; i++) {
        pid_t pid = (pid_t)strtol(found.gl_pathv[i] + strlen("/proc/"), NULL, 10);
        if (pid != all.current && is_own(dir, pid)) {
            all.others[all.other_count++] = pid;
        }
    }
    globfree(&found);
    return all;
}

/* Counts the processes other than the current one, and finds the oldest and the newest. */
static size_t find_others(const char *dir, pid_t *ret_oldest, pid_t *ret_newest)
{
    const struct haproxy_processes all = haproxy_list(dir);
    pid_t oldest = all.others[0], newest = oldest;
    for (size_t i = 1; i < all.other_count; i++) {
        pid_t pid = all.others[i];
        oldest = start_time_of(pid) < start_time_of(oldest) ? pid : oldest;
        newest = start_time_of(pid) > start_time_of(newest) ? pid : newest;
    }
    *ret_oldest = oldest;
    *ret_newest = newest;
    return all.other_count;
}

/* Returns the number of draining processes, and terminates the oldest if there are too many. */
static size_t limit_draining(const char *dir)
{
    pid_t oldest, newest;
    size_t count = find_others(dir, &oldest, &newest);
    if (count > DRAINING_MAX) {
        (void)kill(oldest, SIGTERM); /* it may have exited */
    }
    return count;
}

/* Returns the process that may hold the ports, or 0. Without a valid PID file, it is the newest. */
static pid_t previous_process(const char *dir)
{
    pid_t current = current_process(dir), oldest, newest;
    return current == 0 && find_others(dir, &oldest, &newest) > 0 ? newest : current;
}

/* Starts HAProxy in the directory with its output in the file "output". Returns an errno value. */
static int spawn(const char *dir, const char *const argv[], pid_t *ret_pid)
{
    char *const environment[] = {NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t none;
    (void)sigemptyset(&none);
    (void)posix_spawnattr_init(&attributes); /* these cannot fail in glibc */
    (void)posix_spawnattr_setsigmask(&attributes, &none);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSID);
    (void)posix_spawn_file_actions_init(&actions);
    bool ok = posix_spawn_file_actions_addchdir_np(&actions, dir) == 0 &&
              posix_spawn_file_actions_addopen(&actions, 1, "output", O_WRONLY | O_CREAT | O_TRUNC,
                                               FILE_MODE) == 0 &&
              posix_spawn_file_actions_adddup2(&actions, 1, 2) == 0 &&
              posix_spawn_file_actions_addclosefrom_np(&actions, 3) == 0;
    int error = ok ? posix_spawn(ret_pid, PROGRAM, &actions, &attributes,
                                 (char *const *)(uintptr_t)argv, environment)
                   : ENOMEM;
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)posix_spawnattr_destroy(&attributes);
    return error;
}

/* Runs HAProxy and waits until it has exited or has become a daemon. */
static int run(const char *dir, const char *const argv[], struct tt_err *err)
{
    char path[HAPROXY_PATH_SIZE], text[TEXT_SIZE];
    int status = -1;
    pid_t pid = 0;
    int error = spawn(dir, argv, &pid);
    if (error != 0) {
        return error == ENOENT
                   ? TT_FAIL(err, TT_EUNAVAILABLE, PROGRAM " is missing: install HAProxy 2.6+")
                   : TT_FAIL(err, TT_EUNAVAILABLE, "run " PROGRAM ": errno %d", error);
    }
    for (int ms = 0; waitpid(pid, &status, WNOHANG) == 0; ms += POLL_MS) {
        if (ms == TIMEOUT_MS) {
            (void)kill(pid, SIGKILL);
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    if (!WIFEXITED(status)) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "HAProxy was killed while it started");
    }
    if (WEXITSTATUS(status) == 0) {
        return TT_OK;
    }
    /* The format is "[ALERT] (PID) : MESSAGE". Without the PID, a repeated failure is identical. */
    const char *alert = strstr(read_head(haproxy_path(dir, "output", path), text).ptr, "[ALERT]");
    const char *colon = alert != NULL ? strchr(alert, ':') : NULL;
    const char *message = colon != NULL ? colon + 1 : " no message";
    return TT_FAIL(err, alert != NULL ? TT_EINVALID : TT_EUNAVAILABLE, "HAProxy failed:%.*s",
                   (int)strcspn(message, "\n"), message);
}

bool haproxy_is_running(const char *dir)
{
    return previous_process(dir) != 0;
}

bool haproxy_needs_reload(const char *dir, bool is_complete)
{
    char path[HAPROXY_PATH_SIZE];
    return tt_path_exists(haproxy_path(dir, "haproxy.cfg", path)) &&
           ((is_complete && !tt_path_exists(haproxy_path(dir, "loaded", path))) ||
            current_process(dir) == 0);
}

int haproxy_reload(const char *dir, size_t *ret_draining, struct tt_err *err)
{
    char config[HAPROXY_PATH_SIZE], previous[16];
    pid_t pid = previous_process(dir);
    /* Without the socket, HAProxy makes the previous process release the ports (SIGTTOU). */
    bool has_socket =
        current_process(dir) != 0 && tt_path_exists(haproxy_path(dir, "admin.sock", config));
    (void)snprintf(previous, sizeof previous, "%d", pid);
    const char *const argv[] = {"haproxy",
                                "-f",
                                haproxy_path(dir, "haproxy.cfg", config),
                                "-D",
                                "-p",
                                "pid.new",
                                pid != 0 ? "-sf" : NULL,
                                previous,
                                has_socket ? "-x" : NULL,
                                "admin.sock",
                                NULL};
    *ret_draining = limit_draining(dir);
    int r = run(dir, argv, err);
    if (r != TT_OK) {
        return r;
    }
    return write_file(dir, "loaded", TT_STR(""), err);
}

int haproxy_remove(const char *dir, struct tt_err *err)
{
    pid_t pid = tt_path_exists(dir) ? previous_process(dir) : 0;
    if (pid != 0) {
        (void)kill(pid, SIGUSR1); /* it may have exited */
    }
    return tt_dir_remove_tree(dir, err);
}

/* ---- files ---- */

static bool has_content(const char *dir, const char *name, struct tt_str text)
{
    char path[HAPROXY_PATH_SIZE];
    TT_AUTO_BUF struct tt_buf stored = {0};
    return tt_file_read(haproxy_path(dir, name, path), text.len + 1, &stored, NULL) == TT_OK &&
           tt_str_eq(tt_buf_view(&stored), text);
}

int haproxy_put_file(const char *dir, const char *name, struct tt_str text, struct tt_err *err)
{
    char path[HAPROXY_PATH_SIZE];
    TT_AUTO_BUF struct tt_buf before = {0};
    int r = tt_file_read(haproxy_path(dir, name, path), INGRESS_FILE_SIZE_MAX, &before, NULL);
    if (r == TT_OK && tt_str_eq(tt_buf_view(&before), text)) {
        return TT_OK;
    }
    bool was_loaded = unlink(haproxy_path(dir, "loaded", path)) == 0;
    r = write_file(dir, name, text, err);
    return r == TT_OK && was_loaded && runtime_update(dir, name, tt_buf_view(&before), text)
               ? write_file(dir, "loaded", TT_STR(""), err)
               : r;
}

/* Repeats a failed check with a valid certificate, and reports whether it fails again. */
static bool is_check_broken(const char *dir, const char *const argv[])
{
    char path[HAPROXY_PATH_SIZE];
    bool is_broken =
        symlink(INGRESS_SELF_SIGNED_CERTIFICATE, haproxy_path(dir, "candidate", path)) != 0 ||
        run(dir, argv, NULL) != TT_OK;
    (void)unlink(path); /* the next check would replace it */
    return is_broken;
}

int haproxy_put_certificate(const char *dir, const char *name, struct tt_str pem,
                            const char *checked, struct tt_err *err)
{
    static const char check[] = "frontend check\n    timeout client 1s\n"
                                "    bind 127.0.0.1:443 ssl crt candidate\n";
    static const char *const argv[] = {"haproxy", "-c", "-f", "check.cfg", NULL};
    char path[HAPROXY_PATH_SIZE];
    if (has_content(dir, name, pem)) {
        return TT_OK;
    }
    if (pem.len > RUNTIME_PAYLOAD_MAX && limit_draining(dir) >= DRAINING_FOR_CERTIFICATES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "it needs a reload, and too many processes are draining");
    }
    if (has_content(dir, checked, pem)) {
        return haproxy_put_file(dir, name, pem, err);
    }
    int r = haproxy_put_file(dir, "check.cfg", tt_str_c(check), err);
    if (r == TT_OK) {
        r = write_file(dir, "candidate", pem, err);
    }
    if (r == TT_OK) {
        r = run(dir, argv, err);
        (void)unlink(haproxy_path(dir, "candidate", path)); /* the next check would replace it */
    }
    if (r == TT_EINVALID && is_check_broken(dir, argv)) {
        return TT_WRAP(err, TT_EUNAVAILABLE, "HAProxy cannot check any certificate");
    }
    return r == TT_OK ? haproxy_put_file(dir, name, pem, err) : r;
}

size_t haproxy_certificate_memory(const char *dir, const char *name)
{
    char path[HAPROXY_PATH_SIZE];
    struct tt_buf pem = {0};
    int r = tt_file_read(haproxy_path(dir, name, path), INGRESS_FILE_SIZE_MAX, &pem, NULL);
    size_t memory = tt_pem_chain_memory(r == TT_OK ? tt_buf_view(&pem) : TT_STR(""));
    tt_pki_buf_wipe(&pem);
    return memory;
}

int haproxy_prepare(const char *dir, struct tt_err *err)
{
    const struct tt_pki_subject subject = {.role = TT_IDENTITY_SERVER,
                                           .name = "default",
                                           .hosts = "ingress.invalid",
                                           .validity_s = TT_PKI_CA_VALIDITY_S_DEFAULT};
    char path[HAPROXY_PATH_SIZE];
    int r = tt_dir_create(haproxy_path(dir, "empty", path), DIR_MODE, err);
    if (r != TT_OK || tt_path_exists(haproxy_path(dir, INGRESS_SELF_SIGNED_CERTIFICATE, path))) {
        return r;
    }
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real());
    TT_AUTO(tt_pki_ca) ca = NULL; /* discarded, so that nothing can trust the certificate */
    TT_AUTO_BUF struct tt_buf pem = {0};
    struct tt_buf key = {0};
    r = tt_pki_ca_new("ingress.invalid", now_ms, 0, &ca, err);
    if (r == TT_OK) {
        r = tt_pki_issue(ca, &subject, now_ms, &pem, &key, err);
    }
    if (r == TT_OK) {
        tt_buf_str(&pem, tt_buf_view(&key));
        r = haproxy_put_file(dir, INGRESS_SELF_SIGNED_CERTIFICATE, tt_buf_view(&pem), err);
    }
    tt_pki_buf_wipe(&key);
    return r;
}
