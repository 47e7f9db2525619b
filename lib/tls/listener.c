#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "base/log.h"
#include "lib/tls/address.h"
#include "lib/tls/stream.h"

/* Happy path: bind (with SO_REUSEPORT if shared) and listen. On each readable event, accept a
 * bounded number of sockets and pass each to `accepted`, which takes ownership of the descriptor.
 * Failure modes: when descriptors or memory run out, connections stay in the kernel's backlog and
 * polling pauses, so that the level-triggered event does not spin. A connection that was closed
 * before accept is skipped. The listener is freed only after both handles are closed. */

enum {
    BACKLOG = 1024,        /* peers would time out in a longer queue */
    BACKLOG_SHARED = 4096, /* API: must absorb the abandoned connections of a flood */
    ACCEPT_BATCH = 32,
    ATTEMPT_BATCH = 512,
    RETRY_MS = 50,
    DEFER_ACCEPT_S = 10
};

struct tt_tls_listener {
    uv_poll_t poll;
    struct tt_timer retry; /* runs while polling is paused after an accept error */
    struct tt_loop *loop;  /* borrowed */
    int fd;                /* owned */
    uint16_t port;         /* bound port */
    uint32_t handle_count; /* open handles; the listener is freed at 0 */
    bool closing;
    /* takes ownership of fd; `remote` is the borrowed address text */
    void (*accepted)(void *ctx, int fd, const char *remote);
    void *ctx;
    void (*closed)(void *closed_ctx); /* may be NULL */
    void *closed_ctx;
};

static void on_readable(uv_poll_t *poll, int status, int events);

static void polling_start(struct tt_tls_listener *listener)
{
    int r = uv_poll_start(&listener->poll, UV_READABLE, on_readable);
    TT_ASSERT(r == 0); /* fails only on a closing handle */
}

static void on_retry(struct tt_timer *timer)
{
    polling_start(TT_CONTAINER_OF(timer, struct tt_tls_listener, retry));
}

/* Reports whether the peer has already closed the connection. Must be cheap, because a flood leaves
 * thousands of these behind. */
static bool peer_has_closed(int fd)
{
    char byte;
    return recv(fd, &byte, sizeof byte, MSG_PEEK | MSG_DONTWAIT) == 0;
}

/* Accepts one connection and increments *count if it was passed to the owner. Returns false to end
 * the batch. */
static bool accept_one(struct tt_tls_listener *listener, unsigned *count)
{
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof address;
    int fd =
        accept4(listener->fd, (struct sockaddr *)&address, &size, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd >= 0 && peer_has_closed(fd)) {
        (void)close(fd); /* the peer has disconnected */
        return true;
    }
    if (fd >= 0) {
        char remote[TT_REMOTE_SIZE];
        ++*count;
        tt_address_format(&address, remote);
        listener->accepted(listener->ctx, fd, remote);
        return true;
    }
    if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
        struct tt_err err;
        tt_err_init(&err);
        (void)TT_FAIL_ERRNO(&err, errno, "accept"); /* used only for the log line */
        TT_LOG(TT_LOG_WARN, "tls", "cannot accept connections", TT_F_ERR(&err));
        (void)uv_poll_stop(&listener->poll); /* cannot fail */
        tt_timer_start(&listener->retry, RETRY_MS, 0);
        return false;
    }
    return errno == EINTR || errno == ECONNABORTED; /* EAGAIN: the backlog is empty */
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct tt_tls_listener *listener = poll->data;
    (void)status; /* accept reports any error */
    (void)events;
    tt_loop_mark(listener->loop, "accept");
    unsigned count = 0;
    for (int i = 0; i < ATTEMPT_BATCH && count < ACCEPT_BATCH && !listener->closing; i++) {
        if (!accept_one(listener, &count)) {
            return;
        }
    }
}

/* Leaves connections in the kernel until the client, which sends first in TLS, has sent data. Idle
 * connections cost far less there. Best effort: above its own limits the kernel delivers them
 * anyway. */
static void defer_accept(int fd)
{
    int seconds = DEFER_ACCEPT_S;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds, sizeof seconds);
}

/* Opens a listening socket. Sets *ret_fd as soon as the socket exists, even if a later step
 * fails. */
static int open_socket(const struct tt_tls_listener_config *config, int *ret_fd, uint16_t *ret_port,
                       struct tt_err *err)
{
    struct sockaddr_storage address;
    int one = 1;
    if (!tt_address_parse(config->host, config->port, &address)) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s is not a numeric address", config->host);
    }
    int fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create a socket");
    }
    *ret_fd = fd;
    socklen_t size = tt_address_size(&address);
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) != 0 ||
        (config->shared && setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &one, sizeof one) != 0) ||
        bind(fd, (struct sockaddr *)&address, size) != 0 ||
        listen(fd, config->shared ? BACKLOG_SHARED : BACKLOG) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
        return TT_FAIL_ERRNO(err, errno, "listen on %s port %u", config->host,
                             (unsigned)config->port);
    }
    defer_accept(fd);
    *ret_port = tt_address_port(&address);
    return 0;
}

int tt_tls_port_check(const char *host, uint16_t port, struct tt_err *err)
{
    const struct tt_tls_listener_config config = {.host = host, .port = port};
    int fd = -1;
    uint16_t bound;
    int r = open_socket(&config, &fd, &bound, err);
    if (fd >= 0) {
        (void)close(fd); /* no connection was accepted */
    }
    return r;
}

int tt_tls_listener_new(const struct tt_tls_listener_config *config,
                        struct tt_tls_listener **ret_listener, struct tt_err *err)
{
    struct tt_tls_listener *listener = TT_NEW(struct tt_tls_listener);
    listener->loop = config->loop;
    listener->accepted = config->accepted;
    listener->ctx = config->ctx;
    listener->fd = -1;
    int r = open_socket(config, &listener->fd, &listener->port, err);
    if (r == 0) {
        int uv = uv_poll_init(tt_loop_uv(listener->loop), &listener->poll, listener->fd);
        r = uv != 0 ? TT_FAIL_UV(err, uv, "watch a listening socket") : 0;
    }
    if (r != 0) {
        if (listener->fd >= 0) {
            (void)close(listener->fd);
        }
        tt_free(listener);
        return r;
    }
    listener->poll.data = listener;
    tt_timer_init(&listener->retry, listener->loop, on_retry);
    listener->handle_count = 2;
    polling_start(listener);
    *ret_listener = listener;
    return 0;
}

uint16_t tt_tls_listener_port(const struct tt_tls_listener *listener)
{
    return listener->port;
}

static void handle_closed(struct tt_tls_listener *listener)
{
    TT_ASSERT(listener->handle_count > 0 && listener->closing);
    if (--listener->handle_count > 0) {
        return;
    }
    if (listener->closed != NULL) {
        listener->closed(listener->closed_ctx);
    }
    tt_free(listener);
}

static void on_poll_closed(uv_handle_t *handle)
{
    handle_closed(handle->data);
}

static void on_retry_closed(struct tt_timer *timer)
{
    handle_closed(TT_CONTAINER_OF(timer, struct tt_tls_listener, retry));
}

void tt_tls_listener_close(struct tt_tls_listener *listener, void (*closed)(void *ctx), void *ctx)
{
    TT_ASSERT(!listener->closing);
    listener->closing = true;
    listener->closed = closed;
    listener->closed_ctx = ctx;
    uv_close((uv_handle_t *)&listener->poll, on_poll_closed);
    tt_timer_close(&listener->retry, on_retry_closed);
    (void)close(listener->fd);
}
