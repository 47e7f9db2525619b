/* Exchanges: their pool, the queue of outgoing parts, and the response functions.
 * An exchange goes from RECEIVING to HANDLING, optionally STREAMING, and ENDED. It returns to the
 * pool once the protocol has sent the last byte or the stream is lost. A request that is rejected
 * early (too large, too many) goes from RECEIVING directly to ENDED. If the stream is lost while
 * the handler has the exchange, `cancelled` is called first.
 * A typical request allocates nothing: the arena keeps a chunk, small body and copy buffers stay
 * with the pooled exchange, and the first parts are inline. Parts with an owner are sent in place
 * and copied only into the TLS queue. */
#include "lib/http/server_internal.h"

#include "base/intmath.h"
#include "base/json.h"
#include "lib/http/gateway.h"

enum { ARENA_MAX = 64 * 1024 * 1024, PARTS_KEPT_MAX = 96, HELD_SIZE_MIN = 64 * 1024 };

static void free_buffers_above(struct tt_http_exchange *ex, size_t size)
{
    if (ex->body_cap > size) {
        tt_free(ex->body);
        ex->body = NULL;
        ex->body_cap = 0;
    }
    if (ex->copy_cap > size) {
        tt_free(ex->copy);
        ex->copy = NULL;
        ex->copy_cap = 0;
    }
}

struct tt_http_exchange *http_exchange_new(struct http_conn *conn)
{
    struct tt_http_server *server = conn->server;
    struct tt_list *node = tt_list_pop_front(&server->pool);
    struct tt_http_exchange *ex;
    if (node) {
        ex = TT_CONTAINER_OF(node, struct tt_http_exchange, link);
        server->pool_count--;
        if (server->pool_count < server->pool_low) {
            server->pool_low = server->pool_count;
        }
    } else {
        ex = TT_NEW(struct tt_http_exchange);
        ex->arena = tt_arena_new(HTTP_ARENA_CHUNK, ARENA_MAX);
        ex->server = server;
        ex->parts = ex->inline_parts;
        ex->parts_cap = HTTP_INLINE_PARTS;
        server->pool_low = 0;
    }
    TT_ASSERT(ex->out_bytes == 0 && ex->parts_count == 0);
    ex->conn = conn;
    ex->state = HTTP_EX_RECEIVING;
    ex->request = (struct tt_http_request){.method = TT_HTTP_OTHER};
    ex->content_length = UINT64_MAX;
    ex->is_allowed = ex->accepts_gzip = false;
    ex->impersonation = ex->headers = ex->handshake = (struct http_headers){NULL, NULL};
    ex->progress_ms = http_now(server);
    tt_list_push_back(&conn->exchanges, &ex->link);
    conn->exchange_count++;
    /* Otherwise, the buffers that another tenant left in the pool could use up this one's limit. */
    if (http_account_owner(conn->account)->retained_bytes > server->overload.retained_max / 4) {
        free_buffers_above(ex, 0);
    }
    http_exchange_charge(ex);
    return ex;
}

static void exchange_free(struct tt_http_exchange *ex)
{
    tt_arena_free(ex->arena);
    tt_free(ex->body);
    tt_free(ex->copy);
    if (ex->parts != ex->inline_parts) {
        tt_free(ex->parts);
    }
    tt_free(ex);
}

/* Shrinks the empty queue of parts to its initial capacity. */
static void reset_parts(struct tt_http_exchange *ex)
{
    if (ex->parts != ex->inline_parts) {
        tt_free(ex->parts);
        ex->parts = ex->inline_parts;
        ex->parts_cap = HTTP_INLINE_PARTS;
    }
    ex->parts_head = 0;
}

/* Resets an exchange for reuse, keeping small buffers. */
static void exchange_reset(struct tt_http_exchange *ex)
{
    free_buffers_above(ex, HTTP_KEEP_MAX);
    reset_parts(ex);
    tt_arena_reset(ex->arena);
    ex->conn = NULL;
    ex->stream_id = 0;
    ex->reject_status = 0;
    ex->request_complete = false;
    ex->is_deferred = false;
    ex->expect_continue = false;
    ex->header_count = 0;
    ex->header_bytes = 0;
    ex->body_len = 0;
    ex->on_drain = NULL;
    ex->on_data = NULL;
    ex->is_paused = false;
    ex->wants_drain = false;
    ex->retained_bytes = ex->buffer_size = ex->part_size = 0;
    ex->relayed_for = 0;
    ex->on_closed = NULL;
    ex->user = NULL;
}

