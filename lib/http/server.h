/* The HTTP server: TLS 1.3 with client certificates, HTTP/2 (ALPN h2) and HTTP/1.1, with one
 * instance per API thread.
 *
 * Each request is a struct tt_http_exchange. The handler receives it once the body is complete and
 * responds immediately or later, in full or as a stream. All frames that a connection produces in
 * one loop turn are sent in one write, in records of up to 16 KiB.
 *
 * Ownership: the server owns the exchanges. A handler may use one until it has responded or ended
 * its stream, or until `cancelled` is called.
 * Thread: the loop's; several servers share a port through SO_REUSEPORT.
 * Errors: protocol violations close the stream or connection; limits produce 413, 429 or 431. */
#ifndef LIB_HTTP_SERVER_H
#define LIB_HTTP_SERVER_H

#include "base/buf.h"
#include "base/loop.h"
#include "base/mem.h"

struct tt_tls_context;   /* lib/tls/context.h */
struct tt_peer_identity; /* lib/tls/identity.h */
struct tt_http_server;
struct tt_http_exchange;

enum tt_http_method {
    TT_HTTP_GET,
    TT_HTTP_HEAD,
    TT_HTTP_POST,
    TT_HTTP_PUT,
    TT_HTTP_PATCH,
    TT_HTTP_DELETE,
    TT_HTTP_OPTIONS,
    TT_HTTP_LOCK, /* LOCK and UNLOCK: RFC 4918 */
    TT_HTTP_UNLOCK,
    TT_HTTP_OTHER
};
struct tt_http_header {
    struct tt_str name;  /* lower case */
    struct tt_str value; /* without line breaks */
};
/* A node in a list of headers that may repeat. */
struct tt_http_repeated {
    struct tt_http_header header;  /* allocated in the request's arena */
    struct tt_http_repeated *next; /* in the order received; NULL at the end */
};
struct tt_http_request {
    enum tt_http_method method;
    struct tt_str path;          /* percent-encoded, without the query */
    struct tt_str query;         /* without '?' */
    struct tt_str authority;     /* :authority, or Host; empty when absent */
    struct tt_str accept;        /* this and the following headers are empty when absent */
    struct tt_str content_type;  /* as sent, with parameters */
    struct tt_str authorization; /* secret; never include it in a message or log */
    struct tt_str if_none_match; /* as sent; compared as a whole */
    struct tt_str request_key;   /* Tutti-Request-Id, for exactly-once retries */
    struct tt_str scope;         /* Tutti-Scope; ptr is NULL when absent */
    struct tt_str upgrade;       /* requested protocol; HTTP/1.1 only */
    /* The sec-websocket-* and x-stream-protocol-version headers of an upgrade; NULL if there are
     * none. */
    const struct tt_http_repeated *handshake;
    const struct tt_http_repeated *impersonation; /* impersonate-* headers; NULL: none */
    /* All headers if keeps_headers is set; otherwise only ce-*, x-vault-* (under /v1/, except the
     * token) and a notification's x-* headers. */
    const struct tt_http_repeated *headers;
    struct tt_str body; /* contiguous; followed by 64 readable NUL bytes */
};
struct tt_http_handler {
    /* Receives a complete request that is within the limits. May respond immediately or later. */
    void (*request)(void *ctx, struct tt_http_exchange *ex);
    /* Called if the peer disconnects or resets the stream before the response has ended. The
     * handler must drop all references to `ex`. */
    void (*cancelled)(void *ctx, struct tt_http_exchange *ex);
    void *ctx; /* passed to both callbacks and to on_drain */
};
/* Resource limits; 0 selects the default. A client is authenticated once it presents a certificate
 * or the handler identifies it, and is then accounted by identity. Unauthenticated clients are
 * accounted by network (lib/tls/unauthenticated.h). */
