/* Each connection runs this cycle:
 *   READ --complete message--> resolved locally ---------------------> WRITE --> READ
 *                          --> external: connect, send, read upstream --> WRITE --> READ
 * Clients may pipeline queries. The next query waits until the previous response is written and its
 * upstream connection is closed (process_next). Each side has one read buffer.
 *
 * A query also waits while its namespace has used its share of time.
 *
 * Any error, or exceeding LIFE_MS, closes the connection and its upstream. A pod or namespace that
 * exceeds its connection limit loses its own oldest connection; at the global limit, the oldest of
 * all is closed. */
#include "agent/network/dns/dns_stream.h"

#include "agent/network/dns/dns_reply.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/share.h"

enum {
    CONNECTIONS_MAX = 256,
    CLIENT_MAX = 64, /* connections per client address */
    BACKLOG = 1024,  /* holds the bursts that nftables admits (throttle.c) */
    LIFE_MS = 10000,
    MESSAGE_MAX = 65535 + 2,
    CHUNK_SIZE = 4096
};

struct side {
    uv_tcp_t tcp; /* close callback pending while is_in_use */
    uv_write_t write;
    struct tt_buf in;  /* received, not yet consumed */
    struct tt_buf out; /* being written */
    bool is_open;      /* tcp is open */
    bool is_in_use;    /* tcp cannot be reused yet */
};
struct connection {
    struct tt_list link;       /* in the stream's list, oldest first */
    struct dns_stream *stream; /* borrowed */
    struct side client;        /* the pod */
    struct side upstream;      /* open while a query is forwarded */
    struct tt_buf alias;       /* original query while resolving its alias */
    uint32_t address;          /* client address, in host byte order */
    uint64_t account;          /* identifies its namespace */
    struct tt_timer resume;    /* fires when the namespace has time again */
    struct tt_timer life;      /* closes the connection after LIFE_MS */
    uv_connect_t connect;
    unsigned open;      /* handles not yet closed */
    bool is_responding; /* a query is in progress */
    bool is_delayed;    /* the next query was counted as throttled */
    bool is_closing;    /* further callbacks are ignored */
};

static void process_next(struct connection *connection);

static void release_handle(struct connection *connection)
{
    if (--connection->open == 0 && connection->is_closing) {
        tt_buf_fini(&connection->client.in);
        tt_buf_fini(&connection->client.out);
        tt_buf_fini(&connection->upstream.in);
        tt_buf_fini(&connection->upstream.out);
        tt_buf_fini(&connection->alias);
        tt_free(connection);
    }
}

static struct side *side_of(struct connection *connection, const void *handle)
{
    return handle == &connection->client.tcp ? &connection->client : &connection->upstream;
}

static void side_closed(uv_handle_t *handle)
{
    struct connection *connection = handle->data;
    side_of(connection, handle)->is_in_use = false;
    if (!connection->is_closing) {
        process_next(connection);
    }
    release_handle(connection);
}

static void life_closed(struct tt_timer *timer)
{
    release_handle(TT_CONTAINER_OF(timer, struct connection, life));
}

static void resume_closed(struct tt_timer *timer)
{
    release_handle(TT_CONTAINER_OF(timer, struct connection, resume));
}

static void close_side(struct side *side)
{
    if (side->is_open) {
        side->is_open = false;
        uv_close((uv_handle_t *)&side->tcp, side_closed);
    }
}

static void close_connection(struct connection *connection)
{
    if (connection->is_closing) {
        return;
    }
    connection->is_closing = true;
    tt_list_remove(&connection->link);
    connection->stream->connection_count--;
    close_side(&connection->client);
    close_side(&connection->upstream);
    tt_timer_close(&connection->life, life_closed);
    tt_timer_close(&connection->resume, resume_closed);
}

static void life_fired(struct tt_timer *timer)
{
    close_connection(TT_CONTAINER_OF(timer, struct connection, life));
}

static void resume_fired(struct tt_timer *timer)
{
    process_next(TT_CONTAINER_OF(timer, struct connection, resume));
}

/* Charges the client's namespace for the thread's time since `began_ns`. */
static void charge(const struct connection *connection, uint64_t began_ns)
{
    const struct dns_stream *stream = connection->stream;
    throttle_charge(stream->throttle, connection->address, throttle_elapsed_ns(began_ns),
                    tt_loop_now_ms(stream->loop));
}

static void open_side(struct connection *connection, struct side *side)
{
    int r = uv_tcp_init(tt_loop_uv(connection->stream->loop), &side->tcp);
    TT_ASSERT(r == 0); /* allocates nothing */
    side->tcp.data = connection;
    side->write.data = connection;
    side->is_open = side->is_in_use = true;
    connection->open++;
}

/* Gets the first message, without its length prefix. Returns false if it is incomplete. */
static bool peek_message(const struct tt_buf *in, struct tt_str *ret_message)
{
    struct tt_str bytes = tt_buf_view(in);
    if (bytes.len < 2) {
        return false;
    }
    size_t size = (size_t)(uint8_t)bytes.ptr[0] << 8 | (uint8_t)bytes.ptr[1];
    *ret_message = tt_str_head(tt_str_skip(bytes, 2), size);
    return bytes.len >= size + 2;
}

