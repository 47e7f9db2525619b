/* Each connection has one call at a time. Responses are a few bytes, so a client whose socket
 * cannot take them at once is disconnected. */
#include "lib/http/grpc_server.h"

#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/buf.h"
#include "base/mem.h"

enum { CONNECTIONS_MAX = 64, TEXT_MAX = 8 << 10, PREFIX_SIZE = 5, SOCKET_MODE = 0600 };

struct tt_grpc_server {
    uv_pipe_t listener;
    struct tt_grpc_server_config config;
    struct tt_list connections; /* oldest first */
    size_t connection_count;
};
struct connection {
    uv_pipe_t pipe;
    struct tt_list link;
    struct tt_grpc_server *server; /* borrowed until the connection starts closing */
    nghttp2_session *session;
    struct tt_buf method, body; /* of the current call */
    char input[TEXT_MAX];
};

static void connection_closed(uv_handle_t *handle)
{
    struct connection *conn = handle->data;
    nghttp2_session_del(conn->session);
    tt_buf_fini(&conn->method);
    tt_buf_fini(&conn->body);
    tt_free(conn);
}

static void connection_close(struct connection *conn)
{
    tt_list_remove(&conn->link);
    conn->server->connection_count--;
    uv_close((uv_handle_t *)&conn->pipe, connection_closed);
}

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                        strlen(value), NGHTTP2_NV_FLAG_NONE};
}

/* Produces the empty response message and the trailers. */
static ssize_t read_response(nghttp2_session *session, int32_t stream, uint8_t *out, size_t size,
                             uint32_t *flags, nghttp2_data_source *source, void *ctx)
{
    (void)source, (void)ctx;
    const nghttp2_nv status = header("grpc-status", "0");
    if (size < PREFIX_SIZE || nghttp2_submit_trailer(session, stream, &status, 1) != 0) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    memset(out, 0, PREFIX_SIZE);
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return PREFIX_SIZE;
}

static int respond(struct connection *conn, int32_t stream)
{
    const struct tt_grpc_server_config *config = &conn->server->config;
    struct tt_str body = tt_buf_view(&conn->body);
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_buf_ok(&conn->body) && body.len >= PREFIX_SIZE && body.ptr[0] == 0
                ? config->call(config->ctx, tt_buf_view(&conn->method),
                               tt_str_skip(body, PREFIX_SIZE), &err)
                : TT_FAIL(&err, TT_EBADREQUEST, "the message is missing, compressed or too large");
    tt_buf_reset(&conn->method);
    tt_buf_reset(&conn->body);
    const nghttp2_nv headers[] = {header(":status", "200"),
                                  header("content-type", "application/grpc"),
                                  header("grpc-status", r == TT_ENOTFOUND ? "12" : "3"),
                                  header("grpc-message", r != TT_OK ? tt_err_cause(&err) : "")};
    if (r != TT_OK) {
        return nghttp2_submit_response(conn->session, stream, headers, 4, NULL);
    }
    const nghttp2_data_provider data = {.read_callback = read_response};
    return nghttp2_submit_response(conn->session, stream, headers, 2, &data);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, nghttp2_rcbuf *name,
                     nghttp2_rcbuf *value, uint8_t flags, void *ctx)
{
    struct connection *conn = ctx;
    nghttp2_vec key = nghttp2_rcbuf_get_buf(name), text = nghttp2_rcbuf_get_buf(value);
    (void)session, (void)frame, (void)flags;
    if (tt_str_eq_c(tt_str((const char *)key.base, key.len), ":path")) {
        tt_buf_reset(&conn->method);
        tt_buf_reset(&conn->body);
        tt_buf_append(&conn->method, text.base, text.len);
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes,
                   size_t size, void *ctx)
{
    struct connection *conn = ctx;
    (void)session, (void)flags, (void)stream;
    tt_buf_append(&conn->body, bytes, size);
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    (void)session;
    bool is_complete = (frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS) &&
                       (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    return is_complete ? respond(ctx, frame->hd.stream_id) : 0;
}

/* Writes the pending frames. Returns false if the connection has failed. */
static bool flush(struct connection *conn)
{
    const uint8_t *bytes;
    ssize_t size;
    while ((size = nghttp2_session_mem_send(conn->session, &bytes)) > 0) {
        const uv_buf_t buf = uv_buf_init((char *)(uintptr_t)bytes, (unsigned)size);
        if (uv_try_write((uv_stream_t *)&conn->pipe, &buf, 1) != size) {
            return false;
        }
    }
    return size == 0;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct connection *conn = handle->data;
    (void)suggested;
    *buf = uv_buf_init(conn->input, sizeof conn->input);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    struct connection *conn = stream->data;
    if (size < 0 ||
        nghttp2_session_mem_recv(conn->session, (const uint8_t *)buf->base, (size_t)size) < 0 ||
        !flush(conn)) {
        connection_close(conn);
    }
}

static bool start_session(struct connection *conn)
{
    const nghttp2_settings_entry one_call = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 1};
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) != 0) {
        return false;
    }
    nghttp2_session_callbacks_set_on_header_callback2(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    int r = nghttp2_session_server_new(&conn->session, callbacks, conn);
    nghttp2_session_callbacks_del(callbacks);
    return r == 0 && nghttp2_submit_settings(conn->session, 0, &one_call, 1) == 0 && flush(conn);
}

