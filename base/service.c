/* Sends each notification as one datagram to NOTIFY_SOCKET. */
#include "base/service.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"

static int send_state(const char *socket_path, const char *state, struct tt_err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t size = strlen(socket_path);
    bool is_abstract = socket_path[0] == '@';
    if ((socket_path[0] != '/' && !is_abstract) || size >= sizeof address.sun_path) {
        return TT_FAIL(err, TT_EBADREQUEST, "NOTIFY_SOCKET is not a valid socket path");
    }
    memcpy(address.sun_path, socket_path, size);
    if (is_abstract) {
        address.sun_path[0] = '\0';
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "socket");
    }
    socklen_t length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size);
    ssize_t sent =
        sendto(fd, state, strlen(state), MSG_NOSIGNAL, (const struct sockaddr *)&address, length);
    int r = sent < 0 ? TT_FAIL_ERRNO(err, errno, "send \"%s\"", state) : TT_OK;
    (void)close(fd); /* nothing is buffered */
    return r;
}

void tt_service_notify(const char *state)
{
    struct tt_err err;
    const char *socket_path = getenv("NOTIFY_SOCKET");
    tt_err_init(&err);
    if (socket_path != NULL && send_state(socket_path, state, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "service", "cannot notify the service manager", TT_F_ERR(&err));
    }
}

/* Runs on its own thread, because the main thread blocks while it joins the others. */
static void *enforce_deadline(void *ctx)
{
    uintptr_t timeout_s = (uintptr_t)ctx;
    struct timespec remaining = {.tv_sec = (time_t)timeout_s};
    while (nanosleep(&remaining, &remaining) != 0 && errno == EINTR) {
    }
    TT_LOG(TT_LOG_ERROR, "service", "shutdown timed out because a thread has not stopped; exiting",
           TT_F_U64("timeout_s", timeout_s));
    _exit(EX_SOFTWARE);
}

void tt_service_start_shutdown_deadline(unsigned timeout_s)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, enforce_deadline, (void *)(uintptr_t)timeout_s) != 0 ||
        pthread_detach(thread) != 0) {
        TT_LOG(TT_LOG_WARN, "service", "cannot start the shutdown deadline");
    }
}
