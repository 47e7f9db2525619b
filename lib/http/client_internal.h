/* Internals shared by client.c (pool, calls and timers) and client_conn.c (one nghttp2 connection).
 *
 * Ownership: the client owns its connections; the caller owns the calls.
 * Thread: the loop's.
 * Errors: an error ends the call, or the connection with all its calls. */
#ifndef LIB_HTTP_CLIENT_INTERNAL_H
#define LIB_HTTP_CLIENT_INTERNAL_H

#include <nghttp2/nghttp2.h>

#include "lib/http/byte_stream.h"
#include "lib/http/client.h"

enum {
    HTTP_CLIENT_QUEUE_MAX = 160 * 1024,
    HTTP_CLIENT_FILL_MAX = HTTP_CLIENT_QUEUE_MAX / 2 + 1,
    HTTP_CLIENT_HEADERS_MAX = 64,
    HTTP_CLIENT_STREAM_WINDOW = 1 << 20,
    HTTP_CLIENT_WINDOW = 16 << 20
};

struct http_client_conn {
    struct tt_list link;           /* in client->conns */
    struct tt_list dirty_link;     /* in client->dirty, or unlinked */
    struct tt_http_client *client; /* the owner */
    struct tt_byte_stream *stream; /* frees itself after closed, as does this struct */
    nghttp2_session *session;      /* owned */
    struct tt_list calls;          /* by call.link; submitted and not ended */
    uint32_t call_count;
    uint64_t last_read_ms;    /* when the last byte arrived */
    uint64_t ping_ms;         /* when the outstanding ping was sent; 0: none */
    uint64_t idle_since_ms;   /* when the last call ended; valid while idle */
    struct tt_err error;      /* reason for the abort */
    bool is_open;             /* set after connect and TLS; never cleared */
    bool is_draining;         /* accepts no new calls: GOAWAY or idle */
    bool is_aborting;         /* abort at the next flush */
    bool is_closing;          /* close or abort was called on the stream */
    size_t header_bytes_left; /* that the peer may send; set again by each new call */
    uint64_t read_size;       /* bytes received */
};

struct tt_http_client {
    struct tt_http_client_config config; /* use the owned string copies below */
    char *host;                          /* owned; may be NULL */
    char *server_name;                   /* owned; NULL: any signed by the CA */
    char *unix_path;                     /* owned; NULL: TCP */
    char *authority;                     /* owned; also names the peer in errors */
    struct tt_list conns;                /* owned; by conn.link */
    uint32_t conn_count;
    struct tt_list dirty;   /* by dirty_link; flushed at the end of the turn */
    struct tt_list waiting; /* calls without a connection */
    struct tt_list ended;   /* calls waiting for `done` to run */
    uint32_t waiting_count;
    size_t active;                        /* calls whose done has not run */
    nghttp2_session_callbacks *callbacks; /* owned; shared by all sessions */
    uv_prepare_t prepare;                 /* end of turn: done, pump, flush */
    uv_idle_t idle;                       /* keeps the loop from blocking while work remains */
    struct tt_timer timer;                /* deadlines and per-second connection checks */
    uint64_t timer_ms;                    /* when it fires; UINT64_MAX: not set */
    uint32_t handles;                     /* handles still open */
    bool is_closing;                      /* no new calls */
    void (*closed)(void *ctx);            /* may be NULL */
    void *closed_ctx;
};

/* ---- client.c ---- */

/* Records a copy of `error` (NULL: a response arrived) and schedules the call's `done` for the end
 * of the loop iteration. The call must already be unlinked from its connection or the wait list. */
void http_client_end_call(struct tt_http_call *call, const struct tt_err *error);
/* Submits waiting calls, oldest first, to the connections that have free HTTP/2 streams. Opens no
 * new connection. */
void http_client_pump(struct tt_http_client *client);
/* Submits the waiting calls after a connection has opened. If calls remain, opens another
 * connection, unless one is already connecting or the pool has reached connections_max. */
void http_client_conn_opened(struct tt_http_client *client);
/* Schedules the client's deferred work, such as completion callbacks, for the end of the loop
 * iteration. */
void http_client_wake(struct tt_http_client *client);
void http_client_conn_closed(struct http_client_conn *conn, const struct tt_err *err);
/* Schedules the client's timer to fire no later than `at_ms` on the loop's monotonic clock. Does
 * nothing if the client is closing. */
void http_client_timer(struct tt_http_client *client, uint64_t at_ms);

/* ---- client_conn.c ---- */

nghttp2_session_callbacks *http_client_callbacks(void);
int http_client_conn_open(struct tt_http_client *client, struct tt_err *err) TT_MUST_USE;
/* Returns how many more concurrent HTTP/2 streams the connection can open, or 0 if it accepts no
 * requests. */
uint32_t http_client_conn_free_streams(const struct http_client_conn *conn);
void http_client_conn_submit(struct http_client_conn *conn, struct tt_http_call *call);
/* Cancels the call's HTTP/2 stream (RST_STREAM) and unlinks the call from its connection. The
 * caller must then end it with http_client_end_call. */
void http_client_conn_detach(struct tt_http_call *call);
/* Lets the server continue a paused response, by granting the HTTP/2 flow-control window that was
 * withheld during the pause. */
void http_client_conn_resume(struct tt_http_call *call);
void http_client_conn_dirty(struct http_client_conn *conn);
void http_client_conn_abort(struct http_client_conn *conn, int code, const char *reason);
void http_client_conn_flush(struct http_client_conn *conn);
void http_client_conn_tick(struct http_client_conn *conn, uint64_t now_ms);

#endif