struct tt_http_limits {
    uint32_t connections_max;            /* across all authenticated clients */
    uint32_t unauth_max;                 /* unauthenticated connections; a new one evicts another */
    uint32_t connections_per_client_max; /* per authenticated client */
    uint32_t connections_per_tenant_max; /* per tenant (retained.h); default connections_max */
    uint32_t streams_per_connection_max; /* concurrent */
    uint32_t requests_per_client_max;    /* concurrent, per identity */
    size_t body_size_max;                /* default 2 MiB */
    const char *large_path;              /* path prefix that allows larger bodies; NULL: none */
    size_t large_body_size_max;          /* limit on large_path, for authenticated clients */
    size_t body_bytes_per_client_max;    /* buffered at once, per identity */
    size_t body_bytes_max;               /* across all authenticated clients */
    size_t response_backlog_max; /* bytes queued per stream before tt_http_stream_write fails */
    /* Queued response bytes per client. Above this, streams wait for their own backlog to drain and
     * new requests get 429 until the client reads. */
    size_t response_bytes_per_client_max;
    /* Across all authenticated clients. Above this, each stream queues one write at a time. */
    size_t response_bytes_max;
    size_t retained_max; /* bytes per tenant (retained.h); default 128 MiB */
    /* Borrowed; may be NULL. Lowers the limits of each tenant to this headroom divided by
     * headroom_divisor, and limits its socket buffers (ADR 0682). */
    const struct tt_headroom *headroom;
    uint32_t headroom_divisor; /* default 2 */
    bool is_relay; /* the clients relay the traffic of tenants, so sockets are limited */
    uint32_t resets_per_second_max; /* HTTP/2 rapid reset budget per connection */
    uint64_t idle_timeout_ms;       /* 0 = 300 s; at most 10 s if unauthenticated */
    /* Timeout for the handshake and for receiving a request, plus one second per 16 KiB of body; 0
     * = 10 s. */
    uint64_t header_timeout_ms;
};
struct tt_http_server_config {
    struct tt_loop *loop;           /* retained */
    struct tt_tls_context *tls;     /* retained; NULL: plain HTTP/1.1 on an unshared port */
    const char *host;               /* numeric address to bind */
    uint16_t port;                  /* 0 = any free port */
    struct tt_http_limits limits;   /* copied */
    struct tt_http_handler handler; /* copied; both callbacks are required */
    bool keeps_headers;             /* keep all headers, for signatures and cookies */
    /* Called when the body of an unauthenticated request may exceed the unauthenticated limit, and
     * it has an Authorization header or keeps_headers is set. Unless the callback calls
     * tt_http_authenticate or tt_http_allow, an oversized body is rejected. May be NULL. */
    void (*preauth)(void *ctx, struct tt_http_exchange *ex);
};
/* Creates a server and starts listening. Call it on the loop's thread or before the loop starts. */
int tt_http_server_new(const struct tt_http_server_config *config,
                       struct tt_http_server **ret_server, struct tt_err *err) TT_MUST_USE;
uint16_t tt_http_server_port(const struct tt_http_server *server);
/* Starts a graceful stop: closes the listener, drains the connections (GOAWAY) and aborts those
 * left after `drain_ms`. Call it once. After `closed` (may be NULL) has run on the loop, the caller
 * frees the server. */
void tt_http_server_stop(struct tt_http_server *server, uint64_t drain_ms,
                         void (*closed)(void *ctx), void *ctx);
void tt_http_server_free(struct tt_http_server *server);
/* Counters since the start, and the current number of connections. */
struct tt_http_server_stats {
    uint64_t requests;         /* complete requests passed to the handler */
    uint64_t rejected;         /* by the server itself: 400, 413, 429, 431 */
    uint64_t cancelled;        /* the peer left before the response ended */
    uint64_t connections_cut;  /* closed for a flood, a stall or a limit */
    uint64_t connections_seen; /* accepted */
    uint32_t connections_open; /* current value */
};
void tt_http_server_get_stats(const struct tt_http_server *server,
                              struct tt_http_server_stats *ret_stats);
/* Drains (GOAWAY) the connections whose certificate has expired at Unix time `wall_ms` so that they
 * accept no new requests. Call it periodically: a later call aborts those that are still open 3 s
 * after the expiry. */
void tt_http_server_expire(struct tt_http_server *server, uint64_t wall_ms);
/* Aborts, without draining, each connection for whose client certificate `is_cut` returns true, for
 * revocation. Skips connections without a certificate. */
void tt_http_server_cut(struct tt_http_server *server,
                        bool (*is_cut)(void *ctx, const struct tt_peer_identity *peer), void *ctx);

/* The parameters of tt_http_upgrade, which responds 101 to a request with `upgrade`. Both sides
 * then send bytes of the other protocol: output uses the stream functions, and input goes to
 * `data`. */
struct tt_http_upgrade {
    /* Excluding `upgrade` and `connection`, which the server adds. */
    const struct tt_http_header *headers;
    size_t header_count; /* at most 16 */
    /* Bytes are borrowed. */
    void (*data)(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes);
    void (*on_drain)(void *ctx, struct tt_http_exchange *ex); /* as for tt_http_stream_begin */
};
void tt_http_upgrade(struct tt_http_exchange *ex, const struct tt_http_upgrade *upgrade);
/* Reports whether the lower-case header `name` is sec-websocket-* or x-stream-protocol-version. */
bool tt_http_is_handshake(struct tt_str name);
/* Returns the borrowed value of the first header in request->handshake with the lower-case `name`,
 * such as "sec-websocket-key", or "" if there is none. */
