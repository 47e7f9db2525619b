/* A third http_protocol, which replaces HTTP/1.1 on a connection after the upgrade.
 * Receiving: the payloads of the client's messages form lines, each of which is one command.
 * Sending: the channels take turns, one message each, so that a long response delays no other. A
 * channel sends no more data than its credit; the rest waits in its exchange, under the limits and
 * the stall timeout of any response.
 * Failure modes: commands have the per-second budgets of HTTP/2 control frames and resets. An
 * exceeded budget or a malformed command aborts the connection. */
#include "lib/http/multiplex.h"

#include "base/intmath.h"
#include "lib/http/server_internal.h"
#include "lib/http/websocket.h"

enum {
    CHANNELS_MAX = 256,
    COMMAND_SIZE_MAX = 8 << 10,
    DATA_SIZE_MAX = 16 << 10, /* per message */
    PREFIX_SIZE = 5,          /* of a message: its type and channel */
    CREDIT_MAX = 1 << 30,
};
enum message_type { MESSAGE_STATUS, MESSAGE_DATA, MESSAGE_END, MESSAGE_ABORT };

struct channel {
    struct tt_list link;         /* in multiplex->channels */
    struct tt_http_exchange *ex; /* the connection's */
    uint32_t id;                 /* chosen by the client */
    uint64_t credit;             /* bytes of data that may be sent */
    int unsent_status;           /* 0: none */
    bool is_aborted;
};

struct multiplex {
    struct tt_http_exchange *upgraded; /* open as long as the connection */
    void *http1_state;                 /* owned; its callbacks may be running during the upgrade */
    bool (*is_allowed)(struct tt_str path);
    struct tt_list channels; /* owned; the first has the next turn */
    uint32_t channel_count;
    uint32_t last_id;
    struct tt_buf command; /* the incomplete line */
    bool has_peer_closed;
    bool is_closed; /* the close frame is queued */
    struct tt_websocket socket;
};

static struct multiplex *multiplex_of(const struct http_conn *conn)
{
    return conn->state;
}

static struct channel *find_channel(struct multiplex *mux, uint64_t id)
{
    for (struct tt_list *node = mux->channels.next; node != &mux->channels; node = node->next) {
        struct channel *channel = TT_CONTAINER_OF(node, struct channel, link);
        if (channel->id == id) {
            return channel;
        }
    }
    return NULL;
}

static void close_channel(struct multiplex *mux, struct channel *channel)
{
    tt_list_remove(&channel->link);
    mux->channel_count--;
    http_exchange_close(channel->ex);
    tt_free(channel);
}

/* ---- sending ---- */

/* Writes a binary message up to its payload of `size` bytes, which the caller writes next. */
static void begin_message(struct http_conn *conn, enum message_type type, uint32_t id, size_t size)
{
    uint8_t head[4 + PREFIX_SIZE] = {0x80 | TT_WEBSOCKET_BINARY};
    size_t at = 1, total = PREFIX_SIZE + size;
    if (total >= 126) {
        head[at++] = 126;
        head[at++] = (uint8_t)(total >> 8);
    }
    head[at++] = (uint8_t)total;
    head[at++] = (uint8_t)type;
    for (int shift = 24; shift >= 0; shift -= 8) {
        head[at++] = (uint8_t)(id >> shift);
    }
    http_conn_write(conn, tt_str((const char *)head, at));
}

static void write_status(struct http_conn *conn, uint32_t id, int status)
{
    const char bytes[] = {(char)(status >> 8), (char)status};
    begin_message(conn, MESSAGE_STATUS, id, sizeof bytes);
    http_conn_write(conn, tt_str(bytes, sizeof bytes));
}

static void write_control(struct http_conn *conn, enum tt_websocket_kind kind, struct tt_str bytes)
{
    struct tt_buf *frame = &conn->server->scratch;
    tt_buf_reset(frame);
    tt_websocket_put(frame, kind, bytes, TT_STR(""));
    http_conn_write(conn, tt_buf_view(frame));
}

