/* The kernel hands over a connection only when its request has arrived (TCP_DEFER_ACCEPT), and the
 * response does not depend on the request. The server therefore keeps no connection open, and slow
 * clients cannot occupy it. */
#include "agent/network/proxy/health.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <unistd.h>

#include "model/kinds/network/service_address.h"

enum {
    ORIGINAL_DESTINATION = 80, /* SO_ORIGINAL_DST, whose header conflicts with netinet/in.h */
    REQUEST_WAIT_S = 5,
    BACKLOG = 128,
    ACCEPTS_MAX = 16,
    TEXT_SIZE = 4096
};

static const struct service *service_of(const struct services *services, int fd)
{
    struct sockaddr_in original = {.sin_port = 0};
    socklen_t size = sizeof original;
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    if (getsockopt(fd, IPPROTO_IP, ORIGINAL_DESTINATION, &original, &size) != 0) {
        return NULL;
    }
    while (tt_map_next(services->all, &cursor, &key, &value)) {
        const struct service *service = value;
        if (service->external.health_port == ntohs(original.sin_port)) {
            return service;
        }
    }
    return NULL;
}

static void respond(const struct services *services, const struct service *service, int fd)
{
    struct endpoint_cursor cursor = {.service = service};
    const struct endpoint *endpoint;
    struct tt_str ns = TT_STR(""), name = tt_str_c(service->key);
    char body[TEXT_SIZE / 4], text[TEXT_SIZE];
    size_t count = 0;
    while ((endpoint = endpoint_next(&cursor)) != NULL) {
        count += endpoint->is_ready && endpoint->node == services->node ? 1 : 0;
    }
    TT_IGNORE(tt_str_cut(&name, '/', &ns)); /* every key has a slash */
    /* Closing a socket with unread data would reset the connection. */
    (void)recv(fd, text, sizeof text, 0);
    int body_size = snprintf(body, sizeof body,
                             "{\"service\":{\"namespace\":\"%.*s\",\"name\":\"%.*s\"},"
                             "\"localEndpoints\":%zu,\"serviceProxyHealthy\":true}\n",
                             TT_STR_ARG(ns), TT_STR_ARG(name), count);
    int size = snprintf(text, sizeof text,
                        "HTTP/1.1 %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n"
                        "X-Load-Balancing-Endpoint-Weight: %zu\r\nConnection: close\r\n\r\n%s",
                        count > 0 ? "200 OK" : "503 Service Unavailable", body_size, count, body);
    (void)send(fd, text, (size_t)size, MSG_NOSIGNAL); /* the client checks again */
}

static void readable(uv_poll_t *poll, int status, int events)
{
    const struct health_server *server = TT_CONTAINER_OF(poll, struct health_server, poll);
    (void)status, (void)events; /* accept4 reports errors */
    for (int i = 0; i < ACCEPTS_MAX; i++) {
        int fd = accept4(server->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0) {
            return;
        }
        const struct service *service = service_of(server->services, fd);
        if (service != NULL) {
            respond(server->services, service, fd);
        }
        (void)close(fd); /* the kernel sends what is left */
    }
}

int health_server_open(struct health_server *server, struct tt_loop *loop,
                       const struct services *services, struct tt_err *err)
{
    const struct sockaddr_in at = {.sin_family = AF_INET,
                                   .sin_port = htons(TT_HEALTH_CHECK_PORT),
                                   .sin_addr.s_addr = htonl(services->gateway)};
    const int on = 1, wait_s = REQUEST_WAIT_S;
    if (server->services != NULL) {
        return TT_OK;
    }
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &wait_s, sizeof wait_s) != 0 ||
        bind(fd, (const struct sockaddr *)&at, sizeof at) != 0 || listen(fd, BACKLOG) != 0) {
        int r =
            TT_FAIL_ERRNO(err, errno, "listen for health checks on port %d", TT_HEALTH_CHECK_PORT);
        if (fd >= 0) {
            (void)close(fd); /* unused */
        }
        return r;
    }
    int r = uv_poll_init(tt_loop_uv(loop), &server->poll, fd);
    TT_ASSERT(r == 0);
    (void)uv_poll_start(&server->poll, UV_READABLE, readable); /* the descriptor is new */
    server->fd = fd;
    server->services = services;
    return TT_OK;
}

void health_server_close(struct health_server *server)
{
    if (server->services != NULL) {
        uv_close((uv_handle_t *)&server->poll, NULL);
        (void)close(server->fd); /* no longer polled */
        server->services = NULL;
    }
}
