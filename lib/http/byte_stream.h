/* A connected byte stream behind a small vtable, so that the HTTP/2 client can run over TLS
 * (another server, etcd), a Unix socket (containerd) or plaintext TCP (a container runtime's
 * loopback endpoints).
 *
 * Ownership: the stream frees itself after `closed` returns.
 * Thread: the loop's.
 * Errors: delivered once, through `closed`, and never from within the connect call. */
#ifndef LIB_HTTP_BYTE_STREAM_H
#define LIB_HTTP_BYTE_STREAM_H

#include "base/loop.h"
#include "base/str.h"

struct tt_tls_context; /* lib/tls/context.h */
struct tt_byte_stream;

struct tt_byte_stream_events {
    void (*opened)(void *ctx);                    /* connected and any TLS handshake complete */
    void (*data)(void *ctx, struct tt_str bytes); /* bytes are valid until return */
    void (*writable)(void *ctx);                  /* the write queue has shrunk */
    void (*closed)(void *ctx, const struct tt_err *err); /* last callback; err NULL: clean close */
};
struct tt_byte_stream_ops {
    /* Queues a copy of `bytes`, which `flush` sends. Queues nothing and returns TT_EBUSY if they do
     * not fit, or TT_ECLOSED if the stream is closing. */
    int (*write)(struct tt_byte_stream *stream, struct tt_str bytes);
    size_t (*queued)(const struct tt_byte_stream *stream); /* bytes not yet written to the kernel */
    size_t (*undelivered)(const struct tt_byte_stream *stream); /* queued or unacknowledged */
    void (*flush)(struct tt_byte_stream *stream); /* writes queued bytes to the kernel */
    void (*pause)(struct tt_byte_stream *stream, bool paused); /* stops reading, for backpressure */
    void (*close)(struct tt_byte_stream *stream);              /* flushes what fits, then closes */
    void (*abort)(struct tt_byte_stream *stream);              /* closes without flushing */
};
struct tt_byte_stream {
    const struct tt_byte_stream_ops *ops; /* static; TLS or plaintext */
};
struct tt_byte_stream_config {
    struct tt_loop *loop;       /* retained */
    struct tt_tls_context *tls; /* NULL: plaintext */
    const char *host;           /* numeric address, or a name with TLS; unused with unix_path */
    uint16_t port;
    const char *server_name;     /* TLS: expected SPIFFE URI or name; NULL: any signed by the CA */
    const char *alpn;            /* TLS: required protocol; NULL: any */
    const char *offer;           /* TLS: the only protocol to offer; NULL: the context's */
    const char *unix_path;       /* Unix socket path; NULL: use host and port */
    size_t write_queue_max;      /* bytes */
    uint32_t eof_timeout_ms;     /* TLS: see tt_tls_stream_set_eof_timeout; 0: not set */
    bool limits_socket;          /* as in tt_tls_stream_config */
    bool is_anonymous;           /* as in tt_tls_stream_config */
    uint64_t connect_timeout_ms; /* 0: 10 s */
    struct tt_byte_stream_events events; /* copied; all four are required */
    void *ctx;                           /* retained; passed to the events */
};
/* Starts connecting as `config` specifies, and stores the stream in *ret_stream. `opened` reports
 * success and `closed` a failure; neither runs if this function returns an error. `alpn` and
 * `offer` are borrowed until `closed`; the other strings are needed only during the call. */
int tt_byte_stream_connect(const struct tt_byte_stream_config *config,
                           struct tt_byte_stream **ret_stream, struct tt_err *err) TT_MUST_USE;
/* Returns the borrowed socket of a plaintext stream, or -1 if the stream uses TLS or is closing. */
int tt_byte_stream_fd(const struct tt_byte_stream *stream);

#endif
