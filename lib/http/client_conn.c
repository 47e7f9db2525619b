/* One client connection: a byte stream and an nghttp2 session.
 *   connecting → open → draining (GOAWAY or idle: no new calls) → closing → closed
 * As in the server, nothing is written or closed inside a callback; the end of the turn flushes. A
 * call ends when its stream closes. If the connection is lost first, a call whose headers were not
 * sent fails with TT_EUNAVAILABLE (safe to retry) and the others with TT_ECLOSED. A TLS failure,
 * such as a rejected certificate, is TT_ETLS for all calls. */
#include "lib/http/client_internal.h"

#include <stdio.h>

#include "base/intmath.h"

/* Decoded bytes of the headers and trailers that each call permits, with 32 per field. One byte can
 * repeat a 4 KiB field of the HPACK table, and a peer can send any number of 1xx responses. */
enum { CALL_HEADER_BYTES_MAX = 256 << 10 };
/* Advertised to the peer. nghttp2 treats a larger field as a connection error, which fails all
 * calls on the connection, and a gRPC trailer can quote untrusted text of any length. A gRPC server
 * that knows the limit resets only the affected stream. */
enum { HEADER_LIST_SIZE_MAX = 64 << 10 };

static struct tt_http_call *call_of(nghttp2_session *session, int32_t stream_id)
{
    return nghttp2_session_get_stream_user_data(session, stream_id);
}

void http_client_conn_dirty(struct http_client_conn *conn)
{
    if (tt_list_empty(&conn->dirty_link)) {
        tt_list_push_back(&conn->client->dirty, &conn->dirty_link);
        http_client_wake(conn->client);
    }
}

void http_client_conn_abort(struct http_client_conn *conn, int code, const char *reason)
{
    if (!conn->is_aborting) {
        conn->is_aborting = true;
        conn->is_draining = true;
        (void)TT_FAIL(&conn->error, code, "%s", reason);
    }
    http_client_conn_dirty(conn);
}

/* ---- receiving ---- */

/* Ends the call if the status is invalid. nghttp2 accepts any three digits, such as 099, as a final
 * status, which a caller could relay to its own client. */
static void take_status(struct tt_http_call *call, struct tt_str value)
{
    uint64_t status;
    if (tt_str_to_u64(value, &status) && status >= 100 && status < 1000) {
        call->status = (int)status;
        return;
    }
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, TT_EPROTO, "the response has an invalid status");
    http_client_conn_detach(call);
    http_client_end_call(call, &err);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *user)
{
    (void)flags;
    struct http_client_conn *conn = user;
    size_t size = name_len + value_len + 32;
    if (size > conn->header_bytes_left) {
        http_client_conn_abort(conn, TT_ETOOLARGE, "the response's headers are too large");
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    conn->header_bytes_left -= size;
    struct tt_http_call *call = call_of(session, frame->hd.stream_id);
    if (!call || frame->hd.type != NGHTTP2_HEADERS) {
        return 0;
    }
    struct tt_str n = tt_str((const char *)name, name_len);
    struct tt_str v = tt_str((const char *)value, value_len);
    if (tt_str_eq(n, TT_STR(":status"))) {
        take_status(call, v);
    } else if (call->header && call->status >= 200) {
        call->header(call, n, v, call->headers_done);
    }
    return 0;
}

/* Credits received bytes to the connection's flow-control window, and to the stream's unless the
 * call is paused. */
static int count_read(nghttp2_session *session, int32_t stream_id, struct tt_http_call *call,
                      size_t size)
{
    if (!call || !call->is_paused) {
        return nghttp2_session_consume(session, stream_id, size);
    }
    call->unread += size;
    return nghttp2_session_consume_connection(session, size);
}

static int on_data_chunk(nghttp2_session *session, uint8_t flags, int32_t stream_id,
                         const uint8_t *data, size_t size, void *user)
{
    (void)flags;
    (void)user;
    struct tt_http_call *call = call_of(session, stream_id);
    if (count_read(session, stream_id, call, size) != 0) {
        return NGHTTP2_ERR_CALLBACK_FAILURE; /* out of memory */
    }
    if (!call) {
        return 0;
    }
    struct tt_str bytes = tt_str((const char *)data, size);
    if (call->data) {
        call->data(call, bytes);
        return 0;
    }
    tt_buf_str(&call->response, bytes);
    if (!tt_buf_ok(&call->response)) {
        struct tt_err err;
        tt_err_init(&err);
        (void)TT_FAIL(&err, TT_ETOOLARGE, "the response exceeds %zu bytes",
                      call->response.size_max);
        http_client_conn_detach(call);
        http_client_end_call(call, &err);
    }
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct http_client_conn *conn = user;
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        conn->is_draining = true;
        http_client_conn_dirty(conn);
    } else if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK)) {
        conn->ping_ms = 0;
    } else if (frame->hd.type == NGHTTP2_SETTINGS) {
        http_client_pump(conn->client); /* the peer may allow more streams now */
    }
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
        return 0;
    }
    struct tt_http_call *call = call_of(session, frame->hd.stream_id);
    if (!call) {
        return 0;
    }
    if (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) {
        call->end_seen = true;
    }
    if (frame->hd.type == NGHTTP2_HEADERS && call->status >= 200 && !call->headers_done) {
        call->headers_done = true;
        if (call->started) {
            call->started(call);
        }
    }
    return 0;
}

