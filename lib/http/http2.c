/* HTTP/2 on nghttp2.
 * Receiving: nghttp2_session_mem_recv invokes callbacks that collect a stream's headers and body in
 * its exchange. END_STREAM passes the exchange to the handler, which may respond inside the
 * callback. A stream that gets its response before the request is complete is then reset with
 * NO_ERROR, so that the client stops sending.
 * Sending: nghttp2_session_mem_send fills the TLS queue. DATA frames use NO_COPY, so payloads go
 * directly into that queue.
 * Floods: resets (each may have cost a handler call) and control frames have per-second budgets. A
 * header block of up to four times the limit in request.c is still decoded, to keep the HPACK table
 * in sync, and gets a 431. A larger block or too many control frames end the connection with
 * ENHANCE_YOUR_CALM, and too many resets drain it. nghttp2 itself limits CONTINUATION frames (to 8,
 * in versions that support it), queued SETTINGS and PING acknowledgements, and a single field to 64
 * KiB, which ends the connection with COMPRESSION_ERROR. */
#include "lib/http/server_internal.h"

#include <nghttp2/nghttp2.h>

#include "lib/http/gateway.h"

#include "base/intmath.h"

enum {
    STREAM_WINDOW = 256 * 1024,
    CONNECTION_WINDOW = 4 * 1024 * 1024,
    CONTINUATION_FRAMES_MAX = 16, /* per header block */
    QUEUED_FRAMES_MAX = 8192      /* unsent frames other than DATA */
};

struct http2 {
    nghttp2_session *session;    /* owned; its user data is the connection */
    size_t session_size;         /* bytes that the session has allocated */
    uint32_t continuation_count; /* in the current header block */
    size_t block_size;           /* its decoded bytes, plus 32 per field */
    int32_t reset_id;            /* the stream that the client reset last */
    bool is_rejected;            /* a limit was exceeded */
    bool has_read_failed;        /* the session cannot read on; it reports that and ends */
};

static struct http2 *h2_of(const struct http_conn *conn)
{
    return conn->state;
}

static struct tt_http_exchange *exchange_of(nghttp2_session *session, int32_t stream_id)
{
    return nghttp2_session_get_stream_user_data(session, stream_id);
}

static void terminate_session(struct http_conn *conn)
{
    struct http2 *h2 = h2_of(conn);
    if (!h2->is_rejected) {
        h2->is_rejected = true;
        conn->is_draining = true;
        conn->server->stats.connections_cut++;
        (void)nghttp2_session_terminate_session(h2->session, NGHTTP2_ENHANCE_YOUR_CALM);
    }
}

bool http2_is_window_closed(const struct tt_http_exchange *ex)
{
    nghttp2_session *session = h2_of(ex->conn)->session;
    return nghttp2_session_get_stream_remote_window_size(session, ex->stream_id) == 0;
}

static void submit_goaway(struct http_conn *conn, uint32_t error_code)
{
    nghttp2_session *session = h2_of(conn)->session;
    (void)nghttp2_submit_goaway(session, NGHTTP2_FLAG_NONE,
                                nghttp2_session_get_last_proc_stream_id(session), error_code, NULL,
                                0);
}

/* Counts a reset that the client sent or provoked. Above the budget, the connection accepts no more
 * streams. Those that are open continue, because the client may be a proxy for several users.
 * Components are exempt: they pass on the cancellations of all tenants (ADR 0794). */
static void count_reset(struct http_conn *conn)
{
    if (conn->is_component || conn->is_draining ||
        http_conn_spend(conn, &conn->budget_resets, conn->server->limits.resets_per_second_max)) {
        return;
    }
    conn->is_draining = true;
    conn->server->stats.connections_cut++;
    submit_goaway(conn, NGHTTP2_ENHANCE_YOUR_CALM);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct http_conn *conn = user;
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    if (conn->is_draining || !http_conn_may_retain(conn, 0)) {
        (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                        NGHTTP2_REFUSED_STREAM);
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    struct tt_http_exchange *ex = http_exchange_new(conn);
    ex->stream_id = frame->hd.stream_id;
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, ex) == 0
               ? 0
               : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *user)
{
    (void)flags;
    struct http_conn *conn = user;
    /* One byte can repeat a 4 KiB field of the HPACK table, which nghttp2 validates each time. */
    h2_of(conn)->block_size += name_len + value_len + 32;
    if (h2_of(conn)->block_size > 4u * HTTP_HEADER_BYTES_MAX) {
        terminate_session(conn);
        return NGHTTP2_ERR_CALLBACK_FAILURE; /* stops the decoding at once */
    }
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0; /* trailers */
    }
    struct tt_http_exchange *ex = exchange_of(session, frame->hd.stream_id);
    if (!ex) {
        return 0;
    }
    struct tt_str n = tt_str((const char *)name, name_len);
    struct tt_str v = tt_str((const char *)value, value_len);
    if (tt_str_eq(n, TT_STR(":path"))) {
        http_request_target(ex, v);
    } else if (tt_str_eq(n, TT_STR(":method"))) {
        ex->request.method = http_request_method(v);
    } else {
        http_request_header(ex, n, tt_str_trim(v));
    }
    return 0;
}

