/* The stream's internal state, shared by stream.c (I/O) and stream_connect.c (resolving and
 * connecting).
 *
 * Ownership: as in stream.h.
 * Thread: as in stream.h.
 * Errors: as in stream.h. */
#ifndef LIB_TLS_STREAM_INTERNAL_H
#define LIB_TLS_STREAM_INTERNAL_H

#include <netdb.h>

#include "base/sm.h"
#include "lib/tls/address.h"
#include "lib/tls/proxy.h"
#include "lib/tls/ring.h"
#include "lib/tls/stream.h"

enum stream_state {
    STREAM_RESOLVING,   /* DNS lookup; clients only */
    STREAM_CONNECTING,  /* TCP; clients only */
    STREAM_HANDSHAKING, /* TLS */
    STREAM_OPEN,
    STREAM_DRAINING, /* flush, close_notify, wait for the peer's EOF */
    STREAM_CLOSED    /* handles are closing; `closed` and free follow */
};

struct tt_tls_stream {
    struct tt_sm sm;                    /* enum stream_state */
    struct tt_loop *loop;               /* borrowed */
    struct tt_tls_context *tls;         /* holds a reference */
    struct tt_tls_stream_events events; /* copied */
    void *ctx;                          /* passed to the events */
    SSL *ssl;                           /* owned; NULL before a socket is connected */
    int fd;                             /* owned; -1: none */
    uv_poll_t poll;                     /* on fd, while poll_open */
    int poll_mask;                      /* currently polled events */
    struct tt_timer timer;              /* handshake timeout, read resumption or drain timeout */
    uint32_t pending;                   /* open handles and requests; freed at 0 once closed */
    bool poll_open;                     /* poll is initialised and not closing */
    bool paused;                        /* the owner has paused reading */
    bool write_blocked;                 /* OpenSSL waits for a writable socket */
    bool was_high;                      /* the queue exceeded half its maximum; `writable` is due */
    bool notified_end;                  /* close_notify was sent */
    size_t lingering_size; /* bytes in the kernel at the last check of a closing stream */
    uint32_t lingered_ms;  /* time since that size changed */
    bool is_overdue;       /* one drain timeout passed without progress */
    bool failed;           /* err is set and is passed to `closed` */
    bool refused;          /* every address tried refused the connection */
    bool limits_socket;    /* as in the config; also set for a server with `unauth` */
    bool is_anonymous;     /* as in the config */
    bool has_peer;
    bool is_deferred;              /* reading waits for the timer; see read_some */
    struct tt_ring ring;           /* bytes not yet given to OpenSSL */
    char *server_name;             /* owned; NULL: any server of the CA */
    const char *alpn;              /* borrowed; NULL: the context's list */
    struct tt_unauth_conn *unauth; /* borrowed; NULL: no handshake rate limit */
    bool (*may_read)(void *ctx);   /* as in the config */
    uint64_t handshake_timeout_ms; /* never 0: the default is applied */
    uint32_t user_timeout_ms;      /* 0: kernel default */
    uint32_t eof_timeout_ms;       /* 0: not set; see tt_tls_stream_set_eof_timeout */
    struct tt_peer_identity peer;  /* valid when has_peer */
    char remote[TT_REMOTE_SIZE];   /* "" before an address is known */
    uv_getaddrinfo_t resolve;      /* running in STREAM_RESOLVING, unless has_resolver is set */
    struct addrinfo *addresses;    /* owned, allocated by libuv; NULL for numeric hosts */
    struct addrinfo *address_next; /* next address to try; points into `addresses` */
    struct tls_dial *dial;         /* owned; NULL without a proxy */
    uint16_t port;                 /* clients: destination port */
    struct tt_err err;             /* valid when failed */
};

struct tt_tls_stream *tt_stream_new(const struct tt_tls_stream_config *config,
                                    enum stream_state state);
/* Creates the TLS state for a connected socket and starts the handshake. On failure, closes the
 * stream, which reports the error through `closed`. */
void tt_stream_begin_handshake(struct tt_tls_stream *stream);
/* Initialises the poll handle on stream->fd and starts polling for `mask`. */
int tt_stream_poll_open(struct tt_tls_stream *stream, int mask, uv_poll_cb on_event,
                        struct tt_err *err) TT_MUST_USE;
/* Moves the stream to STREAM_CLOSED and closes its socket without flushing. `closed` runs once its
 * handles have closed, with stream->err if the stream has failed. Idempotent. */
void tt_stream_finish(struct tt_tls_stream *stream);
/* Releases one pending handle or request. The last release calls `closed` and frees the stream. */
void tt_stream_release(struct tt_tls_stream *stream);
/* Makes a client's handshake offer stream->alpn, verify stream->server_name and honour
 * stream->is_anonymous, where they are set. A SPIFFE URI is not verified until after the handshake.
 * Requires stream->ssl. */
int tt_stream_expect(struct tt_tls_stream *stream, struct tt_err *err) TT_MUST_USE;
/* Handles poll events from the handshake onwards. */
void tt_stream_on_event(uv_poll_t *poll, int status, int events);

#endif