static int on_frame_send(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    (void)user;
    if (frame->hd.type == NGHTTP2_HEADERS) {
        struct tt_http_call *call = call_of(session, frame->hd.stream_id);
        if (call) {
            call->is_sent = true;
        }
    }
    return 0;
}

static void end_closed_stream(struct tt_http_call *call, uint32_t error_code)
{
    struct tt_err err;
    tt_err_init(&err);
    call->stream_error = error_code;
    if (call->end_seen) {
        http_client_end_call(call, NULL);
    } else if (error_code == NGHTTP2_REFUSED_STREAM) {
        (void)TT_FAIL(&err, TT_EUNAVAILABLE,
                      "the peer refused the stream without processing the request");
        http_client_end_call(call, &err);
    } else {
        (void)TT_FAIL(&err, TT_ECLOSED, "the stream was reset: %s",
                      nghttp2_http2_strerror(error_code));
        http_client_end_call(call, &err);
    }
}

static void unlink_call(struct tt_http_call *call)
{
    struct http_client_conn *conn = call->conn;
    (void)nghttp2_session_set_stream_user_data(conn->session, call->stream_id, NULL);
    call->conn = NULL;
    tt_list_remove(&call->link);
    TT_ASSERT(conn->call_count > 0);
    conn->call_count--;
    if (conn->call_count == 0) {
        conn->idle_since_ms = tt_loop_now_ms(conn->client->config.loop);
    }
    http_client_conn_dirty(conn);
}

static int on_stream_close(nghttp2_session *session, int32_t stream_id, uint32_t error_code,
                           void *user)
{
    (void)user;
    struct tt_http_call *call = call_of(session, stream_id);
    if (call) {
        unlink_call(call);
        end_closed_stream(call, error_code);
    }
    return 0;
}

/* Ends a call whose request cannot be sent because GOAWAY arrived first. Such a request never opens
 * a stream, so no stream close follows. */
static int on_frame_not_sent(nghttp2_session *session, const nghttp2_frame *frame, int error_code,
                             void *user)
{
    (void)session;
    struct http_client_conn *conn = user;
    if (frame->hd.type != NGHTTP2_HEADERS) {
        return 0;
    }
    for (struct tt_list *n = conn->calls.next; n != &conn->calls; n = n->next) {
        struct tt_http_call *call = TT_CONTAINER_OF(n, struct tt_http_call, link);
        if (call->stream_id == frame->hd.stream_id) {
            struct tt_err err;
            tt_err_init(&err);
            (void)TT_FAIL(&err, TT_EUNAVAILABLE, "request not sent: %s",
                          nghttp2_strerror(error_code));
            unlink_call(call);
            http_client_end_call(call, &err);
            return 0;
        }
    }
    return 0;
}