void http_exchange_close(struct tt_http_exchange *ex)
{
    struct tt_http_server *server = ex->server;
    struct http_conn *conn = ex->conn;
    if (ex->state == HTTP_EX_HANDLING || ex->state == HTTP_EX_STREAMING) {
        ex->state = HTTP_EX_ENDED;
        server->stats.cancelled++;
        server->handler.cancelled(server->handler.ctx, ex);
    }
    if (ex->on_closed) {
        ex->on_closed(ex->closed_ctx);
    }
    http_exchange_drop_output(ex);
    http_account_body(conn->account, 0, ex->body_len);
    http_account_owner(conn->account)->retained_bytes -= ex->retained_bytes;
    server->allocating = server->allocating == ex ? NULL : server->allocating;
    if (ex->account) {
        TT_ASSERT(ex->account->requests > 0);
        http_account_requests(ex->account, 0, 1);
        ex->account = NULL;
    }
    tt_list_remove(&ex->link);
    TT_ASSERT(conn->exchange_count > 0);
    conn->exchange_count--;
    if (conn->exchange_count == 0) {
        conn->idle_since_ms = http_now(server);
        if (!conn->was_used) { /* repeated requests must not get newer connections evicted */
            conn->was_used = true;
            tt_unauth_conn_progress(&conn->unauth);
        }
    }
    exchange_reset(ex);
    ex->link.next = server->pool.next; /* LIFO, for cache locality */
    ex->link.prev = &server->pool;
    server->pool.next->prev = &ex->link;
    server->pool.next = &ex->link;
    server->pool_count++;
}

void http_exchange_close_all(struct http_conn *conn)
{
    while (!tt_list_empty(&conn->exchanges)) {
        http_exchange_close(TT_CONTAINER_OF(conn->exchanges.next, struct tt_http_exchange, link));
    }
}

void http_exchange_pool_trim(struct tt_http_server *server, uint32_t keep)
{
    while (server->pool_count > keep) {
        struct tt_list *node = server->pool.prev;
        tt_list_remove(node);
        server->pool_count--;
        exchange_free(TT_CONTAINER_OF(node, struct tt_http_exchange, link));
    }
}

struct tt_str http_exchange_front(const struct tt_http_exchange *ex)
{
    return ex->parts_count > 0 ? ex->parts[ex->parts_head].bytes : TT_STR_NONE;
}

static void pop_part(struct tt_http_exchange *ex)
{
    struct http_out_part part = ex->parts[ex->parts_head];
    ex->parts_head = (ex->parts_head + 1) % ex->parts_cap;
    ex->parts_count--;
    if (part.owner) {
        part.release(part.owner);
    }
}

void http_exchange_consume(struct tt_http_exchange *ex, size_t size)
{
    TT_ASSERT(size <= ex->out_bytes);
    ex->out_bytes -= size;
    if (ex->is_held) {
        ex->held_bytes += size;
    } else {
        http_exchange_out(ex, 0, size);
    }
    ex->progress_ms = http_now(ex->server);
    while (size > 0) {
        struct http_out_part *part = &ex->parts[ex->parts_head];
        size_t taken = tt_size_min(size, part->bytes.len);
        part->bytes = tt_str_skip(part->bytes, taken);
        size -= taken;
        if (part->bytes.len == 0) {
            pop_part(ex);
        }
    }
    if (ex->parts_cap > PARTS_KEPT_MAX && ex->parts_count == 0) {
        reset_parts(ex); /* so that an idle stream is not charged for an earlier burst */
    }
    ex->part_size = ex->out_bytes > 0 ? ex->part_size : 0;
    http_exchange_charge(ex);
}

void http_exchange_drop_output(struct tt_http_exchange *ex)
{
    while (ex->parts_count > 0) {
        pop_part(ex);
    }
    http_exchange_out(ex, 0, ex->out_bytes + ex->held_bytes);
    ex->out_bytes = ex->held_bytes = 0;
    ex->is_held = false;
}

void http_exchange_drained(struct tt_http_exchange *ex)
{
    size_t low = ex->server->limits.response_backlog_max / 2;
    if (!ex->wants_drain || ex->state != HTTP_EX_STREAMING) {
        return;
    }
    if (ex->out_bytes > low) {
        ex->conn->wants_drain = true;
        return;
    }
    ex->wants_drain = false;
    if (ex->on_drain) {
        ex->on_drain(ex->server->handler.ctx, ex);
    }
}

