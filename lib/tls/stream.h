/* A TLS byte stream on a libuv loop. HTTP, the Raft transport and the clients all use it.
 * SSL runs non-blocking on the socket (uv_poll). Reads are delivered from a temporary buffer.
 * Writes are queued and sent coalesced, in full 16 KiB records, by tt_tls_stream_flush, which
 * callers invoke once per loop iteration. The peer's identity is verified before `opened`, and is
 * required unless the context makes it optional.
 *   connecting → handshaking → open → closing → closed
 *
 * Ownership: the stream frees itself after `closed`, which is its last callback.
 * Thread: the loop's.
 * Errors: delivered once, through `closed`. */
#ifndef LIB_TLS_STREAM_H
#define LIB_TLS_STREAM_H

#include "base/buf.h"
#include "base/loop.h"
#include "lib/tls/context.h"
#include "lib/tls/unauthenticated.h"

struct tt_tls_stream;
struct tt_tls_stream_events {
    void (*opened)(void *ctx, struct tt_tls_stream *stream); /* handshake done */
    /* Borrowed until return. */
    void (*data)(void *ctx, struct tt_tls_stream *stream, struct tt_str bytes);
    /* The queue fell below half its maximum; may be NULL. */
    void (*writable)(void *ctx, struct tt_tls_stream *stream);
    /* Last callback; err is NULL for a clean close. */
    void (*closed)(void *ctx, struct tt_tls_stream *stream, const struct tt_err *err);
};
struct tt_tls_stream_config {
    struct tt_loop *loop;       /* borrowed */
    struct tt_tls_context *tls; /* referenced; NULL accepts plaintext, for loopback only */
    /* Clients: expected SPIFFE URI, DNS name or IP address of the server; NULL = any certificate of
     * the CA; copied. */
    const char *server_name;
    const char *alpn;  /* clients: the only protocol to offer; NULL: the context's list; borrowed */
    bool is_anonymous; /* clients: presents no certificate, even if the context has one */
    size_t write_queue_max;        /* bytes; tt_tls_stream_write rejects more */
    struct tt_unauth_conn *unauth; /* servers: limits its work; borrowed until `closed`, or NULL */
    /* Returns false to defer a read to a later iteration of the loop; may be NULL. */
    bool (*may_read)(void *ctx);
    /* Clients: resolves the name on its own thread, so that other lookups cannot delay it. */
    bool has_resolver;
    uint64_t handshake_timeout_ms;      /* without the lookup of a name; 0 = 10 s */
    uint32_t user_timeout_ms;           /* TCP_USER_TIMEOUT; 0 = kernel default */
    bool limits_socket;                 /* clients: apply tt_socket_limit_relay and _orphan */
    struct tt_tls_stream_events events; /* copied */
    void *ctx;                          /* passed to the events; borrowed */
};
/* Starts the server handshake on an accepted socket. Takes ownership of `fd`, even on failure.
 * `opened` or `closed` reports the result, unless this function returns an error. */
int tt_tls_stream_accept(const struct tt_tls_stream_config *config, int fd,
                         struct tt_tls_stream **ret_stream, struct tt_err *err) TT_MUST_USE;
/* Starts connecting to `host`, a numeric address or a DNS name whose addresses are tried in order.
 * Uses the proxy of config->tls, if it has one. config->tls must be a client context, not NULL.
 * `opened` or `closed` reports the result, unless this function returns an error. */
int tt_tls_stream_connect(const struct tt_tls_stream_config *config, const char *host,
                          uint16_t port, struct tt_tls_stream **ret_stream,
                          struct tt_err *err) TT_MUST_USE;
void tt_tls_stream_set_ctx(struct tt_tls_stream *stream, void *ctx);
/* Copies bytes into the write queue, which tt_tls_stream_flush sends. Queues nothing and returns
 * TT_EBUSY if they do not fit, or TT_ECLOSED if the stream is closing or closed. */
