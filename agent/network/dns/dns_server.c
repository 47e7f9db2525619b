/* A UDP query is either resolved immediately or forwarded upstream under a new message ID and kept
 * in the pending table. An upstream response is relayed to the client only if its server, ID and
 * question section match.
 *
 * The server never retransmits; clients retry. After a timeout, the next upstream is used. The
 * upstreams come from the node's resolv.conf, which is reread every 30 s.
 *
 * The time of each query is charged to the client's namespace. The server drops the UDP queries
 * of a namespace that has used its share, before it parses them. */
#include "agent/network/dns/dns_server.h"

#include <arpa/inet.h>
#include <string.h>

#include <linux/filter.h>

#include "agent/network/dns/dns_pending.h"
#include "agent/network/dns/dns_reply.h"
#include "agent/network/dns/dns_stream.h"
#include "base/cidr.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/log.h"
#include "base/rng.h"
#include "lib/dns/resolv_conf.h"
#include "model/kinds/core/service_range.h"

enum {
    PORT = 53,
    TIMEOUT_MS = 4000,
    TICK_MS = 1000,
    STALL_MS = 1000,
    READ_EVERY = 30, /* ticks */
    SERVERS_MAX = 3,
    FILE_MAX = 16 << 10,
    MESSAGE_MAX = 4096,
    UDP_SIZE = 512,
    HEADER = 12,
    IP_SOURCE_OFFSET = 12,
    RECEIVE_BUFFER_SIZE = 8 << 20 /* holds the bursts that nftables admits (throttle.c) */
};

struct dns_server {
    struct tt_loop *loop;                    /* owned; its thread owns all fields below */
    const struct services *services;         /* borrowed */
    struct throttle *throttle;               /* borrowed */
    uv_udp_t listener;                       /* receives queries from pods */
    uv_udp_t forwarder;                      /* sends queries upstream */
    struct dns_stream stream;                /* TCP listener */
    struct tt_timer tick;                    /* expires pending queries */
    unsigned ticks;                          /* since resolv.conf was read */
    struct sockaddr_in servers[SERVERS_MAX]; /* upstream name servers */
    uint8_t server_count;
    uint8_t server;     /* index of the current upstream */
    bool lacks_servers; /* this has been logged */
    struct dns_pending pending;
    char in[MESSAGE_MAX]; /* receive buffer */
};

/* ---- upstream servers ---- */

static void read_line(struct dns_server *server, struct tt_str line)
{
    uint32_t address;
    line = tt_resolv_conf_strip_comment(line);
    if (tt_str_eq_c(tt_str_next_word(&line), "nameserver") &&
        tt_ipv4_parse(tt_str_next_word(&line), &address) && address != TT_SERVICE_DNS &&
        server->server_count < SERVERS_MAX) {
        server->servers[server->server_count++] = (struct sockaddr_in){
            .sin_family = AF_INET, .sin_port = htons(PORT), .sin_addr = {htonl(address)}};
    }
}

/* Makes the kernel drop datagrams to the forwarder that do not come from an upstream server. A pod
 * could otherwise fill the socket's buffer. */
