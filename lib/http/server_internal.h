/* Internals shared by the files of the HTTP server: the server, connections and exchanges.
 *
 * A connection uses HTTP/1.1 (http1.c) or HTTP/2 (http2.c) through struct http_protocol. Both pass
 * requests through request.c and responses through exchange.c. Nothing is written to a socket
 * inside a protocol callback: connections with output are marked dirty and flushed once per loop
 * turn (conn.c).
 *
 * Ownership: the server owns connections, pools and accounts; a connection owns its exchanges.
 * Thread: the loop's.
 * Errors: see server.h. */
#ifndef LIB_HTTP_SERVER_INTERNAL_H
#define LIB_HTTP_SERVER_INTERNAL_H

#include "base/map.h"
#include "lib/http/account.h"
#include "lib/http/server.h"
#include "lib/tls/stream.h"

enum {
    HTTP_HEADER_BYTES_MAX = 32 * 1024, /* names, values and 32 per header, as in HTTP/2 SETTINGS */
    HTTP_HEADERS_MAX = 128,
    HTTP_BODY_PADDING = 64,     /* readable zero bytes after a body */
    HTTP_QUEUE_MAX = 96 * 1024, /* capacity of a TLS queue */
    /* Fill limit of a TLS queue. It leaves space for one frame or response head and ensures that
     * `writable` is called. */
    HTTP_FILL_MAX = HTTP_QUEUE_MAX / 2 + 1,
    HTTP_KEEP_MAX = 16 * 1024, /* a pooled exchange keeps buffers up to this size */
    HTTP_ARENA_CHUNK = 8 * 1024,
    HTTP_INLINE_PARTS = 6,
    HTTP_PARTS_MAX = 16 * 1024, /* parts queued on one stream */
    HTTP_RESPONSE_HEADERS_MAX = 24,
    HTTP_STALL_MS = 30 * 1000,       /* a response without progress for this long is aborted */
    HTTP_LINGER_MS = 2 * 1000,       /* time to discard input after an early response */
    HTTP_CONTROL_FRAMES_MAX = 20000, /* per second and connection: PING, empty DATA and others */
    HTTP_BODY_BYTES_PER_MS = 16,     /* slower senders are disconnected */
    HTTP_EXPIRED_MS = 3 * 1000,      /* grace period after a certificate expires */
    HTTP_SWEEP_MS = 1000
};

/* A queued part of a response. */
struct http_out_part {
    struct tt_str bytes;                /* the unsent remainder */
    const void *owner;                  /* NULL: bytes are in the exchange's copy buffer */
    void (*release)(const void *owner); /* called once */
};

/* An append-only list of headers. */
struct http_headers {
    struct tt_http_repeated *first, *last; /* NULL: none yet */
};

enum http_exchange_state {
    HTTP_EX_RECEIVING, /* headers or body incomplete */
    HTTP_EX_HANDLING,  /* passed to the handler */
    HTTP_EX_STREAMING, /* response started; more may follow */
    HTTP_EX_ENDED      /* the handler is done; output may still be queued */
};

struct tt_http_exchange {
    struct tt_list link;               /* in conn->exchanges or server->pool */
    struct tt_http_server *server;     /* the owner; constant */
    struct http_conn *conn;            /* NULL in the pool */
    struct http_account *account;      /* account charged for the request; NULL: none */
    struct tt_http_request request;    /* strings point into arena, the body into body */
    struct tt_arena *arena;            /* owned; reset with each use */
    enum http_exchange_state state;    /* set when taken from the pool */
    int32_t stream_id;                 /* HTTP/2, or a channel */
    int reject_status;                 /* status of an early rejection; 0: none */
    bool request_complete;             /* the whole request was received */
    bool is_deferred;                  /* HTTP/2: nghttp2 waits for more data */
    bool expect_continue;              /* HTTP/1.1: send 100 before the body */
    bool accepts_gzip;                 /* see gzip.h */
    bool is_allowed;                   /* set by tt_http_allow */
    uint32_t header_count;             /* so far, including the target */
    size_t header_bytes;               /* so far, plus 32 per header */
    struct http_headers impersonation; /* moved to `request` on completion */
    struct http_headers handshake;     /* moved to `request` on completion */
    struct http_headers headers;       /* moved to `request` on completion */
    uint64_t content_length;           /* UINT64_MAX: not specified */
    char *body;                        /* body_cap + HTTP_BODY_PADDING bytes */
    size_t body_len;                   /* charged to the account until the response */
    size_t body_cap;                   /* 0: body is NULL */
    struct http_out_part inline_parts[HTTP_INLINE_PARTS]; /* enough for a typical response */
    struct http_out_part *parts;                          /* ring; inline_parts until it grows */
    uint32_t parts_cap;                                   /* slots in the ring */
    uint32_t parts_head;                                  /* slot of the front part */
    uint32_t parts_count;                                 /* number of queued parts */
    size_t out_bytes;                                     /* total bytes of the parts */
    size_t held_bytes; /* charged in addition to out_bytes, until the output is dropped */
    bool is_held;      /* sent bytes stay in memory, so they move to held_bytes */
    char *copy;        /* copied parts of a complete response */
    size_t copy_cap;   /* bytes; 0: copy is NULL */
    /* From tt_http_stream_begin; may be NULL. */
    void (*on_drain)(void *ctx, struct tt_http_exchange *ex);
    /* Receives input after an upgrade; NULL if the connection was not upgraded. */
    void (*on_data)(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes);
    bool is_paused;        /* the handler has paused input */
    bool wants_drain;      /* a write was rejected */
    uint64_t relayed_for;  /* see tt_http_relay_for; 0: none */
    size_t retained_bytes; /* last charged */
    size_t buffer_size;    /* held by the handler: the largest copied write, or tt_http_retain */
    size_t part_size;      /* largest write in the queue, which is freed only once it is sent */
    void (*on_closed)(void *ctx); /* may be NULL */
    void *closed_ctx;
    void *user;           /* the handler's; NULL until set */
    uint64_t progress_ms; /* last time bytes moved in either direction */
};

