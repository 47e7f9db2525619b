/* Starts the plugin with the request in $KUBERNETES_EXEC_INFO, reads its standard output and parses
 * it. The plugin shares standard error, and gets standard input only if that is a terminal, so it
 * never consumes a piped manifest. */
#include "api/client/exec_plugin.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "base/clock.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"

#ifndef __GLIBC__
extern char **environ;
#endif

enum { OUTPUT_SIZE_MAX = 1 << 20, EXIT_POLL_MS = 2 };

static size_t count_of(char *const *list)
{
    size_t count = 0;
    while (list[count] != NULL) {
        count++;
    }
    return count;
}

/* Appends "NAME=VALUE" to a NULL-terminated list, or replaces the entry that has the same name. */
static void set_variable(char **list, char *entry)
{
    size_t size = strcspn(entry, "=") + 1;
    while (*list != NULL && strncmp(*list, entry, size) != 0) {
        list++;
    }
    *list = entry;
}

/* Returns the plugin's environment. The caller frees the list, whose entries are borrowed. */
static char **build_environment(const struct tt_exec_plugin *plugin, char *info)
{
    size_t count = count_of(environ);
    char **list = tt_xcalloc(count + count_of(plugin->env) + 2, sizeof *list);
    memcpy(list, environ, count * sizeof *list);
    for (char *const *entry = plugin->env; *entry != NULL; entry++) {
        set_variable(list, *entry);
    }
    set_variable(list, info);
    return list;
}

/* Starts the plugin with `out_fd` as its standard output. Returns 0 or an errno value. */
static int spawn(const struct tt_exec_plugin *plugin, bool is_interactive, int out_fd,
                 pid_t *ret_pid)
{
    const char *cluster = plugin->cluster_json;
    TT_AUTO_FREE char *info =
        tt_xasprintf("KUBERNETES_EXEC_INFO={\"kind\":\"ExecCredential\",\"apiVersion\":\"%s\","
                     "\"spec\":{%s%s%s\"interactive\":%s}}",
                     plugin->api_version, cluster ? "\"cluster\":" : "", cluster ? cluster : "",
                     cluster ? "," : "", is_interactive ? "true" : "false");
    TT_AUTO_FREE char **environment = build_environment(plugin, info);
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t none;
    /* These calls fail only without memory. The calling thread may have blocked its signals. */
    bool ok =
        posix_spawn_file_actions_init(&actions) == 0 && posix_spawnattr_init(&attributes) == 0 &&
        sigemptyset(&none) == 0 && posix_spawnattr_setsigmask(&attributes, &none) == 0 &&
        posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK) == 0 &&
        posix_spawn_file_actions_adddup2(&actions, out_fd, STDOUT_FILENO) == 0 &&
        (is_interactive ||
         posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0) == 0);
    TT_ASSERT(ok);
    int r =
        posix_spawnp(ret_pid, plugin->argv[0], &actions, &attributes, plugin->argv, environment);
    (void)posix_spawnattr_destroy(&attributes);
    (void)posix_spawn_file_actions_destroy(&actions);
    return r;
}

/* Returns the milliseconds until the monotonic `deadline_ms`, or -1 if that is 0. */
static int time_left_ms(uint64_t deadline_ms)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    return deadline_ms == 0 ? -1 : deadline_ms > now_ms ? (int)(deadline_ms - now_ms) : 0;
}

static bool wait_readable(int fd, uint64_t deadline_ms)
{
    struct pollfd input = {.fd = fd, .events = POLLIN};
    int count;
    while ((count = poll(&input, 1, time_left_ms(deadline_ms))) < 0 && errno == EINTR) {
    }
    return count > 0;
}

/* Waits for the process to exit. Returns false if it had to be killed at the deadline. */
static bool wait_exit(pid_t pid, uint64_t deadline_ms, int *ret_status)
{
    while (time_left_ms(deadline_ms) > 0) {
        if (waitpid(pid, ret_status, WNOHANG) != 0) {
            return true;
        }
        uv_sleep(EXIT_POLL_MS);
    }
    if (deadline_ms != 0) {
        (void)kill(pid, SIGKILL); /* it may have exited */
    }
    while (waitpid(pid, ret_status, 0) < 0 && errno == EINTR) {
    }
    return deadline_ms == 0;
}