/* Writes the channel's next message, and frees it after the last. Returns false if it has none. */
static bool take_turn(struct http_conn *conn, struct channel *channel)
{
    struct tt_http_exchange *ex = channel->ex;
    size_t size = (size_t)tt_u64_min(tt_size_min(ex->out_bytes, DATA_SIZE_MAX), channel->credit);
    if (channel->unsent_status != 0) {
        write_status(conn, channel->id, channel->unsent_status);
        channel->unsent_status = 0;
        return true;
    }
    if (ex->state == HTTP_EX_ENDED && ex->out_bytes == 0) {
        begin_message(conn, channel->is_aborted ? MESSAGE_ABORT : MESSAGE_END, channel->id, 0);
        close_channel(multiplex_of(conn), channel);
        return true;
    }
    if (size == 0) {
        return false;
    }
    begin_message(conn, MESSAGE_DATA, channel->id, size);
    channel->credit -= size;
    while (size > 0) {
        struct tt_str front = tt_str_head(http_exchange_front(ex), size);
        http_conn_write(conn, front);
        http_exchange_consume(ex, front.len);
        size -= front.len;
    }
    return true;
}

static bool must_close(const struct http_conn *conn)
{
    const struct multiplex *mux = multiplex_of(conn);
    return mux->has_peer_closed || mux->upgraded->state == HTTP_EX_ENDED ||
           (conn->is_draining && mux->channel_count == 0);
}

static bool mux_fill(struct http_conn *conn)
{
    struct multiplex *mux = multiplex_of(conn);
    if (mux->is_closed) {
        return false;
    }
    tt_tls_stream_pause(conn->stream, false); /* HTTP/1.1 pauses for a client that sends early */
    for (uint32_t idle = 0; idle < mux->channel_count && !must_close(conn);) {
        if (!http_conn_may_fill(conn)) {
            return true;
        }
        struct tt_list *node = tt_list_pop_front(&mux->channels);
        tt_list_push_back(&mux->channels, node);
        idle = take_turn(conn, TT_CONTAINER_OF(node, struct channel, link)) ? 0 : idle + 1;
    }
    if (must_close(conn)) {
        write_control(conn, TT_WEBSOCKET_CLOSE, TT_STR("\x03\xe9")); /* 1001: going away */
        mux->is_closed = true;
    }
    return false;
}

/* ---- receiving ---- */

static void copy_headers(struct tt_http_exchange *ex, const struct tt_http_repeated *first)
{
    for (const struct tt_http_repeated *node = first; node != NULL; node = node->next) {
        http_request_header(ex, node->header.name, node->header.value);
    }
}

/* Gives a channel the headers that identify the client. The first value of a header prevails. */
static void inherit_headers(struct tt_http_exchange *ex, const struct tt_http_request *upgrade)
{
    if (ex->server->keeps_headers) {
        copy_headers(ex, upgrade->headers);
        return;
    }
    http_request_header(ex, TT_STR("host"), upgrade->authority);
    if (upgrade->authorization.len > 0) {
        http_request_header(ex, TT_STR("authorization"), upgrade->authorization);
    }
    copy_headers(ex, upgrade->impersonation);
    copy_headers(ex, upgrade->handshake);
}

/* Starts the request in `rest`, which is "TARGET" or "TARGET ACCEPT". */
static bool open_channel(struct http_conn *conn, uint64_t id, uint64_t credit, struct tt_str rest)
{
    struct multiplex *mux = multiplex_of(conn);
    struct tt_str target;
    if (id <= mux->last_id || id > INT32_MAX || !tt_str_cut(&rest, ' ', &target) ||
        !tt_str_starts(target, TT_STR("/"))) {
        return false;
    }
    mux->last_id = (uint32_t)id;
    uint32_t count_max = conn->server->limits.streams_per_connection_max;
    if (mux->channel_count >= tt_size_min(count_max, CHANNELS_MAX) || conn->is_draining ||
        !http_conn_may_retain(conn, 0)) {
        write_status(conn, mux->last_id, conn->is_draining ? 503 : 429);
        begin_message(conn, MESSAGE_END, mux->last_id, 0);
        return true;
    }
    struct tt_http_exchange *ex = http_exchange_new(conn);
    struct channel *channel = TT_NEW(struct channel);
    *channel = (struct channel){.ex = ex, .id = mux->last_id, .credit = credit};
    tt_list_push_back(&mux->channels, &channel->link);
    mux->channel_count++;
    ex->stream_id = (int32_t)id;
    ex->content_length = 0;
    ex->request.method = TT_HTTP_GET;
    http_request_target(ex, target);
    http_request_header(ex, TT_STR("accept"), rest.len > 0 ? rest : TT_STR("*/*"));
    inherit_headers(ex, &mux->upgraded->request);
    ex->accepts_gzip = false; /* a channel has no response headers */
    http_request_headers_done(ex);
    if (ex->state == HTTP_EX_RECEIVING && !mux->is_allowed(ex->request.path)) {
        http_request_reject(ex, 403, "this path cannot be requested through a channel");
    }
    http_request_complete(ex);
    return true;
}