/* The operations that HTTP/1.1, HTTP/2 and multiplex.c each implement. */
struct http_protocol {
    /* Creates conn->state after the handshake. */
    int (*open)(struct http_conn *conn, struct tt_err *err);
    void (*close)(struct http_conn *conn);                       /* frees conn->state */
    int (*receive)(struct http_conn *conn, struct tt_str bytes); /* negative: abort */
    /* Moves output into the TLS queue up to HTTP_FILL_MAX. Returns true if more is pending. */
    bool (*fill)(struct http_conn *conn);
    /* The body is the exchange's parts. */
    void (*respond)(struct tt_http_exchange *ex, int status, const struct tt_http_header *headers,
                    size_t header_count);
    void (*resume)(struct tt_http_exchange *ex); /* parts were added or the response ended */
    /* Ends the response so that the peer can detect that it is incomplete. */
    void (*abort)(struct tt_http_exchange *ex);
    /* Stops an upload that already has a response. */
    void (*cut_request)(struct tt_http_exchange *ex);
    /* Rejects new requests; closes after the last response. */
    void (*drain)(struct http_conn *conn);
    void (*reject)(struct http_conn *conn); /* reports an exceeded limit and closes */
    /* All output is sent; the stream can close. */
    bool (*is_finished)(const struct http_conn *conn);
};
extern const struct http_protocol http1_protocol, http2_protocol;
bool http2_is_window_closed(const struct tt_http_exchange *ex); /* the stream's send window */

struct http_conn {
    struct tt_list link;                  /* in server->conns */
    struct tt_list dirty_link;            /* in server->dirty, or unlinked */
    struct tt_http_server *server;        /* the owner */
    struct tt_tls_stream *stream;         /* frees itself after closed, as does this struct */
    const struct http_protocol *protocol; /* NULL until the handshake is done */
    void *state;                          /* owned by the protocol */
    struct http_account *account;         /* referenced; its own, then the identity's */
    struct tt_unauth_conn unauth;         /* in server->unauth_conns until authenticated */
    struct tt_list exchanges;             /* owned; by ex.link */
    uint32_t exchange_count;
    uint64_t received_size;   /* bytes */
    size_t codec_bytes;       /* last charged by http_conn_charge */
    bool wants_drain;         /* an exchange may be waiting for on_drain */
    bool is_component;        /* the peer is a server, an agent or a site, and thus no tenant */
    bool was_used;            /* a request has ended */
    bool is_aborting;         /* abort at the next flush */
    bool is_draining;         /* no new requests */
    bool is_closing;          /* close or abort was called on the stream */
    bool has_client_closed;   /* the connection has ended, and no server or relay aborted it */
    uint64_t idle_since_ms;   /* time of open or last exchange end; valid while idle */
    uint64_t linger_until_ms; /* 0: not lingering */
    uint64_t budget_ms;       /* start of the current one-second budget window */
    uint32_t budget_resets, budget_frames; /* RST_STREAM and control frames in the window */
};

