/* Each listener accepts local connections, which become streams of one link to the pod.
 *
 * Back-pressure: no connection is read while the link is full, and the link is paused while any
 * connection has too much unwritten data. */
#include "ctl/pods/forward.h"

#include <signal.h>
#include <stdio.h>

#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "ctl/pods/link.h"
#include "lib/tls/address.h"

enum { MAILBOX_MAX = 16, READ_SIZE = 32 << 10, BACKLOG = 64, WRITE_QUEUE_MAX = 1 << 20 };

struct forwarding {
    struct ctl_link link;              /* the connection to the pod */
    const struct ctl_forward *forward; /* borrowed */
    struct tt_loop *loop;              /* owned; runs on the caller's thread */
    struct listener {
        uv_tcp_t tcp; /* valid while is_open */
        struct forwarding *forwarding;
        uint16_t remote;                /* port in the pod */
        bool is_open;                   /* the handle must be closed */
    } listeners[CTL_FORWARD_PORTS_MAX]; /* one per port */
    uv_signal_t signals[2];             /* SIGINT, SIGTERM */
    struct tt_list connections;         /* list of struct connection */
    uint32_t next_id;                   /* next stream ID; always odd */
    uint32_t request;                   /* request ID of the next connection */
    bool is_paused;                     /* the link is paused for a slow connection */
    bool is_interrupted;                /* stopped by a signal, which is not an error */
    struct tt_err err;                  /* code 0: no error */
    char read[READ_SIZE];               /* read buffer shared by all connections */
};
struct connection {
    struct tt_list link; /* in forwarding->connections */
    struct forwarding *forwarding;
    uv_tcp_t tcp;       /* the local client */
    uint32_t status_id; /* error stream ID; the data stream is ID + 2 */
    bool is_closing;    /* freed once the handle is closed */
    bool is_eof;        /* the client has sent EOF */
};
struct write {
    uv_write_t uv;
    struct tt_bytes *data; /* the data being written */
};

/* ---- connections ---- */

static void connection_closed(uv_handle_t *handle)
{
    struct connection *connection = handle->data;
    tt_free(connection);
}

static void connection_close(struct connection *connection)
{
    if (!connection->is_closing) {
        connection->is_closing = true;
        tt_list_remove(&connection->link);
        uv_close((uv_handle_t *)&connection->tcp, connection_closed);
    }
}

static void on_alloc(uv_handle_t *handle, size_t size, uv_buf_t *buf)
{
    const struct connection *connection = handle->data;
    (void)size;
    *buf = uv_buf_init(connection->forwarding->read, READ_SIZE);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    struct connection *connection = stream->data;
    struct forwarding *forwarding = connection->forwarding;
    if (size == 0) {
        return;
    }
    connection->is_eof = size < 0;
    ctl_link_send(&forwarding->link, connection->status_id + 2,
                  tt_str(buf->base, size > 0 ? (size_t)size : 0), size < 0);
    if (size < 0 || ctl_link_is_full(&forwarding->link)) {
        (void)uv_read_stop(stream); /* cannot fail */
    }
    if (size < 0 && size != UV_EOF) {
        connection_close(connection);
    }
}

/* Resumes reading from the connections once the link accepts more data. */
static void link_writable(struct ctl_link *link)
{
    struct forwarding *forwarding = TT_CONTAINER_OF(link, struct forwarding, link);
    struct tt_list *node = forwarding->connections.next;
    for (; node != &forwarding->connections; node = node->next) {
        struct connection *connection = TT_CONTAINER_OF(node, struct connection, link);
        if (!connection->is_eof) {
            /* Fails only if already reading. */
            (void)uv_read_start((uv_stream_t *)&connection->tcp, on_alloc, on_read);
        }
    }
}

static bool has_slow_connection(const struct forwarding *forwarding)
{
    bool slow = false;
    const struct tt_list *node = forwarding->connections.next;
    for (; node != &forwarding->connections && !slow; node = node->next) {
        const struct connection *connection = TT_CONTAINER_OF(node, const struct connection, link);
        slow =
            uv_stream_get_write_queue_size((const uv_stream_t *)&connection->tcp) > WRITE_QUEUE_MAX;
    }
    return slow;
}

static void update_backpressure(struct forwarding *forwarding)
{
    bool slow = has_slow_connection(forwarding);
    if (slow != forwarding->is_paused && forwarding->link.tunnel != NULL) {
        forwarding->is_paused = slow;
        tt_http_tunnel_pause(forwarding->link.tunnel, slow);
    }
}

static void on_written(uv_write_t *uv, int status)
{
    struct write *write = uv->data;
    struct connection *connection = uv->handle->data;
    tt_bytes_unref(write->data);
    tt_free(write);
    if (status < 0) {
        connection_close(connection);
    }
    update_backpressure(connection->forwarding);
}

