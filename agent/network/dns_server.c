/* A UDP query is either resolved immediately or forwarded upstream under a new message ID and kept
 * in the pending table. An upstream response is relayed to the client only if its server, ID and
 * question section match.
 *
 * The server never retransmits; clients retry. After a timeout, the next upstream is used. The
 * upstreams come from the node's resolv.conf, which is reread every 30 s. */
#include "agent/network/dns_server.h"

#include <arpa/inet.h>
#include <string.h>

#include "agent/network/dns_pending.h"
#include "agent/network/dns_reply.h"
#include "agent/network/dns_stream.h"
#include "base/cidr.h"
#include "base/file.h"
#include "base/rng.h"
#include "model/kinds/core/service_range.h"

enum {
    PORT = 53,
    TIMEOUT_MS = 4000,
    TICK_MS = 1000,
    READ_EVERY = 30, /* ticks */
    SERVERS_MAX = 3,
    FILE_MAX = 16 << 10,
    MESSAGE_MAX = 4096,
    UDP_SIZE = 512,
    HEADER = 12
};

struct dns_server {
    struct tt_loop *loop;                    /* borrowed */
    const struct services *services;         /* borrowed until close */
    uv_udp_t listener;                       /* receives queries from pods */
    uv_udp_t forwarder;                      /* sends queries upstream */
    struct dns_stream stream;                /* TCP listener */
    struct tt_timer tick;                    /* expires pending queries */
    unsigned ticks;                          /* since resolv.conf was read */
    struct sockaddr_in servers[SERVERS_MAX]; /* upstream name servers */
    uint8_t server_count;
    uint8_t server; /* index of the current upstream */
    struct dns_pending pending;
    char in[MESSAGE_MAX]; /* receive buffer */
    unsigned open;        /* handles not yet closed */
};

/* ---- upstream servers ---- */

static void read_line(struct dns_server *server, struct tt_str line)
{
    struct tt_str word = TT_STR("");
    uint32_t address;
    line = tt_str_trim(line);
    if (tt_str_cut(&line, ' ', &word) && tt_str_eq_c(word, "nameserver") &&
        tt_ipv4_parse(tt_str_trim(line), &address) && address != TT_SERVICE_DNS &&
        server->server_count < SERVERS_MAX) {
        server->servers[server->server_count++] = (struct sockaddr_in){
            .sin_family = AF_INET, .sin_port = htons(PORT), .sin_addr = {htonl(address)}};
    }
}

static void read_servers(struct dns_server *server)
{
    struct tt_buf text;
    struct tt_str line;
    if (tt_file_read("/etc/resolv.conf", FILE_MAX, &text, NULL) != TT_OK) {
        return; /* the file may be being rewritten */
    }
    struct tt_str rest = tt_buf_view(&text);
    server->server_count = 0;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        read_line(server, line);
    }
    tt_buf_fini(&text);
    server->server = server->server < server->server_count ? server->server : 0;
}

static bool upstream(void *ctx, struct sockaddr_in *ret_address)
{
    const struct dns_server *server = ctx;
    if (server->server_count == 0) {
        return false;
    }
    *ret_address = server->servers[server->server];
    return true;
}

/* ---- messages ---- */

static uint16_t id_of(struct tt_str message)
{
    return (uint16_t)((uint8_t)message.ptr[0] << 8 | (uint8_t)message.ptr[1]);
}

static void set_id(char *message, uint16_t id)
{
    message[0] = (char)(id >> 8);
    message[1] = (char)(id & 255);
}

/* Returns a case-sensitive hash of the question section, which a response repeats; 0 if absent. */
static uint64_t hash_query(struct tt_str message)
{
    size_t at = HEADER;
    while (at < message.len && message.ptr[at] != 0) {
        at += 1 + (size_t)(uint8_t)message.ptr[at];
    }
    at += 5; /* name terminator, type and class */
    return at <= message.len ? tt_str_hash(tt_str(message.ptr + HEADER, at - HEADER)) : 0;
}

static void send_to(uv_udp_t *udp, struct tt_str message, const struct sockaddr_in *address)
{
    const uv_buf_t bytes = uv_buf_init((char *)(uintptr_t)message.ptr, (unsigned)message.len);
    /* The client retries. */
    (void)uv_udp_try_send(udp, &bytes, 1, (const struct sockaddr *)address);
}

/* ---- forwarding ---- */

/* Forwards `query` upstream. `alias` is the client's original query if it differs, and is
 * copied. */
static void forward_query(struct dns_server *server, struct tt_str query, struct tt_str alias,
                          const struct sockaddr_in *client)
{
    if (server->server_count == 0 || query.len < HEADER || alias.len > UDP_SIZE) {
        return; /* cannot forward; the client retries */
    }
    struct dns_forward *forward = dns_pending_alloc(&server->pending, client);
    *forward = (struct dns_forward){.until_ms = tt_loop_now_ms(server->loop) + TIMEOUT_MS,
                                    .client = *client,
                                    .query_hash = hash_query(query),
                                    .id = (uint16_t)tt_random_u64(),
                                    .client_id = id_of(query),
                                    .server = server->server,
                                    .alias_size = (uint16_t)alias.len,
                                    .alias = alias.len > 0 ? tt_str_xdup(alias) : NULL};
    set_id((char *)(uintptr_t)query.ptr, forward->id);
    send_to(&server->forwarder, query, &server->servers[forward->server]);
}