struct tt_str tt_http_handshake(const struct tt_http_request *request, const char *name);
/* Pauses or resumes input on an upgraded connection, for backpressure. Call it only after
 * tt_http_upgrade. */
void tt_http_upgrade_pause(struct tt_http_exchange *ex, bool paused);

const struct tt_http_request *tt_http_request(const struct tt_http_exchange *ex);
/* Returns the identity in the client's certificate, or NULL if the client presented none. */
const struct tt_peer_identity *tt_http_peer(const struct tt_http_exchange *ex);
/* Returns the number of bytes that the exchange's connection has received. */
uint64_t tt_http_received_size(const struct tt_http_exchange *ex);
/* Returns the client's address and port, borrowed from the connection. */
const char *tt_http_remote(const struct tt_http_exchange *ex);
/* Records that the request was authenticated without a certificate, for example by a token. The
 * connection is accounted to `identity` from then on, and is aborted if that exceeds a limit on
 * connections or buffered request bodies. Does nothing if the connection is already authenticated,
 * even as another identity. */
void tt_http_authenticate(struct tt_http_exchange *ex, struct tt_str identity);
/* Raises the request's body size limit to that of authenticated clients. Call it only from
 * `preauth`, for a request that can only be authenticated once it is complete. The body still
 * counts against the memory limit of unauthenticated clients. */
void tt_http_allow(struct tt_http_exchange *ex);
/* Returns an arena that lives as long as the exchange. */
struct tt_arena *tt_http_arena(struct tt_http_exchange *ex);
void tt_http_set_user(struct tt_http_exchange *ex, void *user);
void *tt_http_user(const struct tt_http_exchange *ex);
struct tt_http_server *tt_http_exchange_server(const struct tt_http_exchange *ex);

/* One part of a response body. A part without an owner is copied during the call. A part with an
 * owner is sent without copying, as stored objects are, and kept alive until `release`.
 * tt_http_respond sends the parts in order and ends the exchange. */
struct tt_http_part {
    struct tt_str bytes; /* may be empty */
    const void *owner;   /* NULL: copy now; may be the exchange's arena */
    /* Called once when the bytes are no longer needed. May be NULL. */
    void (*release)(const void *owner);
};
void tt_http_respond(struct tt_http_exchange *ex, int status, const struct tt_http_header *headers,
                     size_t header_count, const struct tt_http_part *parts, size_t part_count);
/* Queues a response with `status`, `content_type` and a copy of `body`, and ends the exchange. The
 * handler must not use `ex` afterwards. */
void tt_http_respond_text(struct tt_http_exchange *ex, int status, const char *content_type,
                          struct tt_str body);

/* Responds with HTTP `status` and a Kubernetes Status failure as JSON, and ends the exchange.
 * Truncates `message` to 2048 bytes. A NULL `reason` is derived from `status`. Adds "Retry-After:
 * 1" for 429 and 503. */
void tt_http_respond_status(struct tt_http_exchange *ex, int status, const char *reason,
                            struct tt_str message);

/* Queues the status and at most 24 headers of a streamed response, which tt_http_stream_end
 * completes. `on_drain` (may be NULL) runs when a write that returned TT_EBUSY can be retried. */
void tt_http_stream_begin(struct tt_http_exchange *ex, int status,
                          const struct tt_http_header *headers, size_t header_count,
                          void (*on_drain)(void *ctx, struct tt_http_exchange *ex));
/* Queues `parts` as the next bytes of a streamed response after tt_http_stream_begin, and takes
 * ownership of them; parts without an owner are copied. Discards them for a HEAD request. If too
 * much is unsent, returns TT_EBUSY and takes nothing; wait for on_drain before retrying. A write
 * above 4 KiB also aborts the connection if the tenant is far over its limit (retained.h). */
int tt_http_stream_write(struct tt_http_exchange *ex, const struct tt_http_part *parts,
                         size_t part_count) TT_MUST_USE;
/* Requests a call of on_drain without a rejected write, after other clients have had their turn. */
void tt_http_stream_yield(struct tt_http_exchange *ex);
/* Returns the number of bytes not yet written to the kernel: the response's queued output plus the
 * connection's TLS write queue, which may include other responses. */
size_t tt_http_stream_backlog(const struct tt_http_exchange *ex);
void tt_http_stream_end(struct tt_http_exchange *ex);
/* Ends the exchange with RST_STREAM (HTTP/2) or by closing the connection (HTTP/1.1), discarding
 * unsent output. `cancelled` is not called. */
void tt_http_stream_abort(struct tt_http_exchange *ex);

#endif
