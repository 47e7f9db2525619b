/* Browsers open connections that they never use and request icons, and any local process can
 * connect. All connections are therefore read concurrently, and only a request with the expected
 * state ends the wait. */
#include "ctl/auth/browser.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "lib/http/uri.h"

#ifndef __GLIBC__
extern char **environ;
#endif
#ifdef __APPLE__
#define OPENER "open"
#else
#define OPENER "xdg-open"
#endif

enum { CONNECTIONS_MAX = 8, REQUEST_SIZE_MAX = 32 << 10, WAIT_MS = 300000 };

static void start_browser(const char *url)
{
    const char *browser = getenv("BROWSER");
    TT_AUTO_FREE char *program = tt_xstrdup(browser && browser[0] != '\0' ? browser : OPENER);
    TT_AUTO_FREE char *argument = tt_xstrdup(url);
    char *argv[] = {program, argument, NULL};
    posix_spawn_file_actions_t actions;
    pid_t pid;
    if (posix_spawn_file_actions_init(&actions) != 0) {
        return;
    }
    /* kubectl reads a plugin's output until every process that has inherited it exits. */
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        (void)posix_spawn_file_actions_addopen(&actions, fd, "/dev/null", O_RDWR, 0);
    }
    (void)posix_spawnp(&pid, argv[0], &actions, NULL, argv, environ);
    (void)posix_spawn_file_actions_destroy(&actions);
}

void ctl_browser_open(const char *url)
{
    if (strncmp(url, "https://", 8) == 0 || strncmp(url, "http://", 7) == 0) {
        start_browser(url);
    }
}

char *ctl_browser_open_secret(const char *url)
{
    /* Browsers that are packaged as snaps can read the home directory, except for hidden files, but
     * have a private /tmp. */
    const char *folders[] = {getenv("HOME"), "/tmp"};
    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++) {
        TT_AUTO_FREE char *path =
            tt_xasprintf("%s/tutti-console-XXXXXX.html", folders[i] != NULL ? folders[i] : "/tmp");
        int fd = mkstemps(path, sizeof ".html" - 1); /* creates it with mode 0600 */
        if (fd >= 0) {
            (void)dprintf(fd,
                          "<!doctype html><meta http-equiv=refresh content=\"0;url=%s\">"
                          "<title>tutti</title>\n",
                          url);
            (void)close(fd);
            start_browser(path);
            return TT_TAKE(path);
        }
    }
    return NULL;
}

int ctl_redirect_listen(uint16_t *port, int *ret_fd, struct tt_err *err)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(*port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int on = 1, fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || fcntl(fd, F_SETFD, FD_CLOEXEC) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, (struct sockaddr *)&address, size) != 0 || listen(fd, CONNECTIONS_MAX) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
        int r = TT_FAIL_ERRNO(err, errno, "listen on 127.0.0.1:%u for the browser", *port);
        (void)close(fd);
        return r;
    }
    *port = ntohs(address.sin_port);
    *ret_fd = fd;
    return TT_OK;
}

/* Parses "GET /callback?QUERY HTTP/1.1", and reports whether the query has this state. */
static bool is_redirect(struct tt_str request, const char *state, struct tt_arena *arena,
                        struct tt_query *ret_query)
{
    struct tt_str prefix = TT_STR("GET /callback?"), text;
    struct tt_str rest = tt_str_skip(request, prefix.len);
    if (!tt_str_starts(request, prefix) || !tt_str_cut(&rest, ' ', &text)) {
        return false;
    }
    char *copy = tt_arena_strndup(arena, text.ptr, text.len);
    const struct tt_str *given =
        copy != NULL && tt_query_parse(tt_str(copy, text.len), arena, ret_query, NULL) == TT_OK
            ? tt_query_get(ret_query, "state")
            : NULL;
    return given != NULL && tt_str_eq_c(*given, state);
}

/* Reads from a connection, and closes it once it is done. Returns true for the redirect. */
static bool serve(struct pollfd *connection, struct tt_buf *request, const char *state,
                  struct tt_arena *arena, struct tt_query *ret_query)
{
    char chunk[4096];
    ssize_t size = read(connection->fd, chunk, sizeof chunk);
    tt_buf_append(request, chunk, size > 0 ? (size_t)size : 0);
    bool is_complete = tt_str_find_str(tt_buf_view(request), TT_STR("\r\n\r\n")) >= 0;
    if (size > 0 && tt_buf_ok(request) && !is_complete) {
        return false;
    }
    bool found = is_complete && is_redirect(tt_buf_view(request), state, arena, ret_query);
    const char *response = found ? "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n"
                                   "You can close this tab. The terminal shows the result.\n"
                                 : "HTTP/1.0 404 Not Found\r\n\r\n";
    (void)send(connection->fd, response, strlen(response), MSG_NOSIGNAL); /* only informative */
    (void)close(connection->fd);
    connection->fd = -1;
    return found;
}

static bool await_redirect(int fd, const char *state, struct tt_arena *arena,
                           struct tt_query *ret_query)
{
    struct pollfd fds[CONNECTIONS_MAX + 1] = {[CONNECTIONS_MAX] = {.fd = fd, .events = POLLIN}};
    struct tt_buf requests[CONNECTIONS_MAX];
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        fds[i] = (struct pollfd){.fd = -1, .events = POLLIN};
        tt_buf_init(&requests[i], REQUEST_SIZE_MAX);
    }
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS;
    bool found = false;
    for (size_t accepted = 0; !found && tt_clock_ms(tt_clock_real()) < deadline_ms;) {
        if (poll(fds, CONNECTIONS_MAX + 1, 1000) <= 0) {
            continue;
        }
        for (size_t i = 0; i < CONNECTIONS_MAX && !found; i++) {
            found = fds[i].revents != 0 && serve(&fds[i], &requests[i], state, arena, ret_query);
        }
        if (fds[CONNECTIONS_MAX].revents != 0) { /* the new connection replaces the oldest */
            size_t slot = accepted++ % CONNECTIONS_MAX;
            (void)close(fds[slot].fd);
            fds[slot].fd = accept(fd, NULL, NULL);
            tt_buf_reset(&requests[slot]);
        }
    }
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        (void)close(fds[i].fd);
        tt_buf_fini(&requests[i]);
    }
    return found;
}

int ctl_redirect_receive(int fd, const char *state, struct tt_arena *arena, struct tt_str *ret_code,
                         struct tt_err *err)
{
    struct tt_query query;
    if (!await_redirect(fd, state, arena, &query)) {
        return TT_FAIL(err, TT_ETIMEOUT,
                       "the browser did not return within five minutes; if it runs on another "
                       "machine, use --device");
    }
    const struct tt_str *code = tt_query_get(&query, "code"), *why = tt_query_get(&query, "error");
    if (code == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the provider refused the sign-in: %.*s",
                       TT_STR_ARG(why != NULL ? *why : TT_STR("no reason")));
    }
    *ret_code = *code;
    return TT_OK;
}
