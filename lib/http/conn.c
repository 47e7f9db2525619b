/* The protocol-independent lifecycle of a server connection:
 *   accept → handshake → open (ALPN selects the protocol) → [draining] → closing → closed
 * Output is never written inside a protocol callback. A connection with pending output joins the
 * server's dirty list, and the end of the turn flushes each with one coalesced write. Streams are
 * also closed and aborted there, so a connection is never freed inside its own callback. A
 * connection is unauthenticated until a certificate or the handler identifies the client.
 * In each iteration of the loop, a tenant has one time slice for reads and one for flushes.
 * Failure modes: the peer disconnects (closed), violates the protocol or floods (aborted), or stops
 * reading or writing (detected by the sweep). */
#include "lib/http/server_internal.h"

#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/share.h"
#include "lib/tls/address.h"

enum { FILL_ROUNDS_MAX = 32, SLICE_NS = 10000000, RESET_GRACE_MS = 5000 };

static bool has_time(const struct http_slice *slice, const struct http_conn *conn)
{
    return slice->used_ns < SLICE_NS || slice->now_ms != http_now(conn->server);
}

/* Charges the time since `began_ns` to the slice, and returns the current time. */
static uint64_t charge(struct http_slice *slice, const struct http_conn *conn, uint64_t began_ns)
{
    uint64_t now_ms = http_now(conn->server), now_ns = tt_clock_ns(tt_clock_real());
    slice->used_ns = (slice->now_ms == now_ms ? slice->used_ns : 0) + (now_ns - began_ns);
    slice->now_ms = now_ms;
    return now_ns;
}

bool http_conn_may_flush(const struct http_conn *conn)
{
    return has_time(&conn->account->time_account->flushes, conn);
}

static bool conn_may_read(void *ctx)
{
    const struct http_conn *conn = ctx;
    return has_time(&conn->account->time_account->reads, conn);
}

void http_conn_dirty(struct http_conn *conn)
{
    if (tt_list_empty(&conn->dirty_link)) {
        http_server_has_dirty(conn->server);
        tt_list_push_back(&conn->server->dirty, &conn->dirty_link);
    }
}

void http_conn_abort(struct http_conn *conn)
{
    if (!conn->is_aborting) {
        conn->is_aborting = true;
        conn->server->stats.connections_cut++;
    }
    http_conn_dirty(conn);
}

void http_conn_write(struct http_conn *conn, struct tt_str bytes)
{
    if (tt_tls_stream_write(conn->stream, bytes) < 0) {
        http_conn_abort(conn); /* unreachable: fill stops one frame short of the limit */
    }
}

bool http_conn_may_fill(const struct http_conn *conn)
{
    return !conn->is_aborting && tt_tls_stream_queued(conn->stream) < HTTP_FILL_MAX;
}

bool http_conn_spend(struct http_conn *conn, uint32_t *counter, uint32_t max)
{
    uint64_t now = http_now(conn->server);
    if (now - conn->budget_ms >= 1000) {
        conn->budget_ms = now;
        conn->budget_resets = 0;
        conn->budget_frames = 0;
    }
    return ++*counter <= max;
}

/* Marks the connection as authenticated and moves it to the account of `identity`. */
static void authenticate(struct http_conn *conn, struct tt_str identity)
{
    tt_unauth_conn_remove(&conn->unauth);
    http_overload_release_burst(conn);
    http_account_move(conn, identity);
    http_overload_authenticated(conn);
}

static bool is_anonymous(const struct http_conn *conn)
{
    return conn->account->share == &conn->server->unauth_share;
}

/* Applies only to authenticated connections; unauthenticated ones are limited by eviction. */
static bool is_over_limit(const struct http_conn *conn)
{
    const struct tt_http_limits *limits = &conn->server->limits;
    const struct http_account *account = conn->account;
    uint32_t total = conn->server->auth_share.connections;
    uint32_t own = http_account_owner(conn->account)->refs;
    return account->share == &conn->server->auth_share &&
           (account->refs > limits->connections_per_client_max || total > limits->connections_max ||
            (!conn->is_component && own > 1 &&
             (own > limits->connections_per_tenant_max ||
              own > conn->server->overload.connections_max ||
              !tt_share_fits(own, total, limits->connections_max))));
}