void tt_http_stream_yield(struct tt_http_exchange *ex)
{
    TT_ASSERT(ex->state == HTTP_EX_STREAMING);
    ex->wants_drain = true;
    ex->conn->wants_drain = true;
    http_conn_dirty(ex->conn);
}

static void push_part(struct tt_http_exchange *ex, struct http_out_part part)
{
    TT_ASSERT(part.bytes.len > 0);
    if (ex->parts_count == ex->parts_cap) {
        uint32_t cap = ex->parts_cap * 2;
        struct http_out_part *grown = tt_xmalloc(cap * sizeof *grown);
        for (uint32_t i = 0; i < ex->parts_count; i++) {
            grown[i] = ex->parts[(ex->parts_head + i) % ex->parts_cap];
        }
        if (ex->parts != ex->inline_parts) {
            tt_free(ex->parts);
        }
        ex->parts = grown;
        ex->parts_cap = cap;
        ex->parts_head = 0;
    }
    TT_ASSERT(ex->parts_count < ex->parts_cap);
    uint32_t tail = ex->parts_head + ex->parts_count;
    ex->parts[tail < ex->parts_cap ? tail : tail - ex->parts_cap] = part;
    ex->parts_count++;
    ex->out_bytes += part.bytes.len;
    http_exchange_out(ex, part.bytes.len, 0);
}

static void release_part(const struct tt_http_part *part)
{
    if (part->owner && part->release) {
        part->release(part->owner);
    }
}

static void release_nothing(const void *owner)
{
    (void)owner;
}

static void push_owned(struct tt_http_exchange *ex, const struct tt_http_part *part)
{
    if (part->bytes.len == 0) {
        release_part(part);
        return;
    }
    push_part(ex, (struct http_out_part){part->bytes, part->owner,
                                         part->release ? part->release : release_nothing});
}

/* Queues a complete body. Owned parts are queued in place, and the others are copied into one
 * buffer. */
static void queue_whole(struct tt_http_exchange *ex, const struct tt_http_part *parts, size_t count)
{
    size_t copied = 0;
    for (size_t i = 0; i < count; i++) {
        copied += parts[i].owner ? 0 : parts[i].bytes.len;
    }
    if (copied > ex->copy_cap) {
        tt_free(ex->copy);
        ex->copy_cap = tt_size_max(copied, 2048);
        ex->copy = tt_xmalloc(ex->copy_cap);
    }
    size_t used = 0;
    for (size_t i = 0; i < count; i++) {
        if (parts[i].owner) {
            push_owned(ex, &parts[i]);
        } else if (parts[i].bytes.len > 0) {
            memcpy(ex->copy + used, parts[i].bytes.ptr, parts[i].bytes.len);
            struct tt_str bytes = tt_str(ex->copy + used, parts[i].bytes.len);
            push_part(ex, (struct http_out_part){bytes, NULL, NULL});
            used += parts[i].bytes.len;
        }
    }
    TT_ASSERT(used == copied);
}

static void drop_body_accounting(struct tt_http_exchange *ex)
{
    http_account_body(ex->conn->account, 0, ex->body_len);
    ex->body_len = 0;
}

/* Charges a large exchange's buffers to its client until it closes. Otherwise a client could retain
 * them for free by not reading the last byte of the response. */
static void hold_buffers(struct tt_http_exchange *ex)
{
    size_t size = ex->body_cap + ex->copy_cap + tt_arena_used(ex->arena);
    if (size > HELD_SIZE_MIN) {
        ex->is_held = true;
        ex->held_bytes = size - tt_size_min(size, ex->out_bytes);
        http_exchange_out(ex, ex->held_bytes, 0);
    }
}

void tt_http_respond(struct tt_http_exchange *ex, int status, const struct tt_http_header *headers,
                     size_t header_count, const struct tt_http_part *parts, size_t part_count)
{
    TT_ASSERT(ex->state == HTTP_EX_HANDLING || ex->state == HTTP_EX_RECEIVING);
    TT_ASSERT(header_count <= HTTP_RESPONSE_HEADERS_MAX);
    queue_whole(ex, parts, part_count);
    ex->state = HTTP_EX_ENDED;
    drop_body_accounting(ex);
    hold_buffers(ex);
    ex->part_size = ex->out_bytes;
    http_exchange_charge(ex);
    ex->progress_ms = http_now(ex->server);
    http_exchange_send_head(ex, status, headers, header_count);
    http_conn_dirty(ex->conn);
}