static bool cut_number(struct tt_str *rest, uint64_t *ret_number)
{
    struct tt_str word;
    return tt_str_cut(rest, ' ', &word) && tt_str_to_u64(word, ret_number);
}

static bool is_printable(struct tt_str line)
{
    for (size_t i = 0; i < line.len; i++) {
        if (line.ptr[i] < ' ' || line.ptr[i] > '~') {
            return false;
        }
    }
    return true;
}

/* Returns false if the command is malformed or over budget. A command may name a channel that has
 * just ended. */
static bool run_command(struct http_conn *conn, struct tt_str line)
{
    struct multiplex *mux = multiplex_of(conn);
    struct tt_str verb;
    uint64_t id, credit;
    if (!http_conn_spend(conn, &conn->budget_frames, HTTP_CONTROL_FRAMES_MAX) ||
        !is_printable(line) || !tt_str_cut(&line, ' ', &verb) || !cut_number(&line, &id)) {
        return false;
    }
    struct channel *channel = find_channel(mux, id);
    if (tt_str_eq_c(verb, "close")) {
        if (channel != NULL) {
            close_channel(mux, channel);
        }
        return http_conn_spend(conn, &conn->budget_resets,
                               conn->server->limits.resets_per_second_max);
    }
    if (!cut_number(&line, &credit) || credit > CREDIT_MAX) {
        return false;
    }
    if (tt_str_eq_c(verb, "open")) {
        return open_channel(conn, id, credit, line);
    }
    if (channel != NULL) {
        channel->credit = tt_u64_min(channel->credit + credit, CREDIT_MAX);
    }
    return tt_str_eq_c(verb, "credit");
}

static bool receive_text(struct http_conn *conn, struct tt_str text)
{
    struct tt_buf *command = &multiplex_of(conn)->command;
    ptrdiff_t end;
    while ((end = tt_str_find(text, '\n')) >= 0 && !conn->is_aborting) {
        tt_buf_str(command, tt_str_head(text, (size_t)end));
        text = tt_str_skip(text, (size_t)end + 1);
        if (!tt_buf_ok(command) || !run_command(conn, tt_buf_view(command))) {
            return false;
        }
        tt_buf_reset(command);
    }
    tt_buf_str(command, text);
    return tt_buf_ok(command);
}

static int mux_receive(struct http_conn *conn, struct tt_str bytes)
{
    struct multiplex *mux = multiplex_of(conn);
    struct tt_websocket_chunk chunk;
    int r = TT_OK;
    while (!must_close(conn) && tt_websocket_next(&mux->socket, &bytes, &chunk, &r)) {
        if (!http_conn_spend(conn, &conn->budget_frames, HTTP_CONTROL_FRAMES_MAX)) {
            return TT_EBUSY;
        }
        if (chunk.kind == TT_WEBSOCKET_CLOSE) {
            mux->has_peer_closed = true;
        } else if (chunk.kind == TT_WEBSOCKET_PING && http_conn_may_fill(conn)) {
            write_control(conn, TT_WEBSOCKET_PONG, chunk.bytes);
        } else if (chunk.kind < TT_WEBSOCKET_CLOSE && !receive_text(conn, chunk.bytes)) {
            return TT_EPROTO;
        }
    }
    return r;
}

/* ---- the other operations of the protocol ---- */

static void mux_respond(struct tt_http_exchange *ex, int status,
                        const struct tt_http_header *headers, size_t header_count)
{
    (void)headers, (void)header_count;
    find_channel(multiplex_of(ex->conn), (uint64_t)ex->stream_id)->unsent_status = status;
}