void tt_http_authenticate(struct tt_http_exchange *ex, struct tt_str identity)
{
    if (!is_anonymous(ex->conn)) {
        return;
    }
    const struct http_share *share = &ex->server->auth_share;
    size_t body_bytes = share->body_bytes;
    authenticate(ex->conn, identity);
    /* Other requests of the connection may bring bodies that no limit of the client has seen. */
    bool has_excess = share->body_bytes - body_bytes > ex->body_len &&
                      !tt_share_fits(http_account_owner(ex->conn->account)->body_bytes,
                                     share->body_bytes, share->body_bytes_max);
    if (has_excess || is_over_limit(ex->conn)) {
        http_conn_abort(ex->conn); /* draining would wait for a watch that never ends */
    }
}

static void conn_opened(void *ctx, struct tt_tls_stream *stream)
{
    struct http_conn *conn = ctx;
    struct tt_http_server *server = conn->server;
    const struct tt_peer_identity *peer = tt_tls_stream_peer(stream);
    if (peer) {
        conn->is_component = peer->role == TT_IDENTITY_SERVER || peer->role == TT_IDENTITY_AGENT ||
                             peer->role == TT_IDENTITY_SITE;
        authenticate(conn, tt_str_c(peer->uri));
    } else {
        tt_unauth_conn_progress(&conn->unauth);
    }
    bool is_h2 = tt_str_eq_c(tt_tls_stream_alpn(stream), "h2");
    const struct http_protocol *protocol = is_h2 ? &http2_protocol : &http1_protocol;
    struct tt_err err;
    tt_err_init(&err);
    if (protocol->open(conn, &err) < 0) {
        TT_LOG(TT_LOG_ERROR, "http", "cannot open a connection", TT_F_ERR(&err));
        http_conn_abort(conn);
        return;
    }
    conn->protocol = protocol;
    conn->idle_since_ms = http_now(server);
    if (is_over_limit(conn)) {
        server->stats.connections_cut++;
        protocol->reject(conn);
        conn->is_draining = true;
    } else if (server->is_stopping) {
        conn->is_draining = true;
        protocol->drain(conn);
    }
    http_conn_dirty(conn);
}

static void conn_data(void *ctx, struct tt_tls_stream *stream, struct tt_str bytes)
{
    (void)stream;
    struct http_conn *conn = ctx;
    if (conn->is_aborting || !conn->protocol) {
        return;
    }
    uint64_t began_ns = tt_clock_ns(tt_clock_real());
    conn->received_size += bytes.len;
    if (conn->protocol->receive(conn, bytes) < 0) {
        http_conn_abort(conn);
    }
    if (is_anonymous(conn)) {
        http_overload_charge_burst(conn);
    }
    (void)charge(&conn->account->time_account->reads, conn, began_ns);
    http_conn_dirty(conn);
}

static void conn_writable(void *ctx, struct tt_tls_stream *stream)
{
    (void)stream;
    http_conn_dirty(ctx);
}

static void conn_free(struct http_conn *conn)
{
    struct tt_http_server *server = conn->server;
    http_exchange_close_all(conn);
    if (conn->protocol) {
        conn->protocol->close(conn);
    }
    (void)http_conn_charge(conn, 0); /* releases the charge */
    tt_unauth_conn_remove(&conn->unauth);
    http_overload_release_burst(conn);
    tt_list_remove(&conn->dirty_link);
    tt_list_remove(&conn->link);
    http_account_unref(server, conn->account);
    TT_ASSERT(server->conn_count > 0);
    server->conn_count--;
    tt_free(conn);
    http_server_maybe_closed(server);
}