void tt_http_respond_text(struct tt_http_exchange *ex, int status, const char *content_type,
                          struct tt_str body)
{
    struct tt_http_header header = {TT_STR("content-type"), tt_str_c(content_type)};
    struct tt_http_part part = {body, NULL, NULL};
    tt_http_respond(ex, status, &header, 1, &part, 1);
}

/* Returns the Kubernetes reason of the first error code with this HTTP status. */
static const char *status_reason(int status)
{
    static const struct {
        int status;         /* HTTP status; the first match wins */
        const char *reason; /* static */
    } reasons[] = {
#define REASON(name, value, http, reason, retryable, exit_code) {(http), (reason)},
        TT_ERR_CODES(REASON)
#undef REASON
            {408, "Timeout"},
        {431, "RequestHeaderFieldsTooLarge"},
    };
    for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++) {
        if (reasons[i].status == status) {
            return reasons[i].reason;
        }
    }
    return tt_err_reason(status >= 500 ? TT_EINTERNAL : TT_EBADREQUEST);
}

void tt_http_respond_status(struct tt_http_exchange *ex, int status, const char *reason,
                            struct tt_str message)
{
    struct tt_buf text;
    tt_buf_init(&text, 16 * 1024);
    struct tt_json_writer w;
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "Status");
    tt_json_c(&w, "apiVersion", "v1");
    tt_json_object(&w, "metadata");
    tt_json_object_end(&w);
    tt_json_c(&w, "status", "Failure");
    tt_json_str(&w, "message", tt_str_head(message, 2048));
    tt_json_c(&w, "reason", reason ? reason : status_reason(status));
    tt_json_u64(&w, "code", (uint64_t)status);
    tt_json_object_end(&w);
    TT_ASSERT(tt_buf_ok(&text));
    struct tt_http_header headers[] = {{TT_STR("content-type"), TT_STR("application/json")},
                                       {TT_STR("retry-after"), TT_STR("1")}};
    struct tt_http_part part = {tt_buf_view(&text), NULL, NULL};
    bool is_retryable = status == 429 || status == 503;
    tt_http_respond(ex, status, headers, is_retryable ? 2 : 1, &part, 1);
    tt_buf_fini(&text);
}

void tt_http_stream_begin(struct tt_http_exchange *ex, int status,
                          const struct tt_http_header *headers, size_t header_count,
                          void (*on_drain)(void *ctx, struct tt_http_exchange *ex))
{
    TT_ASSERT(ex->state == HTTP_EX_HANDLING);
    TT_ASSERT(header_count <= HTTP_RESPONSE_HEADERS_MAX);
    ex->state = HTTP_EX_STREAMING;
    ex->on_drain = on_drain; /* the request body stays charged until the end */
    http_exchange_charge(ex);
    ex->progress_ms = http_now(ex->server);
    http_exchange_send_head(ex, status, headers, header_count);
    http_conn_dirty(ex->conn);
}

void tt_http_upgrade(struct tt_http_exchange *ex, const struct tt_http_upgrade *upgrade)
{
    struct tt_http_header headers[HTTP_RESPONSE_HEADERS_MAX] = {
        {TT_STR("connection"), TT_STR("Upgrade")}, {TT_STR("upgrade"), ex->request.upgrade}};
    size_t count = 2;
    TT_ASSERT(ex->request.upgrade.len > 0 && upgrade->data != NULL);
    TT_ASSERT(upgrade->header_count <= HTTP_RESPONSE_HEADERS_MAX - count);
    for (size_t i = 0; i < upgrade->header_count; i++) {
        headers[count++] = upgrade->headers[i];
    }
    ex->on_data = upgrade->data;
    tt_http_stream_begin(ex, 101, headers, count, upgrade->on_drain);
}

void tt_http_upgrade_pause(struct tt_http_exchange *ex, bool paused)
{
    TT_ASSERT(ex->on_data != NULL);
    ex->is_paused = paused;
    if (paused) {
        tt_tls_stream_pause(ex->conn->stream, true);
    }
    http_conn_dirty(ex->conn); /* resumes at the end of the turn */
}

static void release_copy(const void *owner)
{
    struct tt_bytes *bytes;
    memcpy(&bytes, &owner, sizeof bytes); /* casts away const; the copy is owned here */
    tt_bytes_unref(bytes);
}