static void put_message(struct tt_buf *out, struct tt_str message)
{
    tt_buf_reset(out);
    tt_buf_char(out, (char)(message.len >> 8));
    tt_buf_char(out, (char)(message.len & 255));
    tt_buf_str(out, message);
}

static void written(uv_write_t *write, int status)
{
    struct connection *connection = write->data;
    bool is_response = write == &connection->client.write;
    if (connection->is_closing || (!is_response && !connection->upstream.is_open)) {
        return; /* the write's socket is already closed */
    }
    if (status != 0) {
        close_connection(connection);
    } else if (is_response) {
        connection->is_responding = false;
        process_next(connection);
    }
}

/* Writes side->out. The previous write must have completed. */
static void write_out(struct connection *connection, struct side *side)
{
    const uv_buf_t bytes = uv_buf_init(side->out.ptr, (unsigned)side->out.len);
    if (!tt_buf_ok(&side->out) ||
        uv_write(&side->write, (uv_stream_t *)&side->tcp, &bytes, 1, written) != 0) {
        close_connection(connection);
    }
}

/* ---- upstream ---- */

static void alloc_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    struct connection *connection = handle->data;
    struct side *side = side_of(connection, handle);
    (void)suggested; /* messages are small */
    char *at = tt_buf_reserve(&side->in, CHUNK_SIZE);
    *ret = uv_buf_init(at, at != NULL ? CHUNK_SIZE : 0); /* an empty buffer fails the read */
}

static void relay_response(struct connection *connection, struct tt_str message)
{
    TT_AUTO_BUF struct tt_buf joined;
    tt_buf_init(&joined, MESSAGE_MAX);
    if (connection->alias.len > 0 &&
        dns_reply_alias(tt_buf_view(&connection->alias), message, 0, &joined) == DNS_RESOLVED) {
        message = tt_buf_view(&joined);
    }
    tt_buf_reset(&connection->alias);
    put_message(&connection->client.out, message);
    write_out(connection, &connection->client);
}

static void upstream_read(uv_stream_t *tcp, ssize_t size, const uv_buf_t *bytes)
{
    struct connection *connection = tcp->data;
    struct tt_str message;
    (void)bytes; /* the data is already in `in` */
    if (size < 0) {
        close_connection(connection);
        return;
    }
    connection->upstream.in.len += (size_t)size;
    if (peek_message(&connection->upstream.in, &message)) {
        (void)uv_read_stop(tcp); /* ignore any further data */
        uint64_t began_ns = tt_clock_ns(tt_clock_real());
        relay_response(connection, message);
        close_side(&connection->upstream);
        charge(connection, began_ns);
    }
}

static void upstream_connected(uv_connect_t *connect, int status)
{
    struct connection *connection = connect->data;
    if (connection->is_closing) {
        return;
    }
    if (status != 0 ||
        uv_read_start((uv_stream_t *)&connection->upstream.tcp, alloc_buffer, upstream_read) != 0) {
        close_connection(connection);
        return;
    }
    write_out(connection, &connection->upstream);
}

static void forward_query(struct connection *connection, struct tt_str query)
{
    struct sockaddr_in address;
    if (!connection->stream->upstream(connection->stream->ctx, &address)) {
        close_connection(connection);
        return;
    }
    put_message(&connection->upstream.out, query);
    tt_buf_reset(&connection->upstream.in);
    open_side(connection, &connection->upstream);
    connection->connect.data = connection;
    if (uv_tcp_connect(&connection->connect, &connection->upstream.tcp,
                       (const struct sockaddr *)&address, upstream_connected) != 0) {
        close_connection(connection);
    }
}

/* ---- client ---- */

static void handle_query(struct connection *connection, struct tt_str query)
{
    TT_AUTO_BUF struct tt_buf message;
    tt_buf_init(&message, MESSAGE_MAX);
    connection->is_responding = true;
    switch (dns_reply(connection->stream->services, query, 0, &message)) {
    case DNS_RESOLVED:
        put_message(&connection->client.out, tt_buf_view(&message));
        write_out(connection, &connection->client);
        break;
    case DNS_EXTERNAL:
        forward_query(connection, query);
        break;
    case DNS_ALIAS:
        tt_buf_str(&connection->alias, query);
        forward_query(connection, tt_buf_view(&message));
        break;
    case DNS_IGNORED:
    default:
        close_connection(connection);
        break;
    }
}

/* Handles the next query once it is complete and the previous one has finished. */
static void process_next(struct connection *connection)
{
    struct tt_str query;
    const struct dns_stream *stream = connection->stream;
    if (connection->is_responding || connection->upstream.is_in_use ||
        !peek_message(&connection->client.in, &query)) {
        return;
    }
    uint64_t wait_ms =
        throttle_wait_ms(stream->throttle, connection->address, tt_loop_now_ms(stream->loop));
    if (wait_ms > 0) {
        if (!connection->is_delayed) {
            throttle_count(stream->throttle, connection->address, THROTTLE_DNS_CPU);
        }
        connection->is_delayed = true;
        tt_timer_start(&connection->resume, wait_ms, 0);
        return;
    }
    uint64_t began_ns = tt_clock_ns(tt_clock_real());
    connection->is_delayed = false;
    handle_query(connection, query);
    tt_buf_consume(&connection->client.in, query.len + 2);
    charge(connection, began_ns);
}