static void conn_closed(void *ctx, struct tt_tls_stream *stream, const struct tt_err *err)
{
    (void)stream;
    struct http_conn *conn = ctx;
    if (err && !conn->protocol && !conn->is_aborting) {
        TT_LOG(TT_LOG_DEBUG, "http", "handshake failed", TT_F_ERR(err));
    }
    conn->has_client_closed = !conn->is_aborting && !(err && conn->server->limits.is_relay);
    conn_free(conn);
}

void http_conn_accept(struct tt_http_server *server, int fd, const char *remote)
{
    server->stats.connections_seen++;
    if (server->is_stopping) {
        server->stats.connections_cut++;
        close(fd);
        return;
    }
    if (server->limits.headroom) {
        tt_socket_limit_buffers(fd, true);
    } else if (server->limits.is_relay) {
        tt_socket_limit_relay(fd);
    }
    struct http_conn *conn = TT_NEW(struct http_conn);
    conn->server = server;
    conn->account = http_account_new_anonymous(server, remote);
    struct tt_unauth_conn *evicted = tt_unauth_set_add(server->unauth_conns, &conn->unauth, remote);
    if (evicted) {
        http_conn_abort(TT_CONTAINER_OF(evicted, struct http_conn, unauth));
    }
    tt_list_init(&conn->dirty_link);
    tt_list_init(&conn->exchanges);
    tt_list_push_back(&server->conns, &conn->link);
    server->conn_count++;
    struct tt_tls_stream_config config = {
        .loop = server->loop,
        .tls = server->tls,
        .write_queue_max = HTTP_QUEUE_MAX,
        .unauth = &conn->unauth,
        .handshake_timeout_ms = server->limits.header_timeout_ms,
        .events = {conn_opened, conn_data, conn_writable, conn_closed},
        .may_read = conn_may_read,
        .ctx = conn,
    };
    struct tt_err err;
    tt_err_init(&err);
    if (tt_tls_stream_accept(&config, fd, &conn->stream, &err) < 0) {
        TT_LOG(TT_LOG_WARN, "http", "cannot accept a connection", TT_F_ERR(&err));
        conn_free(conn);
    }
}

/* Runs the pending drain callbacks while the tenant has time left, and charges them from *lap_ns,
 * which it advances. Most connections have none, so a flag avoids touching every exchange. */
static void drain_callbacks(struct http_conn *conn, uint64_t *lap_ns)
{
    if (!conn->wants_drain) {
        return;
    }
    conn->wants_drain = false; /* exchanges that still wait set it again */
    struct tt_list *node = conn->exchanges.next;
    for (uint32_t left = conn->exchange_count; left > 0 && node != &conn->exchanges; left--) {
        struct tt_http_exchange *ex = TT_CONTAINER_OF(node, struct tt_http_exchange, link);
        node = node->next;
        if (!ex->wants_drain) {
            continue;
        }
        http_exchange_drained(ex);
        *lap_ns = charge(&conn->account->time_account->flushes, conn, *lap_ns);
        if (!http_conn_may_flush(conn) && node != &conn->exchanges) {
            tt_list_remove(&conn->exchanges); /* the remaining exchanges go first next time */
            tt_list_push_back(node, &conn->exchanges);
            conn->wants_drain = true;
            http_conn_dirty(conn);
            return;
        }
    }
}

void http_conn_flush(struct http_conn *conn)
{
    tt_list_remove(&conn->dirty_link);
    if (conn->is_aborting) { /* also while closing, which is not immediate */
        conn->is_closing = true;
        tt_tls_stream_abort(conn->stream);
        return;
    }
    if (conn->is_closing) {
        return;
    }
    if (!conn->protocol) {
        return;
    }
    uint64_t lap_ns = tt_clock_ns(tt_clock_real());
    bool more = true;
    for (int round = 0; more && round < FILL_ROUNDS_MAX && !conn->is_aborting; round++) {
        more = conn->protocol->fill(conn);
        tt_tls_stream_flush(conn->stream);
        more = more && http_conn_may_fill(conn);
    }
    drain_callbacks(conn, &lap_ns);
    if (is_anonymous(conn)) {
        http_overload_charge_burst(conn);
    }
    (void)charge(&conn->account->time_account->flushes, conn, lap_ns);
    if (conn->is_aborting || more) {
        http_conn_dirty(conn);
    } else if (conn->protocol->is_finished(conn)) {
        conn->is_closing = true;
        tt_tls_stream_close(conn->stream);
    }
}

