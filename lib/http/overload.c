/* Sheds load when the process is short of memory. New requests are rejected at the budget, and
 * connections are closed at twice as many bytes. Another tenant may have caused the shortage, so
 * each keeps a quarter of its configured bytes and half of its connections. */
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
        *overload = (struct http_overload){SIZE_MAX, limits->retained_max, SIZE_MAX, UINT64_MAX, 0};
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
