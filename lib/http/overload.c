/* Sheds load when the process is short of memory. New requests are rejected at the budget, and
 * connections are closed at twice as many bytes. Another tenant may have caused the shortage, so
 * each keeps a quarter of its configured bytes and half of its connections.
 *
 * An unauthenticated request is never rejected for what other connections hold, because it may
 * carry a token. Each such connection has a reservation, and eviction limits the rest. */
#include "lib/http/server_internal.h"

#include "base/headroom.h"
#include "base/intmath.h"
#include "base/log.h"

enum {
    MEASURE_MS = 10,
    SHED_MS = 100,
    BUDGET_MIN = 8 << 20,        /* ordinary clients keep working without any headroom */
    CONNECTION_SIZE = 128 << 10, /* with full buffers; an idle one takes less than half */
    AUTOTUNED_SIZE = 32 << 20,   /* the default maximum of net.ipv4.tcp_rmem in recent kernels */
    RESERVED_SIZE = 64 << 10,    /* per unauthenticated connection; fits one ordinary request */
    BURST_BYTES_MAX = 16 << 20,  /* of all unauthenticated connections */
    BURST_BASE_MS = 100, /* added to each burst's age, so that size decides among new ones */
};

static size_t conn_size(const struct http_conn *conn)
{
    size_t size = conn->codec_bytes;
    for (struct tt_list *n = conn->exchanges.next; n != &conn->exchanges; n = n->next) {
        const struct tt_http_exchange *ex = TT_CONTAINER_OF(n, struct tt_http_exchange, link);
        size += ex->retained_bytes + ex->body_len;
    }
    return size;
}

/* Reports whether the tenant's remaining connections are too many, or hold too much and `size`
 * bytes are a significant part of that. */
static bool is_excess(const struct tt_http_server *server, const struct http_account *owner,
                      size_t size)
{
    size_t count = owner->refs - owner->shed_count;
    size_t total = owner->retained_bytes + owner->body_bytes - owner->shed_bytes;
    size_t total_max = 2 * server->overload.budget + server->limits.large_body_size_max;
    return count > server->overload.connections_max ||
           (total > total_max && size >= total / tt_size_max(count, 1));
}

/* Resets the accounts' shed counters, and reports whether any of them exceeds the budget. */
static bool find_excess(struct tt_http_server *server)
{
    bool has_excess = false;
    struct tt_str key;
    void *value;
    for (size_t at = 0; tt_map_next(server->accounts, &at, &key, &value);) {
        struct http_account *account = value;
        account->shed_count = account->shed_bytes = 0;
        has_excess = has_excess || is_excess(server, account, SIZE_MAX);
    }
    return has_excess;
}

/* Closes the excess connections of each tenant, newest first. */
static void shed(struct tt_http_server *server)
{
    for (struct tt_list *n = server->conns.prev; n != &server->conns; n = n->prev) {
        struct http_conn *conn = TT_CONTAINER_OF(n, struct http_conn, link);
        struct http_account *owner = http_account_owner(conn->account);
        size_t size = conn_size(conn);
        if (conn->is_component || !is_excess(server, owner, size)) {
            continue;
        }
        if (owner->shed_count == 0) {
            TT_LOG(TT_LOG_WARN, "http", "memory is low; closing connections of a client",
                   TT_F_C("client", owner->key), TT_F_U64("connections", owner->refs),
                   TT_F_U64("bytes", owner->retained_bytes + owner->body_bytes));
        }
        owner->shed_count++;
        owner->shed_bytes += size;
        http_conn_abort(conn);
    }
}

void http_overload_update(struct tt_http_server *server)
{
    const struct tt_http_limits *limits = &server->limits;
    struct http_overload *overload = &server->overload;
    uint64_t now_ms = http_now(server);
    if (now_ms < overload->measure_ms) {
        return;
    }
    if (limits->headroom == NULL) {
        overload->budget = overload->connections_max = SIZE_MAX;
        overload->retained_max = limits->retained_max;
        overload->measure_ms = UINT64_MAX;
        return;
    }
    overload->measure_ms = now_ms + MEASURE_MS;
    uint64_t budget = tt_headroom_measure(limits->headroom) / limits->headroom_divisor;
    overload->budget =
        (size_t)tt_u64_max(budget, tt_size_max(limits->retained_max / 4, BUDGET_MIN));
    overload->retained_max = tt_size_min(overload->budget, limits->retained_max);
    size_t count_max = overload->budget / CONNECTION_SIZE;
    overload->connections_max = tt_size_max(count_max, limits->connections_per_tenant_max / 2);
    struct tt_unauth_conn *evicted;
    while ((evicted = tt_unauth_set_evict(server->unauth_conns, count_max))) {
        http_conn_abort(TT_CONTAINER_OF(evicted, struct http_conn, unauth));
    }
    http_exchange_pool_trim(server, (uint32_t)tt_size_min(count_max, UINT32_MAX));
    if (now_ms >= overload->shed_ms) {
        overload->shed_ms = now_ms + SHED_MS;
        if (find_excess(server)) {
            shed(server);
        }
    }
}

void http_overload_authenticated(struct http_conn *conn)
{
    const struct tt_http_server *server = conn->server;
    size_t count_max = tt_size_max(server->overload.retained_max / AUTOTUNED_SIZE, 1);
    if (server->limits.headroom != NULL &&
        (conn->is_component || http_account_owner(conn->account)->refs <= count_max)) {
        tt_tls_stream_autotune(conn->stream);
    }
}

static void set_burst(struct http_conn *conn, size_t size)
{
    struct http_overload *overload = &conn->server->overload;
    struct http_burst *burst = &conn->account->burst;
    if (burst->size == 0 && size > 0) {
        burst->conn = conn;
        burst->since_ms = http_now(conn->server);
        tt_list_push_back(&overload->bursts, &burst->link);
    } else if (burst->size > 0 && size == 0) {
        tt_list_remove(&burst->link);
    }
    overload->burst_bytes += size - burst->size;
    burst->size = size;
}

/* Returns the connection whose burst has the largest product of size and age. By size alone, many
 * small idle bursts would displace every large request. */
static struct http_conn *find_victim(const struct http_overload *overload, uint64_t now_ms)
{
    struct http_conn *victim = NULL;
    uint64_t cost_max = 0;
    for (struct tt_list *n = overload->bursts.next; n != &overload->bursts; n = n->next) {
        const struct http_burst *burst = TT_CONTAINER_OF(n, struct http_burst, link);
        uint64_t cost = burst->size * (now_ms - burst->since_ms + BURST_BASE_MS);
        if (cost >= cost_max) {
            cost_max = cost;
            victim = burst->conn;
        }
    }
    TT_ASSERT(victim != NULL);
    return victim;
}

void http_overload_charge_burst(struct http_conn *conn)
{
    const struct http_overload *overload = &conn->server->overload;
    size_t size = conn->account->retained_bytes + conn->account->body_bytes;
    set_burst(conn, size - tt_size_min(size, RESERVED_SIZE));
    while (overload->burst_bytes > tt_size_min(overload->retained_max, BURST_BYTES_MAX)) {
        struct http_conn *victim = find_victim(overload, http_now(conn->server));
        http_conn_abort(victim); /* its protocol neither receives nor fills again */
        http_exchange_close_all(victim);
        set_burst(victim, 0);
    }
}

void http_overload_release_burst(struct http_conn *conn)
{
    set_burst(conn, 0);
}