/* Reads from the client. A client that overflows the buffer by not reading responses is closed. */
static void client_read(uv_stream_t *tcp, ssize_t size, const uv_buf_t *bytes)
{
    struct connection *connection = tcp->data;
    (void)bytes; /* the data is already in `in` */
    if (size < 0) {
        close_connection(connection);
        return;
    }
    connection->client.in.len += (size_t)size;
    process_next(connection);
}

static uint32_t address_of(const uv_tcp_t *tcp)
{
    struct sockaddr_in peer = {.sin_family = AF_INET};
    int size = sizeof peer;
    return uv_tcp_getpeername(tcp, (struct sockaddr *)&peer, &size) == 0
               ? ntohl(peer.sin_addr.s_addr)
               : 0;
}

/* Returns the connection to close because `accepted` exceeds a limit, or NULL. */
static struct connection *choose_evicted(struct dns_stream *stream,
                                         const struct connection *accepted)
{
    struct connection *oldest = NULL, *client_oldest = NULL, *account_oldest = NULL;
    size_t client_count = 0, account_count = 0;
    for (struct tt_list *node = stream->connections.prev; node != &stream->connections;
         node = node->prev) {
        oldest = TT_CONTAINER_OF(node, struct connection, link);
        if (oldest->address == accepted->address) {
            client_count++;
            client_oldest = oldest;
        }
        if (oldest->account == accepted->account) {
            account_count++;
            account_oldest = oldest;
        }
    }
    if (client_count > CLIENT_MAX) {
        return client_oldest;
    }
    if (account_count > 1 &&
        !tt_share_fits(account_count, stream->connection_count, CONNECTIONS_MAX)) {
        return account_oldest;
    }
    return stream->connection_count > CONNECTIONS_MAX ? oldest : NULL;
}

static void connected(uv_stream_t *listener, int status)
{
    struct dns_stream *stream = listener->data;
    if (status != 0) {
        return; /* out of file descriptors; the client retries */
    }
    struct connection *connection = TT_NEW(struct connection);
    connection->stream = stream;
    tt_buf_init(&connection->client.in, MESSAGE_MAX + CHUNK_SIZE);
    tt_buf_init(&connection->client.out, MESSAGE_MAX);
    tt_buf_init(&connection->upstream.in, MESSAGE_MAX + CHUNK_SIZE);
    tt_buf_init(&connection->upstream.out, MESSAGE_MAX);
    tt_buf_init(&connection->alias, MESSAGE_MAX);
    tt_list_push_back(&stream->connections, &connection->link);
    stream->connection_count++;
    tt_timer_init(&connection->life, stream->loop, life_fired);
    tt_timer_start(&connection->life, LIFE_MS, 0);
    tt_timer_init(&connection->resume, stream->loop, resume_fired);
    connection->open = 2;
    open_side(connection, &connection->client);
    if (uv_accept(listener, (uv_stream_t *)&connection->client.tcp) != 0 ||
        uv_read_start((uv_stream_t *)&connection->client.tcp, alloc_buffer, client_read) != 0) {
        close_connection(connection);
        return;
    }
    connection->address = address_of(&connection->client.tcp);
    if (connection->address == 0) {
        /* The client has reset the connection. Its queries are still readable, but they could not
         * be charged to its namespace. */
        close_connection(connection);
        return;
    }
    connection->account = throttle_account(stream->throttle, connection->address);
    struct connection *evicted = choose_evicted(stream, connection);
    if (evicted != NULL) {
        throttle_count(stream->throttle, evicted->address, THROTTLE_DNS_CONNECTIONS);
        close_connection(evicted);
    }
}

int dns_stream_start(struct dns_stream *stream, struct tt_loop *loop,
                     const struct sockaddr_in *address, struct tt_err *err)
{
    stream->loop = loop;
    tt_list_init(&stream->connections);
    stream->connection_count = 0;
    int r = uv_tcp_init(tt_loop_uv(loop), &stream->listener);
    TT_ASSERT(r == 0); /* allocates nothing */
    stream->listener.data = stream;
    r = uv_tcp_bind(&stream->listener, (const struct sockaddr *)address, 0);
    r = r != 0 ? r : uv_listen((uv_stream_t *)&stream->listener, BACKLOG, connected);
    return r == 0 ? TT_OK : TT_FAIL_UV(err, r, "listen for DNS over TCP");
}

void dns_stream_close(struct dns_stream *stream, uv_close_cb closed)
{
    while (!tt_list_empty(&stream->connections)) {
        close_connection(TT_CONTAINER_OF(stream->connections.next, struct connection, link));
    }
    uv_close((uv_handle_t *)&stream->listener, closed);
}