int tt_tls_stream_write(struct tt_tls_stream *stream, struct tt_str bytes) TT_MUST_USE;
size_t tt_tls_stream_queued(const struct tt_tls_stream *stream);
/* Returns the queued bytes, plus those in the kernel that the peer has not acknowledged. */
size_t tt_tls_stream_undelivered(const struct tt_tls_stream *stream);
void tt_tls_stream_flush(struct tt_tls_stream *stream);
/* Pauses or resumes reading, for backpressure. */
void tt_tls_stream_pause(struct tt_tls_stream *stream, bool paused);
/* Reverts tt_socket_limit_buffers for the socket of the stream. */
void tt_tls_stream_autotune(struct tt_tls_stream *stream);
/* Starts a graceful close: sends the queued bytes, then close_notify. Discards them, without an
 * error, if the stream is not yet open or the peer accepts none for 1.5 s. Delivers no more data.
 * `closed` runs later. Idempotent. */
void tt_tls_stream_close(struct tt_tls_stream *stream);
enum { TT_TLS_UNREAD_MS_MAX = 4 * 3600 * 1000 }; /* how long a session's peer may read nothing */
/* Makes a graceful close wait up to `timeout_ms` (UINT32_MAX: indefinitely) for the peer's EOF. A
 * server's timeout starts when the peer has acknowledged all bytes. Without this wait, a peer that
 * still writes causes a reset, and can lose the bytes that it has not read. The wait also ends if
 * the peer acknowledges none of the remaining bytes for TT_TLS_UNREAD_MS_MAX. */
void tt_tls_stream_set_eof_timeout(struct tt_tls_stream *stream, uint32_t timeout_ms);
/* Closes the socket immediately with a TCP RST and discards the queued bytes. `closed` runs
 * later. */
void tt_tls_stream_abort(struct tt_tls_stream *stream);
/* Ends a graceful close immediately. If the kernel already has all bytes, it delivers them even
 * after the process exits. `closed` runs later. */
void tt_tls_stream_orphan(struct tt_tls_stream *stream);
/* Returns the peer's verified identity, borrowed from the stream. Returns NULL before the handshake
 * is complete, if the peer presented no certificate, or if the context requires no identity of it
 * (client_context.h). It is also set if the stream failed because the identity was not the expected
 * one. */
const struct tt_peer_identity *tt_tls_stream_peer(const struct tt_tls_stream *stream);
struct tt_str tt_tls_stream_alpn(const struct tt_tls_stream *stream);
/* Reports whether every address (the proxy's, if one is used) refused the connection, which means
 * that no process listens there. Unreachable hosts and timeouts yield false. Call it in the
 * `closed` callback of a client stream. */
bool tt_tls_stream_refused(const struct tt_tls_stream *stream);
/* Returns the peer's address and port, such as "127.0.0.1:4711", borrowed from the stream. With a
 * proxy, returns those of the proxy. Returns "" while the host name is unresolved. */
const char *tt_tls_stream_remote(const struct tt_tls_stream *stream);
/* Reports whether the connection was reset or has timed out, even if the stream is paused. */
bool tt_tls_stream_is_disconnected(const struct tt_tls_stream *stream);

/* A listener that passes accepted sockets to a callback. */
struct tt_tls_listener;
struct tt_tls_listener_config {
    struct tt_loop *loop; /* borrowed */
    const char *host;     /* numeric address */
    uint16_t port;        /* 0 = any free port */
    bool shared; /* SO_REUSEPORT: several loops share the port; call tt_tls_port_check first */
    /* Takes ownership of fd; remote is borrowed. */
    void (*accepted)(void *ctx, int fd, const char *remote);
    void *ctx; /* borrowed */
};
int tt_tls_listener_new(const struct tt_tls_listener_config *config,
                        struct tt_tls_listener **ret_listener, struct tt_err *err) TT_MUST_USE;
/* Checks that `port` is free on the numeric address `host`, and returns an error if a listener
 * cannot be bound there. Needed because SO_REUSEPORT would let a second process bind the port and
 * receive some of the first one's connections. */
int tt_tls_port_check(const char *host, uint16_t port, struct tt_err *err) TT_MUST_USE;
uint16_t tt_tls_listener_port(const struct tt_tls_listener *listener);
/* Stops listening; accepted sockets stay open. Call it once. `closed` (may be NULL) runs later on
 * the loop, and the listener then frees itself. */
void tt_tls_listener_close(struct tt_tls_listener *listener, void (*closed)(void *ctx), void *ctx);

#endif