/* Reports whether `size` bytes may be queued. A write may exceed the limits if nothing is
 * queued, so that callers never have to split a part. With many streams, that alone is unbounded,
 * so a large write far beyond the tenant's memory limit aborts the connection. */
static bool may_queue(struct tt_http_exchange *ex, size_t size)
{
    enum { SMALL_WRITE = 4096 };
    const struct tt_http_limits *limits = &ex->server->limits;
    const struct http_account *account = ex->conn->account;
    bool may_retain = http_conn_may_retain(ex->conn, ex->retained_bytes);
    if (size > SMALL_WRITE &&
        !http_conn_may_retain(ex->conn,
                              ex->retained_bytes + ex->server->overload.retained_max / 2)) {
        http_conn_abort(ex->conn);
        return false;
    }
    return ex->out_bytes == 0 ||
           (may_retain && ex->out_bytes + size <= limits->response_backlog_max &&
            http_exchange_has_room(ex, size) &&
            account->share->out_bytes + size <= account->share->out_bytes_max);
}

int tt_http_stream_write(struct tt_http_exchange *ex, const struct tt_http_part *parts,
                         size_t part_count)
{
    TT_ASSERT(ex->state == HTTP_EX_STREAMING);
    if (ex->request.method == TT_HTTP_HEAD) { /* the response has no body */
        for (size_t i = 0; i < part_count; i++) {
            release_part(&parts[i]);
        }
        return 0;
    }
    size_t size = 0;
    for (size_t i = 0; i < part_count; i++) {
        size += parts[i].bytes.len;
        ex->buffer_size = tt_size_max(ex->buffer_size, parts[i].owner ? 0 : parts[i].bytes.len);
    }
    if (!may_queue(ex, size) || ex->parts_count + part_count > HTTP_PARTS_MAX) {
        http_exchange_charge(ex);
        ex->wants_drain = true;
        ex->conn->wants_drain = true;
        return TT_EBUSY;
    }
    if (ex->out_bytes == 0) {
        ex->progress_ms = http_now(ex->server);
    }
    for (size_t i = 0; i < part_count; i++) {
        struct tt_http_part part = parts[i];
        if (!part.owner && part.bytes.len > 0) {
            struct tt_bytes *copy = tt_bytes_new(part.bytes.ptr, part.bytes.len);
            part = (struct tt_http_part){tt_str((const char *)copy->ptr, copy->size), copy,
                                         release_copy};
        }
        push_owned(ex, &part);
    }
    ex->part_size = tt_size_max(ex->part_size, size);
    http_exchange_charge(ex);
    ex->conn->protocol->resume(ex);
    http_conn_dirty(ex->conn);
    return 0;
}

size_t tt_http_stream_backlog(const struct tt_http_exchange *ex)
{
    return ex->out_bytes + (ex->conn ? tt_tls_stream_queued(ex->conn->stream) : 0);
}

void tt_http_stream_end(struct tt_http_exchange *ex)
{
    TT_ASSERT(ex->state == HTTP_EX_STREAMING);
    ex->state = HTTP_EX_ENDED;
    ex->conn->protocol->resume(ex);
    http_conn_dirty(ex->conn);
}

void tt_http_stream_abort(struct tt_http_exchange *ex)
{
    TT_ASSERT(ex->state == HTTP_EX_STREAMING || ex->state == HTTP_EX_HANDLING);
    ex->state = HTTP_EX_ENDED;
    http_exchange_drop_output(ex);
    ex->conn->protocol->abort(ex);
    http_conn_dirty(ex->conn);
}

const struct tt_http_request *tt_http_request(const struct tt_http_exchange *ex)
{
    return &ex->request;
}

uint64_t tt_http_received_size(const struct tt_http_exchange *ex)
{
    return ex->conn->received_size;
}

const struct tt_peer_identity *tt_http_peer(const struct tt_http_exchange *ex)
{
    return tt_tls_stream_peer(ex->conn->stream);
}

const char *tt_http_remote(const struct tt_http_exchange *ex)
{
    return tt_tls_stream_remote(ex->conn->stream);
}

struct tt_arena *tt_http_arena(struct tt_http_exchange *ex)
{
    return ex->arena;
}

void tt_http_set_user(struct tt_http_exchange *ex, void *user)
{
    ex->user = user;
}

void *tt_http_user(const struct tt_http_exchange *ex)
{
    return ex->user;
}

struct tt_http_server *tt_http_exchange_server(const struct tt_http_exchange *ex)
{
    return ex->server;
}