static void relay_response(struct dns_server *server, const struct dns_forward *forward,
                           struct tt_str response)
{
    TT_AUTO_BUF struct tt_buf joined;
    tt_buf_init(&joined, MESSAGE_MAX);
    if (forward->alias == NULL) {
        set_id(server->in, forward->client_id);
        send_to(&server->listener, response, &forward->client);
    } else if (dns_reply_alias(tt_str(forward->alias, forward->alias_size), response, UDP_SIZE,
                               &joined) == DNS_RESOLVED) {
        send_to(&server->listener, tt_buf_view(&joined), &forward->client);
    }
}

static void handle_response(struct dns_server *server, struct tt_str response,
                            const struct sockaddr_in *from)
{
    uint16_t id = id_of(response);
    uint64_t query_hash = hash_query(response);
    for (size_t i = 0; i < DNS_PENDING_MAX; i++) {
        struct dns_forward *forward = &server->pending.all[i];
        const struct sockaddr_in *sent_to = &server->servers[forward->server];
        if (forward->until_ms != 0 && forward->id == id && forward->query_hash == query_hash &&
            sent_to->sin_addr.s_addr == from->sin_addr.s_addr &&
            sent_to->sin_port == from->sin_port) {
            relay_response(server, forward, response);
            forward->until_ms = 0;
            return;
        }
    }
}

/* ---- reading ---- */

static void alloc_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    struct dns_server *server = handle->data;
    (void)suggested; /* larger messages use TCP */
    *ret = uv_buf_init(server->in, sizeof server->in);
}

static void received(uv_udp_t *udp, ssize_t size, const uv_buf_t *bytes,
                     const struct sockaddr *address, unsigned flags)
{
    struct dns_server *server = udp->data;
    struct sockaddr_in from;
    (void)bytes; /* the data is already in `in` */
    if (size < HEADER || address == NULL || (flags & UV_UDP_PARTIAL) != 0) {
        return;
    }
    memcpy(&from, address, sizeof from);
    struct tt_str message = tt_str(server->in, (size_t)size);
    if (udp == &server->forwarder) {
        handle_response(server, message, &from);
        return;
    }
    TT_AUTO_BUF struct tt_buf response;
    tt_buf_init(&response, MESSAGE_MAX);
    enum dns_outcome outcome = dns_reply(server->services, message, UDP_SIZE, &response);
    if (outcome == DNS_RESOLVED) {
        send_to(udp, tt_buf_view(&response), &from);
    } else if (outcome == DNS_EXTERNAL) {
        forward_query(server, message, TT_STR(""), &from);
    } else if (outcome == DNS_ALIAS) {
        forward_query(server, tt_buf_view(&response), message, &from);
    }
}

static void tick_fired(struct tt_timer *timer)
{
    struct dns_server *server = TT_CONTAINER_OF(timer, struct dns_server, tick);
    uint64_t now_ms = tt_loop_now_ms(server->loop);
    for (size_t i = 0; i < DNS_PENDING_MAX; i++) {
        struct dns_forward *forward = &server->pending.all[i];
        if (forward->until_ms != 0 && forward->until_ms <= now_ms) {
            forward->until_ms = 0;
            if (forward->server == server->server && server->server_count > 0) {
                server->server = (uint8_t)((server->server + 1) % server->server_count);
            }
        }
    }
    if (++server->ticks >= READ_EVERY) {
        server->ticks = 0;
        read_servers(server);
    }
}

/* ---- lifecycle ---- */

static void handle_closed(struct dns_server *server)
{
    if (--server->open == 0) {
        dns_pending_fini(&server->pending);
        tt_free(server);
    }
}

static void udp_closed(uv_handle_t *handle)
{
    handle_closed(handle->data);
}

static void stream_closed(uv_handle_t *handle)
{
    struct dns_stream *stream = handle->data;
    handle_closed(stream->ctx);
}

static void tick_closed(struct tt_timer *timer)
{
    handle_closed(TT_CONTAINER_OF(timer, struct dns_server, tick));
}

void dns_server_close(struct dns_server *server)
{
    uv_close((uv_handle_t *)&server->listener, udp_closed);
    uv_close((uv_handle_t *)&server->forwarder, udp_closed);
    dns_stream_close(&server->stream, stream_closed);
    tt_timer_close(&server->tick, tick_closed);
}

static int open_udp(struct dns_server *server, uv_udp_t *udp, const struct sockaddr_in *address)
{
    int r = uv_udp_init(tt_loop_uv(server->loop), udp);
    TT_ASSERT(r == 0); /* allocates nothing */
    udp->data = server;
    r = uv_udp_bind(udp, (const struct sockaddr *)address, 0);
    return r != 0 ? r : uv_udp_recv_start(udp, alloc_buffer, received);
}

int dns_server_new(struct tt_loop *loop, const struct services *services,
                   struct dns_server **ret_server, struct tt_err *err)
{
    const struct sockaddr_in any = {.sin_family = AF_INET};
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(PORT), .sin_addr = {htonl(TT_SERVICE_DNS)}};
    struct dns_server *server = TT_NEW(struct dns_server);
    server->loop = loop;
    server->services = services;
    server->open = 4;
    server->stream = (struct dns_stream){.services = services, .upstream = upstream, .ctx = server};
    tt_timer_init(&server->tick, loop, tick_fired);
    tt_timer_start(&server->tick, TICK_MS, TICK_MS);
    read_servers(server);
    int listener_result = open_udp(server, &server->listener, &address);
    int forwarder_result = open_udp(server, &server->forwarder, &any);
    int r = dns_stream_start(&server->stream, loop, &address, err);
    if (listener_result != 0 || forwarder_result != 0) {
        r = TT_FAIL_UV(err, listener_result != 0 ? listener_result : forwarder_result,
                       "listen for DNS over UDP");
    }
    if (r != TT_OK) {
        dns_server_close(server);
        return r;
    }
    *ret_server = server;
    return TT_OK;
}