nghttp2_session_callbacks *http_client_callbacks(void)
{
    nghttp2_session_callbacks *cb;
    int r = nghttp2_session_callbacks_new(&cb);
    TT_ASSERT(r == 0);
    nghttp2_session_callbacks_set_on_header_callback(cb, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(cb, on_data_chunk);
    nghttp2_session_callbacks_set_on_frame_recv_callback(cb, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(cb, on_frame_send);
    nghttp2_session_callbacks_set_on_frame_not_send_callback(cb, on_frame_not_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(cb, on_stream_close);
    return cb;
}

/* ---- sending ---- */

static ssize_t read_body(nghttp2_session *session, int32_t stream_id, uint8_t *buf, size_t length,
                         uint32_t *data_flags, nghttp2_data_source *source, void *user)
{
    (void)source;
    (void)user;
    struct tt_http_call *call = call_of(session, stream_id);
    if (!call) {
        /* The call has ended; its body may be freed. */
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    struct tt_str rest = tt_str_head(tt_str_skip(call->body, call->body_sent), length);
    if (rest.len > 0) {
        memcpy(buf, rest.ptr, rest.len);
    }
    call->body_sent += rest.len;
    if (call->body_sent == call->body.len) {
        *data_flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    return (ssize_t)rest.len;
}

static size_t put(nghttp2_nv *nv, struct tt_str name, struct tt_str value)
{
    /* nghttp2 takes non-const pointers but only copies from them. */
    memcpy(&nv->name, &name.ptr, sizeof nv->name);
    memcpy(&nv->value, &value.ptr, sizeof nv->value);
    nv->namelen = name.len;
    nv->valuelen = value.len;
    nv->flags = NGHTTP2_NV_FLAG_NONE;
    return 1;
}

void http_client_conn_submit(struct http_client_conn *conn, struct tt_http_call *call)
{
    struct tt_http_client *client = conn->client;
    nghttp2_nv nv[HTTP_CLIENT_HEADERS_MAX + 5];
    char length[24];
    const char *scheme = client->config.tls ? "https" : "http";
    size_t count = put(&nv[0], TT_STR(":method"), tt_str_c(call->method));
    count += put(&nv[count], TT_STR(":scheme"), tt_str_c(scheme));
    count += put(&nv[count], TT_STR(":authority"), tt_str_c(client->authority));
    count += put(&nv[count], TT_STR(":path"), call->path);
    for (size_t i = 0; i < call->header_count; i++) {
        count += put(&nv[count], call->headers[i].name, call->headers[i].value);
    }
    if (call->body.len > 0) {
        int len = snprintf(length, sizeof length, "%zu", call->body.len);
        count += put(&nv[count], TT_STR("content-length"), tt_str(length, (size_t)len));
    }
    nghttp2_data_provider provider = {.read_callback = read_body};
    int32_t id = nghttp2_submit_request(conn->session, NULL, nv, count,
                                        call->body.len > 0 ? &provider : NULL, call);
    if (id < 0) { /* stream IDs or memory exhausted */
        struct tt_err err;
        tt_err_init(&err);
        (void)TT_FAIL(&err, TT_EUNAVAILABLE, "cannot open a stream: %s", nghttp2_strerror(id));
        conn->is_draining = true;
        http_client_end_call(call, &err);
        return;
    }
    call->stream_id = id;
    call->conn = conn;
    tt_list_push_back(&conn->calls, &call->link);
    conn->call_count++;
    conn->header_bytes_left = (size_t)conn->call_count * CALL_HEADER_BYTES_MAX;
    http_client_conn_dirty(conn);
}

void http_client_conn_resume(struct tt_http_call *call)
{
    size_t unread = call->unread;
    call->unread = 0;
    if (unread > 0 &&
        nghttp2_session_consume_stream(call->conn->session, call->stream_id, unread) != 0) {
        http_client_conn_abort(call->conn, TT_EINTERNAL, "out of memory");
    }
    http_client_conn_dirty(call->conn);
}

void http_client_conn_detach(struct tt_http_call *call)
{
    struct http_client_conn *conn = call->conn;
    (void)nghttp2_submit_rst_stream(conn->session, NGHTTP2_FLAG_NONE, call->stream_id,
                                    NGHTTP2_CANCEL);
    unlink_call(call);
}

static void fill(struct http_client_conn *conn)
{
    while (conn->stream->ops->queued(conn->stream) < HTTP_CLIENT_FILL_MAX) {
        const uint8_t *bytes;
        ssize_t size = nghttp2_session_mem_send(conn->session, &bytes);
        if (size == 0) {
            return;
        }
        struct tt_str chunk = tt_str((const char *)bytes, size > 0 ? (size_t)size : 0);
        if (size < 0 || conn->stream->ops->write(conn->stream, chunk) < 0) {
            http_client_conn_abort(conn, TT_ECLOSED, "cannot write to the connection");
            return;
        }
    }
}

void http_client_conn_flush(struct http_client_conn *conn)
{
    tt_list_remove(&conn->dirty_link);
    if (conn->is_closing) {
        return;
    }
    if (conn->is_open && !conn->is_aborting) {
        fill(conn);
        conn->stream->ops->flush(conn->stream);
        fill(conn); /* what did not fit before; `writable` continues */
        conn->stream->ops->flush(conn->stream);
    }
    if (conn->is_aborting) {
        conn->is_closing = true;
        tt_list_remove(&conn->dirty_link);
        conn->stream->ops->abort(conn->stream);
        return;
    }
    bool is_over = conn->is_open && !nghttp2_session_want_read(conn->session) &&
                   !nghttp2_session_want_write(conn->session);
    bool is_drained = conn->is_draining && conn->call_count == 0;
    if (is_over || is_drained) {
        conn->is_draining = true;
        conn->is_closing = true;
        conn->stream->ops->close(conn->stream);
    }
}

/* ---- byte stream events ---- */

static void stream_opened(void *ctx)
{
    struct http_client_conn *conn = ctx;
    conn->is_open = true;
    conn->last_read_ms = tt_loop_now_ms(conn->client->config.loop);
    conn->idle_since_ms = conn->last_read_ms;
    http_client_conn_dirty(conn);
    http_client_conn_opened(conn->client);
}

static void stream_data(void *ctx, struct tt_str bytes)
{
    struct http_client_conn *conn = ctx;
    if (conn->is_aborting) {
        return;
    }
    conn->last_read_ms = tt_loop_now_ms(conn->client->config.loop);
    conn->read_size += bytes.len;
    uint32_t read_size_max = conn->client->config.read_size_max;
    if (read_size_max > 0 && conn->read_size > read_size_max) {
        http_client_conn_abort(conn, TT_EPROTO, "the peer sent too much data");
        http_client_conn_dirty(conn);
        return;
    }
    ssize_t taken = nghttp2_session_mem_recv(conn->session, (const uint8_t *)bytes.ptr, bytes.len);
    if (taken < 0) {
        http_client_conn_abort(conn, TT_EPROTO, nghttp2_strerror((int)taken));
    }
    http_client_conn_dirty(conn);
}

static void stream_writable(void *ctx)
{
    http_client_conn_dirty(ctx);
}

static void end_lost_call(struct tt_http_call *call, const struct http_client_conn *conn,
                          const struct tt_err *err)
{
    struct tt_err end;
    tt_err_init(&end);
    char reason[256] = "";
    if (err) {
        tt_err_format(err, reason, sizeof reason);
    }
    const char *peer = conn->client->authority;
    if (err && err->code == TT_ETLS) { /* TLS 1.3 servers reject after the client's handshake */
        (void)TT_FAIL(&end, TT_ETLS, "connection to %s lost: %s", peer, reason);
    } else if (call->is_sent) {
        (void)TT_FAIL(&end, TT_ECLOSED, "connection to %s lost%s%s", peer, err ? ": " : "", reason);
    } else {
        (void)TT_FAIL(&end, TT_EUNAVAILABLE,
                      "connection to %s lost before the request was sent%s%s", peer,
                      err ? ": " : "", reason);
    }
    http_client_end_call(call, &end);
}

static void stream_closed(void *ctx, const struct tt_err *err)
{
    struct http_client_conn *conn = ctx;
    const struct tt_err *reason = conn->is_aborting ? &conn->error : err;
    while (!tt_list_empty(&conn->calls)) {
        struct tt_http_call *call = TT_CONTAINER_OF(conn->calls.next, struct tt_http_call, link);
        unlink_call(call);
        end_lost_call(call, conn, reason);
    }
    tt_list_remove(&conn->dirty_link);
    tt_list_remove(&conn->link);
    nghttp2_session_del(conn->session);
    http_client_conn_closed(conn, reason);
    tt_free(conn);
}

static int open_session(struct http_client_conn *conn, struct tt_err *err)
{
    nghttp2_option *option;
    int r = nghttp2_option_new(&option);
    if (r == 0) {
        nghttp2_option_set_no_closed_streams(option, 1);
        nghttp2_option_set_no_auto_window_update(option, 1); /* see count_read */
        r = nghttp2_session_client_new2(&conn->session, conn->client->callbacks, conn, option);
        nghttp2_option_del(option);
    }
    if (r < 0) {
        return TT_FAIL(err, TT_EINTERNAL, "nghttp2 session: %s", nghttp2_strerror(r));
    }
    nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, HTTP_CLIENT_STREAM_WINDOW},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HEADER_LIST_SIZE_MAX},
    };
    r = nghttp2_submit_settings(conn->session, NGHTTP2_FLAG_NONE, settings,
                                sizeof settings / sizeof settings[0]);
    if (r == 0) {
        r = nghttp2_session_set_local_window_size(conn->session, NGHTTP2_FLAG_NONE, 0,
                                                  HTTP_CLIENT_WINDOW);
    }
    if (r < 0) {
        nghttp2_session_del(conn->session);
        return TT_FAIL(err, TT_EINTERNAL, "nghttp2 settings: %s", nghttp2_strerror(r));
    }
    return 0;
}

int http_client_conn_open(struct tt_http_client *client, struct tt_err *err)
{
    struct http_client_conn *conn = TT_NEW(struct http_client_conn);
    conn->client = client;
    tt_list_init(&conn->dirty_link);
    tt_list_init(&conn->calls);
    tt_err_init(&conn->error);
    int r = open_session(conn, err);
    if (r < 0) {
        tt_free(conn);
        return r;
    }
    struct tt_byte_stream_config config = {
        .loop = client->config.loop,
        .tls = client->config.tls,
        .host = client->host,
        .port = client->config.port,
        .server_name = client->server_name,
        .is_anonymous = client->config.is_anonymous,
        .alpn = client->config.tls ? "h2" : NULL,
        .unix_path = client->unix_path,
        .write_queue_max = HTTP_CLIENT_QUEUE_MAX,
        .connect_timeout_ms = client->config.connect_timeout_ms,
        .events = {stream_opened, stream_data, stream_writable, stream_closed},
        .ctx = conn,
    };
    r = tt_byte_stream_connect(&config, &conn->stream, err);
    if (r < 0) {
        nghttp2_session_del(conn->session);
        tt_free(conn);
        return r;
    }
    tt_list_push_back(&client->conns, &conn->link);
    client->conn_count++;
    http_client_timer(client, tt_loop_now_ms(client->config.loop) + 1000);
    return 0;
}

uint32_t http_client_conn_free_streams(const struct http_client_conn *conn)
{
    if (conn->is_draining || !conn->is_open) {
        return 0;
    }
    uint32_t max = conn->client->config.streams_max;
    uint32_t peer_max =
        nghttp2_session_get_remote_settings(conn->session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);
    max = peer_max < max ? peer_max : max;
    return conn->call_count < max ? max - conn->call_count : 0;
}

void http_client_conn_tick(struct http_client_conn *conn, uint64_t now_ms)
{
    const struct tt_http_client_config *config = &conn->client->config;
    if (!conn->is_open || conn->is_closing || conn->is_aborting) {
        return;
    }
    bool is_idle = conn->call_count == 0 && config->idle_timeout_ms > 0 &&
                   now_ms - conn->idle_since_ms >= config->idle_timeout_ms;
    if (is_idle) {
        conn->is_draining = true;
        http_client_conn_dirty(conn);
    } else if (conn->ping_ms != 0 && now_ms - conn->ping_ms >= config->keepalive_timeout_ms) {
        http_client_conn_abort(conn, TT_ETIMEOUT, "the peer does not respond to pings");
    } else if (conn->ping_ms == 0 && now_ms - conn->last_read_ms >= config->keepalive_ms) {
        conn->ping_ms = now_ms;
        (void)nghttp2_submit_ping(conn->session, NGHTTP2_FLAG_NONE, NULL);
        http_client_conn_dirty(conn);
    }
}