static int on_data_chunk(nghttp2_session *session, uint8_t flags, int32_t stream_id,
                         const uint8_t *data, size_t size, void *user)
{
    (void)flags;
    (void)user;
    struct tt_http_exchange *ex = exchange_of(session, stream_id);
    if (ex) {
        http_request_body(ex, tt_str((const char *)data, size));
    }
    return 0;
}

static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *hd, void *user)
{
    (void)session;
    struct http_conn *conn = user;
    struct http2 *h2 = h2_of(conn);
    if (hd->type == NGHTTP2_CONTINUATION) {
        if (++h2->continuation_count > CONTINUATION_FRAMES_MAX) {
            terminate_session(conn);
            return NGHTTP2_ERR_CALLBACK_FAILURE; /* the header block may never end */
        }
        return 0;
    }
    h2->continuation_count = 0;
    h2->block_size = 0;
    bool is_exempt = hd->type == NGHTTP2_HEADERS || (hd->type == NGHTTP2_DATA && hd->length > 0) ||
                     (hd->type == NGHTTP2_RST_STREAM && conn->is_component);
    if (!is_exempt && !http_conn_spend(conn, &conn->budget_frames, HTTP_CONTROL_FRAMES_MAX)) {
        terminate_session(conn);
    }
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct http_conn *conn = user;
    if (frame->hd.type == NGHTTP2_RST_STREAM) {
        h2_of(conn)->reset_id = frame->hd.stream_id;
        count_reset(conn);
        return 0;
    }
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
        return 0;
    }
    struct tt_http_exchange *ex = exchange_of(session, frame->hd.stream_id);
    if (!ex || h2_of(conn)->is_rejected) {
        return 0;
    }
    if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        http_request_headers_done(ex);
    }
    if (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) {
        http_request_complete(ex);
    }
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t stream_id, uint32_t error_code,
                           void *user)
{
    /* This server resets streams with these three codes. nghttp2 uses the others in response to
     * invalid frames, by which a client can cancel its requests too (CVE-2025-8671). */
    if (error_code != NGHTTP2_NO_ERROR && error_code != NGHTTP2_INTERNAL_ERROR &&
        error_code != NGHTTP2_REFUSED_STREAM && stream_id != h2_of(user)->reset_id) {
        count_reset(user);
    }
    struct tt_http_exchange *ex = exchange_of(session, stream_id);
    if (ex) {
        (void)nghttp2_session_set_stream_user_data(session, stream_id, NULL);
        http_exchange_close(ex);
    }
    return 0;
}

