/* Each exchange records what it was last charged, and http_exchange_charge applies the difference.
 * The amount is an estimate from above: output that is shared with other clients counts in full,
 * because an unread response keeps it alive. */
#include "lib/http/retained.h"

#include "lib/http/server_internal.h"

enum { EXCHANGE_SIZE = 2048 }; /* the struct and the codec's stream */

void http_exchange_charge(struct tt_http_exchange *ex)
{
    /* The unanswered part of the body has its own limits. */
    size_t size = EXCHANGE_SIZE + tt_arena_used(ex->arena) + ex->buffer_size + ex->part_size +
                  ex->out_bytes + (ex->body_cap > HTTP_KEEP_MAX ? ex->body_cap - ex->body_len : 0);
    http_account_owner(ex->conn->account)->retained_bytes += size - ex->retained_bytes;
    ex->retained_bytes = size;
}

bool http_conn_may_retain(const struct http_conn *conn, size_t extra_bytes)
{
    return conn->is_component || http_account_owner(conn->account)->retained_bytes <
                                     conn->server->limits.retained_max + extra_bytes;
}

bool tt_http_may_allocate(struct tt_http_exchange *ex)
{
    if (ex->server->allocating) {
        http_exchange_charge(ex->server->allocating);
    }
    ex->server->allocating = ex;
    return http_conn_may_retain(ex->conn, ex->retained_bytes);
}

void tt_http_retain(struct tt_http_exchange *ex, size_t size)
{
    ex->buffer_size += size;
    http_exchange_charge(ex);
}

void tt_http_on_closed(struct tt_http_exchange *ex, void (*closed)(void *ctx), void *ctx)
{
    ex->on_closed = closed;
    ex->closed_ctx = ctx;
}