static void write_to(struct connection *connection, struct tt_str bytes)
{
    struct write *write = TT_NEW(struct write);
    uint8_t *data = NULL;
    write->data = tt_bytes_new_uninit(bytes.len, &data);
    write->uv.data = write;
    memcpy(data, bytes.ptr, bytes.len);
    uv_buf_t part = uv_buf_init((char *)data, (unsigned)bytes.len);
    int r = uv_write(&write->uv, (uv_stream_t *)&connection->tcp, &part, 1, on_written);
    if (r < 0) {
        tt_bytes_unref(write->data);
        tt_free(write);
        connection_close(connection);
    }
}

static void on_shutdown(uv_shutdown_t *shutdown, int status)
{
    struct connection *connection = shutdown->handle->data;
    (void)status; /* closed regardless of the result */
    tt_free(shutdown);
    connection_close(connection);
}

/* Closes the connection after its pending writes, once the pod has ended the stream. */
static void finish(struct connection *connection)
{
    uv_shutdown_t *shutdown = TT_NEW(uv_shutdown_t);
    if (uv_shutdown(shutdown, (uv_stream_t *)&connection->tcp, on_shutdown) < 0) {
        tt_free(shutdown);
        connection_close(connection);
    }
}

static void on_connection(uv_stream_t *server, int status)
{
    struct listener *listener = server->data;
    struct forwarding *forwarding = listener->forwarding;
    struct connection *connection = TT_NEW(struct connection);
    char port[8];
    char request[16];
    (void)status; /* uv_accept reports the same error */
    /* Cannot fail: no socket yet. */
    (void)uv_tcp_init(tt_loop_uv(forwarding->loop), &connection->tcp);
    connection->tcp.data = connection;
    connection->forwarding = forwarding;
    connection->status_id = forwarding->next_id;
    tt_list_push_back(&forwarding->connections, &connection->link);
    if (uv_accept(server, (uv_stream_t *)&connection->tcp) < 0 || !forwarding->link.is_open ||
        uv_read_start((uv_stream_t *)&connection->tcp, on_alloc, on_read) < 0) {
        connection_close(connection);
        return;
    }
    forwarding->next_id += 4;
    (void)snprintf(port, sizeof port, "%u", (unsigned)listener->remote);
    (void)snprintf(request, sizeof request, "%u", (unsigned)forwarding->request++);
    struct tt_http_header headers[] = {{TT_STR("streamtype"), TT_STR("error")},
                                       {TT_STR("port"), tt_str_c(port)},
                                       {TT_STR("requestid"), tt_str_c(request)}};
    ctl_link_stream(&forwarding->link, connection->status_id, headers, 3);
    ctl_link_send(&forwarding->link, connection->status_id, TT_STR(""), true);
    headers[0].value = TT_STR("data");
    ctl_link_stream(&forwarding->link, connection->status_id + 2, headers, 3);
}

/* ---- the link ---- */

static struct connection *find(const struct forwarding *forwarding, uint32_t id)
{
    struct tt_list *node = forwarding->connections.next;
    for (; node != &forwarding->connections; node = node->next) {
        struct connection *connection = TT_CONTAINER_OF(node, struct connection, link);
        if (id == connection->status_id || id == connection->status_id + 2) {
            return connection;
        }
    }
    return NULL;
}

static void link_event(struct ctl_link *link, const struct tt_spdy_event *event)
{
    struct forwarding *forwarding = TT_CONTAINER_OF(link, struct forwarding, link);
    struct connection *connection = find(forwarding, event->id);
    if (connection == NULL || event->kind == TT_SPDY_REPLY) {
        return;
    }
    bool is_status = event->id == connection->status_id;
    if (event->kind == TT_SPDY_RESET) {
        connection_close(connection);
    } else if (is_status && event->bytes.len > 0) {
        ctl_print_to(stderr, "%.*s\n", TT_STR_ARG(event->bytes));
        connection_close(connection);
    } else if (!is_status && event->bytes.len > 0) {
        write_to(connection, event->bytes);
        update_backpressure(forwarding);
    }
    if (!is_status && event->is_end && !connection->is_closing) {
        finish(connection);
    }
}