static ssize_t read_data(nghttp2_session *session, int32_t stream_id, uint8_t *buf, size_t length,
                         uint32_t *data_flags, nghttp2_data_source *source, void *user)
{
    (void)session;
    (void)stream_id;
    (void)buf;
    (void)user;
    struct tt_http_exchange *ex = source->ptr;
    bool is_ended = ex->state == HTTP_EX_ENDED;
    if (ex->out_bytes == 0 && !is_ended) {
        ex->is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    size_t size = tt_size_min(ex->out_bytes, length);
    *data_flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    if (size == ex->out_bytes && is_ended) {
        *data_flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    return (ssize_t)size;
}

static int send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
                     size_t length, nghttp2_data_source *source, void *user)
{
    (void)session;
    (void)frame;
    struct http_conn *conn = user;
    struct tt_http_exchange *ex = source->ptr;
    enum { FRAME_HEADER = 9 };
    TT_ASSERT(frame->data.padlen == 0);
    if (length > ex->out_bytes) { /* the response was aborted while this frame waited */
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    if (!http_conn_may_fill(conn)) {
        return NGHTTP2_ERR_WOULDBLOCK; /* nghttp2 retries at the next fill */
    }
    http_conn_write(conn, tt_str((const char *)header, FRAME_HEADER));
    while (length > 0) {
        struct tt_str front = tt_str_head(http_exchange_front(ex), length);
        http_conn_write(conn, front);
        http_exchange_consume(ex, front.len);
        length -= front.len;
    }
    return 0;
}

static bool h2_fill(struct http_conn *conn)
{
    struct http2 *h2 = h2_of(conn);
    while (http_conn_may_fill(conn)) {
        const uint8_t *bytes;
        ssize_t size = nghttp2_session_mem_send(h2->session, &bytes);
        if (size < 0) {
            http_conn_abort(conn);
            return false;
        }
        if (size == 0) {
            break;
        }
        http_conn_write(conn, tt_str((const char *)bytes, (size_t)size));
    }
    /* Queued frames outlive their streams, so the exchanges do not account for them. */
    if (!http_conn_charge(conn, h2->session_size)) {
        http_conn_abort(conn);
    }
    return !http_conn_may_fill(conn);
}

static int h2_receive(struct http_conn *conn, struct tt_str bytes)
{
    struct http2 *h2 = h2_of(conn);
    if (h2->has_read_failed) {
        return 0;
    }
    ssize_t taken = nghttp2_session_mem_recv(h2->session, (const uint8_t *)bytes.ptr, bytes.len);
    if (taken < 0) {
        h2->has_read_failed = true;
        terminate_session(conn);
    }
    /* nghttp2 queues a reset for each refused stream, even if the client reads none of them. */
    bool is_flood = nghttp2_session_get_outbound_queue_size(h2->session) > QUEUED_FRAMES_MAX;
    return is_flood || !http_conn_charge(conn, h2->session_size) ? TT_EBUSY : 0;
}

static size_t put_header(nghttp2_nv *nv, struct tt_str name, struct tt_str value, uint8_t flags)
{
    /* nghttp2 takes non-const pointers but does not write through them. */
    memcpy(&nv->name, &name.ptr, sizeof nv->name);
    memcpy(&nv->value, &value.ptr, sizeof nv->value);
    nv->namelen = name.len;
    nv->valuelen = value.len;
    nv->flags = flags;
    return 1;
}

/* Formats `value` into `out`. snprintf would account for a tenth of a small response's cost. */
static struct tt_str digits(uint64_t value, char out[TT_U64_DIGITS_MAX])
{
    return tt_str(out, tt_u64_digits(value, out));
}

static void h2_respond(struct tt_http_exchange *ex, int status,
                       const struct tt_http_header *headers, size_t header_count)
{
    struct http2 *h2 = h2_of(ex->conn);
    nghttp2_nv nv[HTTP_RESPONSE_HEADERS_MAX + TT_HTTP_DEFAULT_HEADERS_MAX + 2];
    char status_text[TT_U64_DIGITS_MAX];
    char length_text[TT_U64_DIGITS_MAX];
    TT_ASSERT(status >= 200 && status <= 999);
    size_t count = put_header(&nv[0], TT_STR(":status"), digits((uint64_t)status, status_text),
                              NGHTTP2_NV_FLAG_NO_COPY_NAME);
    bool has_length = false;
    for (size_t i = 0; i < header_count; i++) {
        has_length = has_length || tt_str_eq(headers[i].name, TT_STR("content-length"));
        count += put_header(&nv[count], headers[i].name, headers[i].value, NGHTTP2_NV_FLAG_NONE);
    }
    bool may_have_body = status != 204 && status != 304;
    if (!has_length && ex->state == HTTP_EX_ENDED && may_have_body) {
        count += put_header(&nv[count], TT_STR("content-length"),
                            digits(ex->out_bytes, length_text), NGHTTP2_NV_FLAG_NO_COPY_NAME);
    }
    if (!may_have_body || ex->request.method == TT_HTTP_HEAD) {
        http_exchange_drop_output(ex);
    }
    nghttp2_data_provider provider = {.source.ptr = ex, .read_callback = read_data};
    bool is_headers_only = ex->state == HTTP_EX_ENDED && ex->out_bytes == 0;
    int r = nghttp2_submit_response(h2->session, ex->stream_id, nv, count,
                                    is_headers_only ? NULL : &provider);
    if (r < 0) {
        (void)nghttp2_submit_rst_stream(h2->session, NGHTTP2_FLAG_NONE, ex->stream_id,
                                        NGHTTP2_INTERNAL_ERROR);
    }
}

static void h2_resume(struct tt_http_exchange *ex)
{
    if (ex->is_deferred) {
        ex->is_deferred = false;
        (void)nghttp2_session_resume_data(h2_of(ex->conn)->session, ex->stream_id);
    }
}

static void h2_abort(struct tt_http_exchange *ex)
{
    (void)nghttp2_submit_rst_stream(h2_of(ex->conn)->session, NGHTTP2_FLAG_NONE, ex->stream_id,
                                    NGHTTP2_INTERNAL_ERROR);
}

static void h2_cut_request(struct tt_http_exchange *ex)
{
    (void)nghttp2_submit_rst_stream(h2_of(ex->conn)->session, NGHTTP2_FLAG_NONE, ex->stream_id,
                                    NGHTTP2_NO_ERROR);
}

static void h2_drain(struct http_conn *conn)
{
    submit_goaway(conn, NGHTTP2_NO_ERROR);
}

static void h2_reject(struct http_conn *conn)
{
    struct http2 *h2 = h2_of(conn);
    h2->is_rejected = true;
    (void)nghttp2_session_terminate_session(h2->session, NGHTTP2_ENHANCE_YOUR_CALM);
}

static bool h2_is_finished(const struct http_conn *conn)
{
    nghttp2_session *session = h2_of(conn)->session;
    bool is_over = !nghttp2_session_want_read(session) && !nghttp2_session_want_write(session);
    return is_over ||
           (conn->is_draining && conn->exchange_count == 0 && !nghttp2_session_want_write(session));
}

static void create_callbacks(struct tt_http_server *server)
{
    nghttp2_session_callbacks *cb;
    int r = nghttp2_session_callbacks_new(&cb);
    TT_ASSERT(r == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(cb, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(cb, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(cb, on_data_chunk);
    nghttp2_session_callbacks_set_on_begin_frame_callback(cb, on_begin_frame);
    nghttp2_session_callbacks_set_on_frame_recv_callback(cb, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(cb, on_stream_close);
    nghttp2_session_callbacks_set_send_data_callback(cb, send_data);
    server->h2_callbacks = cb;
    nghttp2_option *option;
    r = nghttp2_option_new(&option);
    TT_ASSERT(r == 0);
    nghttp2_option_set_no_closed_streams(option, 1);
    nghttp2_option_set_max_send_header_block_length(option, (size_t)2 * HTTP_HEADER_BYTES_MAX);
    /* count_reset replaces nghttp2's limit of 33 per second, which exempts no client. */
    nghttp2_option_set_stream_reset_rate_limit(option, UINT32_MAX, UINT32_MAX);
    /* Go clients send values that end in a space, and retry a stream that is reset for it. */
    nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(option, 1);
    server->h2_options = option;
}

static void *count_block(struct http2 *h2, void *p)
{
    h2->session_size += tt_usable_size(p);
    return p;
}

static void *h2_malloc(size_t size, void *ctx)
{
    return count_block(ctx, tt_xmalloc(size));
}

static void *h2_calloc(size_t count, size_t size, void *ctx)
{
    return count_block(ctx, tt_xcalloc(count, size));
}

static void *h2_realloc(void *p, size_t size, void *ctx)
{
    struct http2 *h2 = ctx;
    h2->session_size -= tt_usable_size(p);
    return count_block(h2, tt_xrealloc(p, size));
}

static void h2_free(void *p, void *ctx)
{
    struct http2 *h2 = ctx;
    h2->session_size -= tt_usable_size(p);
    tt_free(p);
}

static int h2_open(struct http_conn *conn, struct tt_err *err)
{
    struct tt_http_server *server = conn->server;
    if (!server->h2_callbacks) {
        create_callbacks(server);
    }
    struct http2 *h2 = TT_NEW(struct http2);
    nghttp2_mem memory = {h2, h2_malloc, h2_free, h2_calloc, h2_realloc};
    int r = nghttp2_session_server_new3(&h2->session, server->h2_callbacks, conn,
                                        server->h2_options, &memory);
    if (r < 0) {
        tt_free(h2);
        return TT_FAIL(err, TT_EINTERNAL, "nghttp2 session: %s", nghttp2_strerror(r));
    }
    nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, server->limits.streams_per_connection_max},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HTTP_HEADER_BYTES_MAX},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    r = nghttp2_submit_settings(h2->session, NGHTTP2_FLAG_NONE, settings,
                                sizeof settings / sizeof *settings);
    if (r == 0) {
        r = nghttp2_session_set_local_window_size(h2->session, NGHTTP2_FLAG_NONE, 0,
                                                  CONNECTION_WINDOW);
    }
    if (r < 0) {
        nghttp2_session_del(h2->session);
        tt_free(h2);
        return TT_FAIL(err, TT_EINTERNAL, "nghttp2 settings: %s", nghttp2_strerror(r));
    }
    conn->state = h2;
    return 0;
}

static void h2_close(struct http_conn *conn)
{
    struct http2 *h2 = h2_of(conn);
    nghttp2_session_del(h2->session);
    tt_free(h2);
    conn->state = NULL;
}

const struct http_protocol http2_protocol = {
    .open = h2_open,
    .close = h2_close,
    .receive = h2_receive,
    .fill = h2_fill,
    .respond = h2_respond,
    .resume = h2_resume,
    .abort = h2_abort,
    .cut_request = h2_cut_request,
    .drain = h2_drain,
    .reject = h2_reject,
    .is_finished = h2_is_finished,
};