/* Does nothing, because the next fill sends the output, and a channel has no request body. */
static void mux_ignore(struct tt_http_exchange *ex)
{
    (void)ex;
}

static void mux_abort(struct tt_http_exchange *ex)
{
    struct multiplex *mux = multiplex_of(ex->conn);
    if (ex == mux->upgraded) {
        http_conn_abort(ex->conn);
    } else {
        find_channel(mux, (uint64_t)ex->stream_id)->is_aborted = true;
    }
}

static bool mux_is_finished(const struct http_conn *conn)
{
    return multiplex_of(conn)->is_closed && tt_tls_stream_queued(conn->stream) == 0;
}

/* Frees the state. The connection has closed the exchanges already. */
static void mux_close(struct http_conn *conn)
{
    struct multiplex *mux = multiplex_of(conn);
    for (struct tt_list *node; (node = tt_list_pop_front(&mux->channels)) != NULL;) {
        tt_free(TT_CONTAINER_OF(node, struct channel, link));
    }
    conn->state = mux->http1_state;
    http1_protocol.close(conn);
    tt_buf_fini(&mux->command);
    tt_free(mux);
}

/* `open` and `reject` are called only after the TLS handshake. */
static const struct http_protocol multiplex_protocol = {
    .close = mux_close,
    .receive = mux_receive,
    .fill = mux_fill,
    .respond = mux_respond,
    .resume = mux_ignore,
    .abort = mux_abort,
    .cut_request = mux_ignore,
    .drain = http_conn_dirty,
    .is_finished = mux_is_finished,
};

/* ---- the upgrade ---- */

static bool offers_protocol(const struct tt_http_request *request)
{
    for (const struct tt_http_repeated *node = request->handshake; node; node = node->next) {
        struct tt_str rest = node->header.value, offer;
        bool is_offer = tt_str_eq_c(node->header.name, "sec-websocket-protocol");
        while (is_offer && tt_str_cut(&rest, ',', &offer)) {
            if (tt_str_eq_c(tt_str_trim(offer), TT_HTTP_MULTIPLEX_PROTOCOL)) {
                return true;
            }
        }
    }
    return false;
}

/* Drops bytes that the client sent before it had the response, which RFC 6455 forbids. */
static void drop_early_data(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    (void)ctx, (void)ex, (void)bytes;
}

int tt_http_multiplex_accept(struct tt_http_exchange *ex, struct tt_http_upgrade *ret_upgrade,
                             struct tt_err *err)
{
    const struct tt_http_request *request = &ex->request;
    struct tt_str key = tt_http_handshake(request, "sec-websocket-key");
    if (request->method != TT_HTTP_GET ||
        !tt_str_eq_nocase(request->upgrade, TT_STR("websocket")) || key.len == 0 ||
        !offers_protocol(request)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "expected a WebSocket with the subprotocol " TT_HTTP_MULTIPLEX_PROTOCOL);
    }
    char *accept = tt_arena_alloc(ex->arena, TT_WEBSOCKET_ACCEPT_SIZE);
    struct tt_http_header *headers = tt_arena_alloc(ex->arena, 2 * sizeof *headers);
    if (accept == NULL || headers == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request needs more memory than allowed");
    }
    tt_websocket_accept(key, accept);
    headers[0] = (struct tt_http_header){TT_STR("sec-websocket-accept"), tt_str_c(accept)};
    headers[1] = (struct tt_http_header){TT_STR("sec-websocket-protocol"),
                                         TT_STR(TT_HTTP_MULTIPLEX_PROTOCOL)};
    *ret_upgrade = (struct tt_http_upgrade){headers, 2, drop_early_data, NULL};
    return TT_OK;
}

void tt_http_multiplex_begin(struct tt_http_exchange *ex, bool (*is_allowed)(struct tt_str path))
{
    struct http_conn *conn = ex->conn;
    TT_ASSERT(conn->protocol == &http1_protocol && ex->on_data != NULL);
    struct multiplex *mux = TT_NEW(struct multiplex);
    mux->upgraded = ex;
    mux->http1_state = conn->state;
    mux->is_allowed = is_allowed;
    tt_list_init(&mux->channels);
    tt_buf_init(&mux->command, COMMAND_SIZE_MAX);
    conn->state = mux;
    conn->protocol = &multiplex_protocol;
}