static int listen_on(struct forwarding *forwarding, size_t index, struct tt_err *err)
{
    const struct ctl_forward *forward = forwarding->forward;
    const struct ctl_forward_port *port = &forward->ports[index];
    struct listener *listener = &forwarding->listeners[index];
    struct sockaddr_storage address;
    int size = sizeof address;
    if (!tt_address_parse(forward->address, port->local, &address)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--address %s is not a numeric IP address",
                       forward->address);
    }
    /* Cannot fail: no socket yet. */
    (void)uv_tcp_init(tt_loop_uv(forwarding->loop), &listener->tcp);
    listener->tcp.data = listener;
    listener->forwarding = forwarding;
    listener->remote = port->remote;
    listener->is_open = true;
    int r = uv_tcp_bind(&listener->tcp, (const struct sockaddr *)&address, 0);
    r = r < 0 ? r : uv_listen((uv_stream_t *)&listener->tcp, BACKLOG, on_connection);
    r = r < 0 ? r : uv_tcp_getsockname(&listener->tcp, (struct sockaddr *)&address, &size);
    if (r < 0) {
        r = TT_FAIL_UV(err, r, "listen");
        return TT_WRAP(err, r, "%s:%u", forward->address, (unsigned)port->local);
    }
    char text[TT_REMOTE_SIZE];
    tt_address_format(&address, text);
    ctl_print("Forwarding from %s -> %u\n", text, (unsigned)port->remote);
    return TT_OK;
}

static void link_opened(struct ctl_link *link)
{
    struct forwarding *forwarding = TT_CONTAINER_OF(link, struct forwarding, link);
    int r = TT_OK;
    for (size_t i = 0; i < forwarding->forward->port_count && r == TT_OK; i++) {
        r = listen_on(forwarding, i, &forwarding->err);
    }
    (void)fflush(stdout); /* scripts wait for this line; errors show at exit */
    if (r != TT_OK) {
        ctl_link_close(link);
    }
}

static void link_closed(struct ctl_link *link, const struct tt_err *err)
{
    struct forwarding *forwarding = TT_CONTAINER_OF(link, struct forwarding, link);
    if (forwarding->err.code == TT_OK && !forwarding->is_interrupted) {
        if (err != NULL) {
            forwarding->err = *err;
        } else {
            (void)TT_FAIL(&forwarding->err, TT_ECLOSED, "lost connection to pod");
        }
    }
    tt_loop_stop(forwarding->loop);
}

/* ---- the loop ---- */

static void on_signal(uv_signal_t *handle, int signum)
{
    struct forwarding *forwarding = handle->data;
    (void)signum;
    forwarding->is_interrupted = true;
    ctl_link_close(&forwarding->link);
}

static void on_start(void *ctx)
{
    static const int numbers[] = {SIGINT, SIGTERM};
    struct forwarding *forwarding = ctx;
    for (size_t i = 0; i < 2; i++) {
        (void)uv_signal_init(tt_loop_uv(forwarding->loop), &forwarding->signals[i]);
        forwarding->signals[i].data = forwarding;
        /* Cannot fail for these signals. */
        (void)uv_signal_start(&forwarding->signals[i], on_signal, numbers[i]);
    }
    forwarding->link = (struct ctl_link){.loop = forwarding->loop,
                                         .kubeconfig = forwarding->forward->kubeconfig,
                                         .path = forwarding->forward->path,
                                         .protocol = "portforward.k8s.io",
                                         .opened = link_opened,
                                         .event = link_event,
                                         .writable = link_writable,
                                         .closed = link_closed};
    if (ctl_link_open(&forwarding->link, &forwarding->err) != TT_OK) {
        tt_loop_stop(forwarding->loop);
    }
}

static void on_stop(void *ctx)
{
    struct forwarding *forwarding = ctx;
    for (size_t i = 0; i < 2; i++) {
        uv_close((uv_handle_t *)&forwarding->signals[i], NULL);
    }
    for (size_t i = 0; i < forwarding->forward->port_count; i++) {
        if (forwarding->listeners[i].is_open) {
            uv_close((uv_handle_t *)&forwarding->listeners[i].tcp, NULL);
        }
    }
    while (!tt_list_empty(&forwarding->connections)) {
        connection_close(TT_CONTAINER_OF(forwarding->connections.next, struct connection, link));
    }
}

int ctl_forward_run(const struct ctl_forward *forward, struct tt_err *err)
{
    struct forwarding *forwarding = TT_NEW(struct forwarding);
    const struct tt_loop_config config = {.name = "forward",
                                          .mailbox_max = MAILBOX_MAX,
                                          .on_start = on_start,
                                          .on_stop = on_stop,
                                          .ctx = forwarding};
    forwarding->forward = forward;
    forwarding->next_id = 1;
    tt_list_init(&forwarding->connections);
    tt_err_init(&forwarding->err);
    forwarding->loop = tt_loop_new(&config, err);
    int r = forwarding->loop != NULL ? TT_OK : TT_EINTERNAL;
    if (r == TT_OK) {
        tt_loop_run_here(forwarding->loop);
        r = forwarding->err.code;
        *err = forwarding->err;
    }
    tt_loop_free(forwarding->loop);
    ctl_link_fini(&forwarding->link);
    tt_free(forwarding);
    return r;
}
