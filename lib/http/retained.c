/* Each exchange records what it was last charged, and http_exchange_charge applies the difference.
 * The amount is an estimate from above: output that is shared with other clients counts in full,
 * because an unread response keeps it alive. */
#include "lib/http/retained.h"

#include "base/intmath.h"
#include "lib/http/server_internal.h"

enum {
    EXCHANGE_SIZE = 2048,         /* the struct and the codec's stream */
    PART_OVERHEAD = 48,           /* of the allocation that holds a copied part */
    CODEC_FREE_SIZE = 64 << 10,   /* an idle HTTP/2 session takes about half of it */
    CODEC_STREAM_SIZE = 1024,     /* included in EXCHANGE_SIZE */
    CODEC_UNAUTH_MAX = 128 << 10, /* fits the largest field that nghttp2 decodes */
};

void http_exchange_charge(struct tt_http_exchange *ex)
{
    /* The unanswered part of the body has its own limits. The buffers that the exchange kept in
     * the pool count even if this request does not use them. */
    size_t size = EXCHANGE_SIZE + tt_size_max(tt_arena_used(ex->arena), HTTP_ARENA_CHUNK) +
                  ex->buffer_size + ex->part_size + ex->out_bytes + (ex->body_cap - ex->body_len) +
                  tt_size_min(ex->copy_cap, HTTP_KEEP_MAX);
    if (ex->parts != ex->inline_parts) { /* a pod can make each byte a separate part */
        size += ex->parts_cap * sizeof *ex->parts + (size_t)ex->parts_count * PART_OVERHEAD;
    }
    http_account_owner(ex->conn->account)->retained_bytes += size - ex->retained_bytes;
    ex->retained_bytes = size;
}

bool http_conn_may_retain(const struct http_conn *conn, size_t extra_bytes)
{
    return conn->is_component || http_account_owner(conn->account)->retained_bytes <
                                     conn->server->overload.retained_max + extra_bytes;
}

bool http_conn_charge(struct http_conn *conn, size_t size)
{
    size -= tt_size_min(size, CODEC_FREE_SIZE + (size_t)conn->exchange_count * CODEC_STREAM_SIZE);
    if (conn->account->share == &conn->server->unauth_share) {
        return size <= CODEC_UNAUTH_MAX;
    }
    bool has_grown = size > conn->codec_bytes;
    http_account_owner(conn->account)->retained_bytes += size - conn->codec_bytes;
    conn->codec_bytes = size;
    return !has_grown || http_conn_may_retain(conn, conn->server->overload.retained_max / 2);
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