/* Reads `fd` to its end, closes it, and waits for the process. */
static int collect(pid_t pid, int fd, uint64_t timeout_ms, struct tt_buf *output,
                   struct tt_err *err)
{
    uint64_t deadline_ms = timeout_ms > 0 ? tt_clock_ms(tt_clock_real()) + timeout_ms : 0;
    char chunk[4096];
    ssize_t size;
    int status = 0;
    while (tt_buf_ok(output) && wait_readable(fd, deadline_ms) &&
           (size = read(fd, chunk, sizeof chunk)) != 0) {
        if (size < 0 && errno != EINTR) {
            break;
        }
        tt_buf_append(output, chunk, size > 0 ? (size_t)size : 0);
    }
    (void)close(fd);
    if (!wait_exit(pid, deadline_ms, &status)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "did not finish within %" PRIu64 " ms", timeout_ms);
    }
    if (!tt_buf_ok(output)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the output exceeds %d bytes", OUTPUT_SIZE_MAX);
    }
    if (WIFSIGNALED(status)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "terminated by signal %d", WTERMSIG(status));
    }
    if (WEXITSTATUS(status) != 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "failed with exit code %d", WEXITSTATUS(status));
    }
    return TT_OK;
}

static int execute(const struct tt_exec_plugin *plugin, uint64_t timeout_ms, struct tt_buf *output,
                   struct tt_err *err)
{
    bool is_interactive = plugin->interactive != TT_EXEC_NEVER && isatty(STDIN_FILENO);
    int ends[2];
    pid_t pid = 0;
    if (plugin->interactive == TT_EXEC_ALWAYS && !is_interactive) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "interactiveMode is Always, but standard input is not a terminal");
    }
    if (pipe(ends) != 0) {
        return TT_FAIL_ERRNO(err, errno, "create a pipe");
    }
    (void)fcntl(ends[0], F_SETFD, FD_CLOEXEC); /* cannot fail on an open descriptor */
    (void)fcntl(ends[1], F_SETFD, FD_CLOEXEC);
    int cause = spawn(plugin, is_interactive, ends[1], &pid);
    (void)close(ends[1]);
    if (cause == 0) {
        return collect(pid, ends[0], timeout_ms, output, err);
    }
    (void)close(ends[0]);
    if (cause == ENOENT && plugin->install_hint != NULL) {
        (void)fprintf(stderr, "%s\n", plugin->install_hint); /* too long for an error message */
    }
    return TT_FAIL(err, TT_EUNAUTHORIZED, "cannot be run: %s",
                   uv_strerror(uv_translate_sys_error(cause)));
}

static const char *text_of(yyjson_val *root, const char *dotted)
{
    const char *text = yyjson_get_str(tt_json_get(root, dotted));
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static int parse(const struct tt_exec_plugin *plugin, struct tt_arena *arena, struct tt_str output,
                 struct tt_exec_credential *ret, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, output, &doc, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the output is not an ExecCredential in JSON");
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    if (!tt_str_eq_c(tt_json_get_str(root, "apiVersion"), plugin->api_version)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the output must have the apiVersion %s, as in the kubeconfig",
                       plugin->api_version);
    }
    const char *expiry = text_of(root, "status.expirationTimestamp");
    *ret = (struct tt_exec_credential){.token = text_of(root, "status.token"),
                                       .cert_pem = text_of(root, "status.clientCertificateData"),
                                       .key_pem = text_of(root, "status.clientKeyData"),
                                       .expires_ms = UINT64_MAX};
    if (ret->token == NULL && ret->cert_pem == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the output has neither a token nor a certificate");
    }
    if (expiry != NULL && !tt_time_parse(tt_str_c(expiry), &ret->expires_ms)) {
        ret->expires_ms = UINT64_MAX; /* Go's zero time, which precedes the Unix epoch */
    }
    return TT_OK;
}

int tt_exec_plugin_run(const struct tt_exec_plugin *plugin, uint64_t timeout_ms,
                       struct tt_arena *arena, struct tt_exec_credential *ret, struct tt_err *err)
{
    struct tt_buf output;
    tt_buf_init(&output, OUTPUT_SIZE_MAX);
    int r = execute(plugin, timeout_ms, &output, err);
    if (r == TT_OK) {
        r = parse(plugin, arena, tt_buf_view(&output), ret, err);
    }
    tt_pki_buf_wipe(&output);
    return r;
}