/* Reports whether the peer has stalled this exchange for too long. */
static bool is_stalled(const struct tt_http_exchange *ex, uint64_t now_ms)
{
    if (ex->state == HTTP_EX_RECEIVING) { /* progress_ms is the start of the request */
        return now_ms - ex->progress_ms >
               ex->server->limits.header_timeout_ms + ex->body_len / HTTP_BODY_BYTES_PER_MS;
    }
    /* A user may pause the output of an upgraded session for a long time (ADR 0749). */
    uint64_t timeout_ms = ex->on_data ? (uint64_t)TT_TLS_UNREAD_MS_MAX : (uint64_t)HTTP_STALL_MS;
    return ex->out_bytes > 0 && now_ms - ex->progress_ms > timeout_ms;
}

/* Resets a stalled HTTP/2 response, since its connection may carry the requests of other users.
 * Returns false if the connection must be aborted instead, as when the reset cannot be sent. */
static bool reset_stalled(struct tt_http_exchange *ex, uint64_t now_ms)
{
    struct http_conn *conn = ex->conn;
    if (conn->protocol != &http2_protocol || is_anonymous(conn) || ex->state == HTTP_EX_RECEIVING ||
        now_ms - ex->progress_ms > HTTP_STALL_MS + RESET_GRACE_MS) {
        return false;
    }
    conn->protocol->abort(ex);
    http_conn_dirty(conn);
    return true;
}

/* Reports whether a server has paused the response for a slow client, whose timeout it enforces. */
static bool is_paused_by_relay(const struct tt_http_exchange *ex)
{
    const struct http_conn *conn = ex->conn;
    return conn->server->limits.is_relay && conn->protocol == &http2_protocol &&
           conn->is_component && tt_http_peer(ex)->role == TT_IDENTITY_SERVER &&
           ex->out_bytes > 0 && http2_is_window_closed(ex);
}

/* Returns false if a stalled exchange caused the connection to be aborted. */
static bool sweep_exchanges(struct http_conn *conn, uint64_t now_ms)
{
    struct tt_list *node = conn->exchanges.next;
    while (node != &conn->exchanges) {
        struct tt_http_exchange *ex = TT_CONTAINER_OF(node, struct tt_http_exchange, link);
        node = node->next;
        bool has_relay_aborted = conn->server->limits.is_relay && ex->is_paused &&
                                 tt_tls_stream_is_disconnected(conn->stream);
        if (is_paused_by_relay(ex)) {
            ex->progress_ms = now_ms;
        }
        if (has_relay_aborted || (is_stalled(ex, now_ms) && !reset_stalled(ex, now_ms))) {
            http_conn_abort(conn);
            return false;
        }
        bool is_body_unneeded =
            ex->state == HTTP_EX_ENDED && !ex->request_complete && ex->out_bytes == 0;
        if (is_body_unneeded && now_ms - ex->progress_ms >= HTTP_SWEEP_MS) {
            conn->protocol->cut_request(ex);
            http_conn_dirty(conn);
        }
    }
    return true;
}

void http_conn_sweep(struct http_conn *conn, uint64_t now_ms)
{
    if (conn->is_closing || !conn->protocol || !sweep_exchanges(conn, now_ms)) {
        return;
    }
    bool has_lingered = conn->linger_until_ms != 0 && now_ms >= conn->linger_until_ms;
    uint64_t idle_ms = conn->exchange_count == 0 ? now_ms - conn->idle_since_ms : 0;
    if (has_lingered || (conn->is_draining && idle_ms > HTTP_LINGER_MS)) {
        conn->is_closing = true;
        tt_tls_stream_close(conn->stream);
    } else if (!conn->is_draining && idle_ms > conn->account->share->idle_timeout_ms) {
        conn->is_draining = true;
        conn->protocol->drain(conn);
        http_conn_dirty(conn);
    }
}