static void close_oldest(struct tt_grpc_server *server)
{
    connection_close(TT_CONTAINER_OF(server->connections.next, struct connection, link));
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct tt_grpc_server *server = listener->data;
    if (status != 0) {
        return;
    }
    if (server->connection_count == CONNECTIONS_MAX) {
        close_oldest(server);
    }
    struct connection *conn = TT_NEW(struct connection);
    conn->server = server;
    tt_buf_init(&conn->method, TEXT_MAX);
    tt_buf_init(&conn->body, TEXT_MAX);
    tt_list_push_back(&server->connections, &conn->link);
    server->connection_count++;
    (void)uv_pipe_init(listener->loop, &conn->pipe, 0); /* cannot fail */
    conn->pipe.data = conn;
    if (uv_accept(listener, (uv_stream_t *)&conn->pipe) != 0 || !start_session(conn) ||
        uv_read_start((uv_stream_t *)&conn->pipe, on_alloc, on_read) != 0) {
        connection_close(conn);
    }
}

int tt_grpc_server_new(const struct tt_grpc_server_config *config,
                       struct tt_grpc_server **ret_server, struct tt_err *err)
{
    if (strlen(config->path) >= sizeof((struct sockaddr_un *)NULL)->sun_path) {
        return TT_FAIL(err, TT_EBADREQUEST, "the socket path %s is too long", config->path);
    }
    struct tt_grpc_server *server = TT_NEW(struct tt_grpc_server);
    server->config = *config;
    tt_list_init(&server->connections);
    (void)uv_pipe_init(tt_loop_uv(config->loop), &server->listener, 0); /* cannot fail */
    server->listener.data = server;
    int r = uv_pipe_bind(&server->listener, config->path);
    if (r == 0) {
        r = chmod(config->path, SOCKET_MODE) != 0
                ? uv_translate_sys_error(errno)
                : uv_listen((uv_stream_t *)&server->listener, CONNECTIONS_MAX, on_connection);
    }
    if (r != 0) {
        tt_grpc_server_close(server);
        return TT_FAIL_UV(err, r, config->path);
    }
    *ret_server = server;
    return TT_OK;
}

static void listener_closed(uv_handle_t *handle)
{
    tt_free(handle->data);
}

void tt_grpc_server_close(struct tt_grpc_server *server)
{
    if (server == NULL) {
        return;
    }
    while (server->connection_count > 0) {
        close_oldest(server);
    }
    uv_close((uv_handle_t *)&server->listener, listener_closed);
}
