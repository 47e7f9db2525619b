/* An HTTP/2 client for one endpoint, with a small pool of multiplexed connections.
 *   call.method = "GET"; call.path = ...; call.done = ...;
 *   tt_http_call_start(client, &call, &err);
 * `done` runs exactly once per call, and never from within start or cancel. The response body is
 * collected in call.response, or streamed in chunks if `data` is set (for watches and logs).
 * Connections are opened on demand. If that fails, the waiting calls fail with TT_EUNAVAILABLE and
 * the next start connects again; the retry policy is the caller's.
 *
 * Ownership: the caller owns a call and keeps it, and all that it points to, valid until done.
 * Thread: the loop's.
 * Errors: TT_EUNAVAILABLE if nothing reached the peer (safe to retry); TT_ECLOSED if the connection
 * or stream ended after the request was sent (outcome unknown); TT_ETOOLARGE for an oversized
 * response; TT_EBUSY if too many calls are waiting; TT_ETIMEOUT; TT_ECANCELED; TT_ETLS. An HTTP
 * error status is a response, not an error. */
#ifndef LIB_HTTP_CLIENT_H
#define LIB_HTTP_CLIENT_H

#include "base/buf.h"
#include "base/loop.h"
#include "lib/http/server.h"

struct tt_http_client;
struct http_client_conn;
struct tt_http_client_config {
    struct tt_loop *loop;       /* retained */
    struct tt_tls_context *tls; /* referenced; NULL: plaintext */
    const char *host;           /* all strings are copied */
    uint16_t port;
    const char *server_name;     /* TLS: expected SPIFFE URI or name; NULL: any signed by the CA */
    bool is_anonymous;           /* TLS: presents no certificate, even if the context has one */
    const char *unix_path;       /* Unix socket path; NULL: use host and port */
    const char *authority;       /* NULL: "host:port", or "localhost" for Unix sockets */
    uint32_t connections_max;    /* 0 = 1 */
    uint32_t streams_max;        /* per connection; 0 = 100; the peer may lower it */
    uint32_t calls_waiting_max;  /* 0 = 1,024 */
    uint32_t read_size_max;      /* bytes in the lifetime of a connection; 0 = unlimited */
    uint64_t connect_timeout_ms; /* 0 = 5 s */
    uint64_t keepalive_ms;       /* silence before a ping is sent; 0 = 10 s */
    uint64_t keepalive_timeout_ms; /* time to wait for the ping's ACK; 0 = 5 s */
    uint64_t idle_timeout_ms;      /* closes an idle connection; 0 = never */
};

struct tt_http_call {
    /* The request. Set it before start and do not change it until done. */
    const char *method;                   /* static, such as "GET" */
    struct tt_str path;                   /* encoded, including the query */
    const struct tt_http_header *headers; /* excluding pseudo-headers and content-length */
    size_t header_count;                  /* at most 64; more: TT_EBADREQUEST */
    struct tt_str body;                   /* borrowed until done; empty: none */
    uint64_t timeout_ms;                  /* from start to done; 0 = none */
    size_t response_size_max;             /* limit of a collected body; 0 = 64 MiB */
    /* Called for each header and trailer of the final response, except :status. May be NULL. */
    void (*header)(struct tt_http_call *call, struct tt_str name, struct tt_str value,
                   bool trailer);
    void (*started)(struct tt_http_call *call); /* called after the final headers; may be NULL */
    /* Receives each borrowed chunk of the body and may cancel the call. If NULL, the body is
     * collected. */
    void (*data)(struct tt_http_call *call, struct tt_str bytes);
    /* Err NULL: a response arrived. */
    void (*done)(struct tt_http_call *call, const struct tt_err *err);
    void *ctx;
    /* The response. */
    int status;             /* 0 until known */
    struct tt_buf response; /* collected body; freed by tt_http_call_fini */
    uint64_t stream_error;  /* HTTP/2 error code if the peer reset the stream */
    /* Private to the client. */
    struct tt_list link;           /* in a connection's calls, `waiting` or `ended` */
    struct tt_http_client *client; /* NULL when not running */
    struct http_client_conn *conn; /* NULL while waiting and after the end */
    struct tt_err error;           /* code 0: a response arrived */
    uint64_t deadline_ms;          /* monotonic; UINT64_MAX: none */
    size_t body_sent;              /* body bytes passed to nghttp2 */
    int32_t stream_id;             /* 0: not submitted yet */
    bool is_sent;                  /* the request headers were sent */
    bool headers_done;             /* the final response's headers arrived */
    bool end_seen;                 /* the response is complete */
    bool is_ended;                 /* waiting for `done` to run */
    bool is_paused;                /* stream window updates are withheld */
    size_t unread;                 /* bytes not yet credited to the stream window */
};

int tt_http_client_new(const struct tt_http_client_config *config,
                       struct tt_http_client **ret_client, struct tt_err *err) TT_MUST_USE;
/* Starts closing the client and cancels the calls that have no result yet, whose `done` runs later
 * with TT_ECANCELED. Call it once. `closed` (may be NULL) runs on the loop last, and the client is
 * freed after it returns. */
void tt_http_client_close(struct tt_http_client *client, void (*closed)(void *ctx), void *ctx);
/* Starts the request that `call` describes, or queues it until a stream is free. The private
 * members of `call` must be zero before its first use. `done` runs once when the call ends, unless
 * this function returns an error, such as TT_EBUSY if too many calls are waiting. */
int tt_http_call_start(struct tt_http_client *client, struct tt_http_call *call,
                       struct tt_err *err) TT_MUST_USE;
/* Cancels a call, so that `done` runs later with TT_ECANCELED. Keep the call valid until then. Does
 * nothing if the call is not running or already has a result. */
void tt_http_call_cancel(struct tt_http_call *call);
/* Pauses or resumes the response body. While paused, `data` still receives up to 1 MiB that is in
 * flight. Other calls are unaffected. */
void tt_http_call_pause(struct tt_http_call *call, bool paused);
/* Frees the collected response body, but not `call` itself. The call must not be running: use this
 * function in or after `done`. */
void tt_http_call_fini(struct tt_http_call *call);
/* Returns the number of calls whose `done` has not run yet. */
size_t tt_http_client_active(const struct tt_http_client *client);

#endif