struct tt_http_server {
    struct tt_loop *loop;           /* retained */
    struct tt_tls_context *tls;     /* retained */
    struct tt_http_limits limits;   /* with defaults applied */
    struct tt_http_handler handler; /* copied */
    struct http_overload overload;
    bool keeps_headers;
    const struct tt_http_header *default_headers; /* borrowed; see gateway.h */
    size_t default_header_count;
    void (*preauth)(void *ctx, struct tt_http_exchange *ex); /* may be NULL */
    struct tt_tls_listener *listener;                        /* NULL when closed */
    uint16_t port;                                           /* the bound port */
    struct tt_list conns;                                    /* owned; by conn.link */
    struct tt_list splices; /* those that may linger; see splice.c */
    uint32_t conn_count;
    struct tt_list dirty; /* by dirty_link; flushed at the end of the turn */
    struct tt_list pool;  /* free exchanges */
    uint32_t pool_count;
    struct tt_http_exchange *allocating; /* its arena may have grown since its last charge */
    uint32_t pool_low;                   /* minimum pool size since the last sweep: the surplus */
    struct tt_map *accounts;             /* by account.key; the last unref frees an account */
    struct http_share auth_share, unauth_share; /* authenticated and unauthenticated clients */
    struct tt_unauth_set *unauth_conns;         /* owned; the unauthenticated connections */
    struct tt_buf scratch;                      /* HTTP/1.1 response heads */
    struct tt_http_server_stats stats;          /* except connections_open, which is conn_count */
    void *h2_callbacks, *h2_options;            /* nghttp2_session_callbacks, nghttp2_option */
    uv_prepare_t prepare;          /* flushes dirty connections at the end of the turn */
    uv_idle_t idle;                /* keeps the loop from blocking while any is dirty */
    struct tt_timer sweep;         /* every HTTP_SWEEP_MS: stalls, idle connections, pool */
    uint32_t handles;              /* handles still open */
    bool is_sweeping, is_stopping; /* sweep timer is running; no new connections or requests */
    uint64_t drain_until_ms;       /* when stopping: deadline to abort connections */
    void (*closed)(void *ctx);     /* from tt_http_server_stop; may be NULL */
    void *closed_ctx;
};

/* ---- conn.c ---- */

void http_conn_accept(struct tt_http_server *server, int fd, const char *remote);
void http_conn_dirty(struct http_conn *conn);
void http_conn_flush(struct http_conn *conn);
void http_conn_abort(struct http_conn *conn);
void http_conn_write(struct http_conn *conn, struct tt_str bytes);
/* Reports whether the TLS write queue is below HTTP_FILL_MAX and the connection is not aborting. */
bool http_conn_may_fill(const struct http_conn *conn);
void http_conn_sweep(struct http_conn *conn, uint64_t now_ms);
/* Keeps the event loop from blocking until the connections with pending output are flushed. */
void http_server_has_dirty(struct tt_http_server *server);
/* Closes the handles of a stopping server once it has no listener and no connections. */
void http_server_maybe_closed(struct tt_http_server *server);

/* ---- exchange.c ---- */

struct tt_http_exchange *http_exchange_new(struct http_conn *conn);
/* Drops unsent output and pools the exchange, first calling `cancelled` if the handler has it. */
void http_exchange_close(struct tt_http_exchange *ex);
void http_exchange_close_all(struct http_conn *conn);
void http_exchange_pool_trim(struct tt_http_server *server, uint32_t keep);
/* Returns the unsent bytes of the first queued response part, or TT_STR_NONE if there is none. */
struct tt_str http_exchange_front(const struct tt_http_exchange *ex);
/* Removes `size` sent bytes from the queued output and releases the parts that are fully sent. */
void http_exchange_consume(struct tt_http_exchange *ex, size_t size);
/* Calls on_drain if the response is still streaming, a write was rejected and the backlog has since
 * fallen to half of response_backlog_max or less. */
void http_exchange_drained(struct tt_http_exchange *ex);
void http_exchange_drop_output(struct tt_http_exchange *ex);

/* ---- request.c ---- */

void http_request_target(struct tt_http_exchange *ex, struct tt_str target);
void http_request_header(struct tt_http_exchange *ex, struct tt_str name, struct tt_str value);
void http_request_trailer(struct tt_http_exchange *ex, struct tt_str name, struct tt_str value);
enum tt_http_method http_request_method(struct tt_str text);
void http_request_body(struct tt_http_exchange *ex, struct tt_str bytes);
/* Checks a request whose headers are complete, and responds with 400 if it is malformed, 431 if its
 * headers are too large or 413 if its declared body is. First calls the server's `preauth` callback
 * under the conditions given in tt_http_server_config. */
void http_request_headers_done(struct tt_http_exchange *ex);
/* Passes the fully received request to the handler, unless it was already rejected. Responds with
 * 429 instead if the client or its tenant has too many requests in flight, too much unread response
 * data or too much retained memory. */
void http_request_complete(struct tt_http_exchange *ex);
void http_request_reject(struct tt_http_exchange *ex, int status, const char *message);

static inline uint64_t http_now(const struct tt_http_server *server)
{
    return tt_loop_now_ms(server->loop);
}

#endif