static void filter_forwarder(struct dns_server *server)
{
    struct sock_filter code[SERVERS_MAX + 3] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_NET_OFF + IP_SOURCE_OFFSET))};
    uint16_t count = 1;
    uv_os_fd_t fd;
    for (uint8_t i = 0; i < server->server_count; i++) {
        code[count++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K,
                                                     ntohl(server->servers[i].sin_addr.s_addr),
                                                     (uint8_t)(server->server_count - i), 0);
    }
    code[count++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, 0);
    code[count++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, UINT32_MAX);
    const struct sock_fprog program = {count, code};
    if (uv_fileno((uv_handle_t *)&server->forwarder, &fd) == 0) {
        /* handle_response also checks the sender. */
        (void)setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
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
    if (server->server_count == 0 && !server->lacks_servers) {
        TT_LOG(TT_LOG_WARN, "dns",
               "/etc/resolv.conf has no IPv4 name server, so pods cannot resolve external names");
    }
    server->lacks_servers = server->server_count == 0;
    server->server = server->server < server->server_count ? server->server : 0;
    filter_forwarder(server);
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

/* Charges the client's namespace for the thread's time since `began_ns`. */
static void charge(struct dns_server *server, const struct sockaddr_in *client, uint64_t began_ns)
{
    throttle_charge(server->throttle, ntohl(client->sin_addr.s_addr), throttle_elapsed_ns(began_ns),
                    tt_loop_now_ms(server->loop));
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
    uint64_t account = throttle_account(server->throttle, ntohl(client->sin_addr.s_addr));
    struct dns_forward *forward = dns_pending_alloc(&server->pending, client, account);
    if (forward->until_ms != 0) {
        throttle_count(server->throttle, ntohl(forward->client.sin_addr.s_addr),
                       THROTTLE_DNS_FORWARDS);
    }
    *forward = (struct dns_forward){.until_ms = tt_loop_now_ms(server->loop) + TIMEOUT_MS,
                                    .client = *client,
                                    .account = account,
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
            uint64_t began_ns = tt_clock_ns(tt_clock_real());
            relay_response(server, forward, response);
            charge(server, &forward->client, began_ns);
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

static void handle_query(struct dns_server *server, struct tt_str query,
                         const struct sockaddr_in *client)
{
    TT_AUTO_BUF struct tt_buf response;
    tt_buf_init(&response, MESSAGE_MAX);
    enum dns_outcome outcome = dns_reply(server->services, query, UDP_SIZE, &response);
    if (outcome == DNS_RESOLVED) {
        send_to(&server->listener, tt_buf_view(&response), client);
    } else if (outcome == DNS_EXTERNAL) {
        forward_query(server, query, TT_STR(""), client);
    } else if (outcome == DNS_ALIAS) {
        forward_query(server, tt_buf_view(&response), query, client);
    }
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
    uint32_t client = ntohl(from.sin_addr.s_addr);
    struct tt_str message = tt_str(server->in, (size_t)size);
    if (udp == &server->forwarder) {
        handle_response(server, message, &from);
    } else if (throttle_wait_ms(server->throttle, client, tt_loop_now_ms(server->loop)) > 0) {
        throttle_count(server->throttle, client, THROTTLE_DNS_CPU);
    } else {
        uint64_t began_ns = tt_clock_ns(tt_clock_real());
        handle_query(server, message, &from);
        charge(server, &from, began_ns);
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

static void close_handles(void *ctx)
{
    struct dns_server *server = ctx;
    uv_close((uv_handle_t *)&server->listener, NULL);
    uv_close((uv_handle_t *)&server->forwarder, NULL);
    dns_stream_close(&server->stream, NULL);
    tt_timer_close(&server->tick, NULL);
}

void dns_server_free(struct dns_server *server)
{
    if (server != NULL) {
        tt_loop_free(server->loop);
        dns_pending_fini(&server->pending);
        tt_free(server);
    }
}

static void enlarge_buffer(uv_udp_t *udp)
{
    const int size = RECEIVE_BUFFER_SIZE;
    uv_os_fd_t fd;
    if (uv_fileno((uv_handle_t *)udp, &fd) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof size) != 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size); /* capped by rmem_max */
    }
}

static int open_udp(struct dns_server *server, uv_udp_t *udp, const struct sockaddr_in *address)
{
    int r = uv_udp_init(tt_loop_uv(server->loop), udp);
    TT_ASSERT(r == 0); /* allocates nothing */
    udp->data = server;
    r = uv_udp_bind(udp, (const struct sockaddr *)address, 0);
    enlarge_buffer(udp);
    return r != 0 ? r : uv_udp_recv_start(udp, alloc_buffer, received);
}

int dns_server_new(const struct services *services, struct throttle *throttle,
                   struct dns_server **ret_server, struct tt_err *err)
{
    const struct sockaddr_in any = {.sin_family = AF_INET};
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(PORT), .sin_addr = {htonl(TT_SERVICE_DNS)}};
    struct dns_server *server = TT_NEW(struct dns_server);
    const struct tt_loop_config config = {.name = "dns",
                                          .mailbox_max = 1,
                                          .on_stop = close_handles,
                                          .stall_ms_max = STALL_MS,
                                          .ctx = server};
    server->loop = tt_loop_new(&config, err);
    if (server->loop == NULL) {
        dns_server_free(server);
        return TT_EINTERNAL;
    }
    server->services = services;
    server->throttle = throttle;
    server->stream = (struct dns_stream){
        .services = services, .throttle = throttle, .upstream = upstream, .ctx = server};
    tt_timer_init(&server->tick, server->loop, tick_fired);
    tt_timer_start(&server->tick, TICK_MS, TICK_MS);
    int listener_result = open_udp(server, &server->listener, &address);
    int forwarder_result = open_udp(server, &server->forwarder, &any);
    read_servers(server);
    int r = dns_stream_start(&server->stream, server->loop, &address, err);
    if (listener_result != 0 || forwarder_result != 0) {
        r = TT_FAIL_UV(err, listener_result != 0 ? listener_result : forwarder_result,
                       "listen for DNS over UDP");
    }
    if (r == TT_OK) {
        r = tt_loop_start(server->loop, err);
    }
    if (r != TT_OK) {
        close_handles(server);
        dns_server_free(server);
        return r;
    }
    *ret_server = server;
    return TT_OK;
}
