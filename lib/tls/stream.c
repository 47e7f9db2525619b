#include "lib/tls/stream.h"

#include <errno.h>
#include <openssl/err.h>
#include <unistd.h>

#include "base/clock.h"
#include "lib/tls/internal.h"
#include "lib/tls/openssl_err.h"
#include "lib/tls/socket_bio.h"
#include "lib/tls/stream_internal.h"

/* Happy path: handshake, identity check, `opened`, then SSL_read on readable events and SSL_write
 * on flush. Closing sends the queued data and close_notify, half-closes, waits for the peer's EOF
 * and calls `closed`.
 *   RESOLVING → CONNECTING → HANDSHAKING → OPEN → DRAINING → CLOSED
 *        └───────────┴────────────┴─────────┴───────────────────┘   (failure or abort)
 * System calls dominate the cost of a request, so they are minimised. There is one write per 16 KiB
 * record and flush. The socket is polled for writing only while OpenSSL is blocked, and the poll
 * mask is set only when it changes. An event ends when OpenSSL has no buffered bytes; polling is
 * level-triggered, so no extra read is needed to get EAGAIN. With read-ahead OpenSSL may buffer
 * bytes that the kernel no longer signals, so the timer resumes reading after a pause or an
 * exhausted budget.
 * Failure modes: every OpenSSL failure ends in fail(). The first cause is kept and reported once
 * through `closed`, from a close callback and never inside an API call. To ensure that a peer
 * rejected in the handshake receives its alert, the stream half-closes and discards input until EOF
 * or DRAIN_MS. */

enum {
    RECORD_SIZE = 16384,
    READ_SIZE = 8192,       /* on the stack; a full record takes two reads */
    UNAUTH_READ_SIZE = 512, /* an HTTP/2 request can be as small as 9 bytes */
    READ_BATCH = 32,        /* reads per event, for fairness */
    DRAIN_MS = 1000,        /* timeout without write progress, and again for the peer's EOF */
    LINGER_MS = 300000,     /* timeout without progress of the bytes in the kernel */
    HANDSHAKE_MS = 10000,
    DISCARD_BATCH = 16
};

static bool state_is_valid(const struct tt_sm *sm, uint32_t state)
{
    const struct tt_tls_stream *stream = TT_CONTAINER_OF(sm, struct tt_tls_stream, sm);
    bool has_session = stream->ssl != NULL || stream->tls == NULL;
    switch ((enum stream_state)state) {
    case STREAM_RESOLVING:
    case STREAM_CONNECTING:
        return stream->ssl == NULL;
    case STREAM_HANDSHAKING:
        return has_session && stream->fd >= 0 && !stream->has_peer;
    case STREAM_OPEN:
        return has_session && stream->fd >= 0 && !stream->failed;
    case STREAM_DRAINING:
        return has_session && stream->fd >= 0 && stream->poll_open;
    case STREAM_CLOSED:
        return true;
    }
    return false;
}

static const struct tt_sm_state STATES[] = {
    [STREAM_RESOLVING] = {"resolving", TT_SM_BIT(STREAM_CONNECTING) | TT_SM_BIT(STREAM_CLOSED),
                          false},
    [STREAM_CONNECTING] = {"connecting", TT_SM_BIT(STREAM_HANDSHAKING) | TT_SM_BIT(STREAM_CLOSED),
                           false},
    [STREAM_HANDSHAKING] = {"handshaking",
                            TT_SM_BIT(STREAM_OPEN) | TT_SM_BIT(STREAM_DRAINING) |
                                TT_SM_BIT(STREAM_CLOSED),
                            false},
    [STREAM_OPEN] = {"open", TT_SM_BIT(STREAM_DRAINING) | TT_SM_BIT(STREAM_CLOSED), false},
    [STREAM_DRAINING] = {"draining", TT_SM_BIT(STREAM_CLOSED), false},
    [STREAM_CLOSED] = {"closed", 0, true},
};
static const struct tt_sm_def MACHINE = {"tls stream", STATES, STREAM_CLOSED + 1, state_is_valid};

static enum stream_state state_of(const struct tt_tls_stream *stream)
{
    return (enum stream_state)tt_sm_state(&stream->sm);
}

/* ---- lifecycle ----------------------------------------------------------------------------- */

static void on_timer(struct tt_timer *timer);

struct tt_tls_stream *tt_stream_new(const struct tt_tls_stream_config *config,
                                    enum stream_state state)
{
    TT_ASSERT(config->events.data != NULL && config->events.closed != NULL);
    struct tt_tls_stream *stream = TT_NEW(struct tt_tls_stream);
    stream->loop = config->loop;
    stream->tls = config->tls != NULL ? tt_tls_context_ref(config->tls) : NULL;
    stream->events = config->events;
    stream->ctx = config->ctx;
    stream->fd = -1;
    stream->server_name = config->server_name != NULL ? tt_xstrdup(config->server_name) : NULL;
    stream->alpn = config->alpn;
    stream->unauth = config->unauth;
    stream->is_anonymous = config->is_anonymous;
    stream->limits_socket = config->limits_socket || config->unauth != NULL;
    stream->may_read = config->may_read;
    stream->user_timeout_ms = config->user_timeout_ms;
    stream->handshake_timeout_ms =
        config->handshake_timeout_ms > 0 ? config->handshake_timeout_ms : HANDSHAKE_MS;
    tt_ring_init(&stream->ring, config->write_queue_max);
    tt_err_init(&stream->err);
    tt_sm_init(&stream->sm, &MACHINE, state);
    tt_timer_init(&stream->timer, stream->loop, on_timer);
    stream->pending = 1;
    tt_timer_start(&stream->timer, stream->handshake_timeout_ms, 0);
    return stream;
}

static void stream_free(struct tt_tls_stream *stream)
{
    tt_sm_fini(&stream->sm);
    SSL_free(stream->ssl);
    tt_tls_context_unref(stream->tls);
    tt_ring_fini(&stream->ring);
    uv_freeaddrinfo(stream->addresses);
    tt_free(stream->server_name);
    tt_free(stream->dial);
    tt_free(stream);
}

void tt_stream_release(struct tt_tls_stream *stream)
{
    TT_ASSERT(stream->pending > 0);
    if (--stream->pending > 0) {
        return;
    }
    TT_ASSERT(state_of(stream) == STREAM_CLOSED);
    if (stream->events.closed != NULL) {
        stream->events.closed(stream->ctx, stream, stream->failed ? &stream->err : NULL);
    }
    stream_free(stream);
}

static void on_poll_closed(uv_handle_t *handle)
{
    tt_stream_release(handle->data);
}

static void on_timer_closed(struct tt_timer *timer)
{
    tt_stream_release(TT_CONTAINER_OF(timer, struct tt_tls_stream, timer));
}

void tt_stream_finish(struct tt_tls_stream *stream)
{
    if (state_of(stream) == STREAM_CLOSED) {
        return;
    }
    bool resolving = state_of(stream) == STREAM_RESOLVING;
    tt_sm_move(&stream->sm, STREAM_CLOSED);
    if (resolving && stream->pending > 1 && stream->resolve.data != NULL) {
        /* May be too late; the callback checks the state. */
        (void)uv_cancel((uv_req_t *)&stream->resolve);
    }
    if (stream->poll_open) {
        stream->poll_open = false;
        uv_close((uv_handle_t *)&stream->poll, on_poll_closed);
    }
    if (stream->fd >= 0) {
        if (stream->limits_socket) {
            tt_socket_limit_orphan(stream->fd);
        }
        (void)close(stream->fd); /* allowed right after uv_close; errors no longer matter */
        stream->fd = -1;
    }
    tt_timer_close(&stream->timer, on_timer_closed);
}

int tt_stream_poll_open(struct tt_tls_stream *stream, int mask, uv_poll_cb on_event,
                        struct tt_err *err)
{
    TT_ASSERT(!stream->poll_open && stream->fd >= 0);
    int r = uv_poll_init(tt_loop_uv(stream->loop), &stream->poll, stream->fd);
    if (r != 0) {
        return TT_FAIL_UV(err, r, "watch a socket");
    }
    stream->poll.data = stream;
    stream->poll_open = true;
    stream->pending++;
    stream->poll_mask = mask;
    r = uv_poll_start(&stream->poll, mask, on_event);
    TT_ASSERT(r == 0); /* fails only on a closing handle */
    return 0;
}

/* Sets the poll mask that the current state needs. Makes no system call if the mask is
 * unchanged. */
static void poll_update(struct tt_tls_stream *stream)
{
    int mask = 0;
    if (state_of(stream) == STREAM_CLOSED) {
        return;
    }
    if (state_of(stream) == STREAM_OPEN) {
        bool writable_due = stream->was_high && stream->ring.size <= stream->ring.size_max / 2;
        mask = (stream->paused || stream->is_deferred ? 0 : UV_READABLE) |
               (stream->write_blocked || writable_due ? UV_WRITABLE : 0);
    } else if (stream->unauth == NULL ||
               (stream->lingering_size == 0 && stream->lingered_ms == 0)) {
        /* A lingering server reads only on its timer, because no time slice limits that input. */
        mask = stream->write_blocked ? UV_WRITABLE : UV_READABLE;
    }
    if (mask == stream->poll_mask) {
        return;
    }
    stream->poll_mask = mask;
    int r = mask != 0 ? uv_poll_start(&stream->poll, mask, tt_stream_on_event)
                      : uv_poll_stop(&stream->poll);
    TT_ASSERT(r == 0);
}

/* ---- failure and end ----------------------------------------------------------------------- */

static void drain(struct tt_tls_stream *stream);

/* Starts draining: half-closes and waits for the peer's EOF, so that the peer reads the last bytes
 * sent. */
static void drain_begin(struct tt_tls_stream *stream)
{
    tt_sm_move(&stream->sm, STREAM_DRAINING);
    tt_timer_start(&stream->timer, DRAIN_MS, 0);
    drain(stream);
}

/* Fails the stream with the cause in stream->err. */
static void fail(struct tt_tls_stream *stream, bool deliver_alert)
{
    stream->failed = true;
    if (deliver_alert && state_of(stream) == STREAM_HANDSHAKING) {
        stream->notified_end = true; /* OpenSSL sent the alert; nothing may follow it */
        stream->write_blocked = false;
        (void)shutdown(stream->fd, SHUT_WR); /* fails only on a disconnected socket */
        drain_begin(stream);
        return;
    }
    tt_stream_finish(stream);
}

/* Empties the thread's error queue, which SSL_get_error requires. ERR_clear_error alone visits
 * every slot even if the queue is empty. */
static void clear_errors(void)
{
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

static void fail_ssl(struct tt_tls_stream *stream, int ssl_error, const char *what)
{
    int errno_value = errno;
    bool is_eof = ssl_error == SSL_ERROR_SYSCALL /* EOF if errno is 0 */
                  || ERR_GET_REASON(ERR_peek_error()) == SSL_R_UNEXPECTED_EOF_WHILE_READING;
    if (stream->err.code != TT_OK) { /* the context set the reason for the rejection */
        ERR_clear_error();
        (void)TT_WRAP(&stream->err, TT_ETLS, "%s %s", what, stream->remote);
    } else if (ssl_error == SSL_ERROR_SYSCALL && errno_value != 0) {
        ERR_clear_error();
        (void)TT_FAIL_ERRNO(&stream->err, errno_value, "%s %s", what, stream->remote);
    } else if (is_eof) {
        ERR_clear_error();
        (void)TT_FAIL(&stream->err, TT_ECLOSED, "%s %s: the peer disconnected", what,
                      stream->remote);
    } else {
        (void)TT_FAIL_SSL(&stream->err, TT_ETLS, "%s %s", what, stream->remote);
    }
    fail(stream, ssl_error == SSL_ERROR_SSL);
}

/* Handles an unsuccessful OpenSSL call. Returns true if the stream remains usable. */
static bool handle_ssl_result(struct tt_tls_stream *stream, int result, const char *what)
{
    int ssl_error = SSL_get_error(stream->ssl, result);
    switch (ssl_error) {
    case SSL_ERROR_WANT_READ:
        return true;
    case SSL_ERROR_WANT_WRITE:
        stream->write_blocked = true;
        return true;
    case SSL_ERROR_ZERO_RETURN: /* the peer's close_notify */
        tt_tls_stream_close(stream);
        return false;
    default:
        fail_ssl(stream, ssl_error, what);
        return false;
    }
}

/* Reads and discards input. Returns true at EOF or on an error. */
static bool discard(struct tt_tls_stream *stream)
{
    for (int i = 0; i < DISCARD_BATCH; i++) {
        char bytes[READ_SIZE] __attribute__((uninitialized));
        ssize_t size = recv(stream->fd, bytes, sizeof bytes, 0);
        if (size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR)) {
            return true;
        }
        if (size < 0) {
            return false;
        }
    }
    return false;
}

/* Handles a failed system call of a plaintext stream. Returns true if it can be repeated. */
static bool handle_errno(struct tt_tls_stream *stream, const char *what)
{
    if (errno == EAGAIN || errno == EINTR) {
        return true;
    }
    (void)TT_FAIL_ERRNO(&stream->err, errno, "%s %s", what, stream->remote);
    fail(stream, false);
    return false;
}

static void write_plain(struct tt_tls_stream *stream)
{
    while (stream->ring.size > 0 && !stream->write_blocked) {
        struct tt_str front = tt_ring_front(&stream->ring);
        ssize_t written = send(stream->fd, front.ptr, front.len, MSG_NOSIGNAL);
        if (written < 0) {
            stream->write_blocked = handle_errno(stream, "write to");
            return;
        }
        tt_ring_drop(&stream->ring, (size_t)written);
    }
}

static void write_queue(struct tt_tls_stream *stream)
{
    if (stream->ssl == NULL) {
        write_plain(stream);
        return;
    }
    while (stream->ring.size > 0 && !stream->write_blocked) {
        struct tt_str front = tt_str_head(tt_ring_front(&stream->ring), RECORD_SIZE);
        size_t written = 0;
        clear_errors();
        /* The records of one flush share packets, which also wakes the peer less often. */
        BIO *bio = SSL_get_wbio(stream->ssl);
        tt_socket_bio_set_more(bio, front.len < stream->ring.size);
        int r = SSL_write_ex(stream->ssl, front.ptr, front.len, &written);
        tt_socket_bio_set_more(bio, false);
        if (r == 1) {
            tt_ring_drop(&stream->ring, written);
        } else if (!handle_ssl_result(stream, r, "write to")) {
            return;
        } else if (!stream->write_blocked) {
            return; /* must read first; the next readable event resumes */
        }
    }
}

static bool has_received_close_notify(const struct tt_tls_stream *stream)
{
    return stream->ssl != NULL && (SSL_get_shutdown(stream->ssl) & SSL_RECEIVED_SHUTDOWN) != 0;
}

/* Finishes a graceful close. A server first waits while the kernel delivers the last bytes. */
static void linger(struct tt_tls_stream *stream)
{
    size_t size = stream->unauth != NULL ? tt_socket_unacknowledged(stream->fd) : 0;
    stream->lingered_ms = size == stream->lingering_size ? stream->lingered_ms + DRAIN_MS : 0;
    stream->lingering_size = size;
    bool awaits_eof =
        stream->eof_timeout_ms > 0 && !has_received_close_notify(stream) && !discard(stream);
    uint32_t timeout_ms = size == 0 ? stream->eof_timeout_ms : (uint32_t)TT_TLS_UNREAD_MS_MAX;
    bool is_done = awaits_eof ? stream->lingered_ms >= timeout_ms
                              : size <= TT_SOCKET_ORPHANED_MAX ||
                                    stream->lingered_ms >= LINGER_MS || !stream->notified_end;
    if (is_done) {
        tt_stream_finish(stream);
        return;
    }
    poll_update(stream);
    tt_timer_start(&stream->timer, DRAIN_MS, 0);
}

static void drain(struct tt_tls_stream *stream)
{
    if (!stream->notified_end) {
        size_t before = stream->ring.size;
        write_queue(stream);
        if (state_of(stream) == STREAM_DRAINING && stream->ring.size < before) {
            tt_timer_start(&stream->timer, DRAIN_MS, 0); /* a slow reader is still alive */
            stream->is_overdue = false;
        }
        if (state_of(stream) != STREAM_DRAINING || stream->ring.size > 0) {
            poll_update(stream);
            return;
        }
        if (stream->ssl != NULL) {
            ERR_clear_error();
            (void)SSL_shutdown(stream->ssl); /* best effort: the peer also sees the TCP FIN */
            ERR_clear_error();
        }
        stream->notified_end = true;
        stream->write_blocked = false;
        (void)shutdown(stream->fd, SHUT_WR);
        if (has_received_close_notify(stream)) {
            linger(stream); /* the peer has already closed */
            return;
        }
        tt_timer_start(&stream->timer, DRAIN_MS, 0);
    }
    poll_update(stream);
}

/* ---- handshake ----------------------------------------------------------------------------- */

static int peer_check(struct tt_tls_stream *stream, struct tt_err *err)
{
    if (SSL_session_reused(stream->ssl) != 0) {
        return TT_FAIL(err, TT_ETLS, "%s resumed a session", stream->remote);
    }
    if (SSL_get0_peer_certificate(stream->ssl) == NULL) {
        return 0; /* allowed by the context, or the handshake would have failed */
    }
    if (!tt_tls_context_needs_identity(stream->tls, stream->ssl)) {
        return 0;
    }
    int r = tt_identity_from_chain(SSL_get0_verified_chain(stream->ssl), &stream->peer, err);
    if (r != 0) {
        return TT_WRAP(err, r, "identify %s", stream->remote);
    }
    stream->has_peer = true;
    const char *expected = stream->server_name;
    if (expected != NULL && tt_str_starts(tt_str_c(expected), TT_STR("spiffe://"))) {
        return strcmp(expected, stream->peer.uri) == 0
                   ? 0
                   : TT_FAIL(err, TT_ETLS, "%s is %s, not %s", stream->remote, stream->peer.uri,
                             expected);
    }
    /* A client that connects by host name expects the API. Agents also have serving certificates,
     * so check the role. */
    if (!tt_tls_context_is_server(stream->tls) && stream->peer.role != TT_IDENTITY_SERVER) {
        return TT_FAIL(err, TT_ETLS, "%s is %s, not a server of the cluster", stream->remote,
                       stream->peer.uri);
    }
    return 0;
}

static void read_some(struct tt_tls_stream *stream);

static void handshake(struct tt_tls_stream *stream)
{
    stream->write_blocked = false;
    ERR_clear_error();
    errno = 0;
    int r = stream->ssl != NULL ? SSL_do_handshake(stream->ssl) : 1;
    if (r != 1) {
        if (handle_ssl_result(stream, r, "TLS handshake with")) {
            poll_update(stream);
        }
        return;
    }
    if (stream->ssl != NULL && peer_check(stream, &stream->err) != 0) {
        fail(stream, false);
        return;
    }
    tt_timer_stop(&stream->timer);
    tt_sm_move(&stream->sm, STREAM_OPEN);
    if (stream->events.opened != NULL) {
        stream->events.opened(stream->ctx, stream);
    }
    tt_tls_stream_flush(stream);
    read_some(stream); /* the last flight may have carried data */
}

void tt_stream_begin_handshake(struct tt_tls_stream *stream)
{
    tt_err_init(&stream->err); /* clear errors from earlier addresses */
    stream->ssl = tt_tls_context_ssl(stream->tls, &stream->err);
    if (stream->ssl == NULL ||
        tt_tls_context_attach(stream->tls, stream->ssl, stream->fd, &stream->err) != 0 ||
        tt_stream_expect(stream, &stream->err) != 0) {
        fail(stream, false);
        return;
    }
    /* Receives the reason for a rejection; cannot fail. */
    (void)SSL_set_app_data(stream->ssl, &stream->err);
    if (tt_tls_context_is_server(stream->tls)) {
        SSL_set_accept_state(stream->ssl);
    } else {
        SSL_set_connect_state(stream->ssl);
    }
    tt_sm_move(&stream->sm, STREAM_HANDSHAKING);
    if (stream->poll_open) {
        /* The connect attempt polled with its own callback; force poll_update to replace it. */
        stream->poll_mask = 0;
    } else if (tt_stream_poll_open(stream, UV_READABLE, tt_stream_on_event, &stream->err) != 0) {
        fail(stream, false);
        return;
    }
    if (!tt_tls_context_is_server(stream->tls)) {
        handshake(stream);
    }
}

/* ---- events -------------------------------------------------------------------------------- */

/* Reads up to `size_max` bytes and delivers them. Returns true if another read may yield more. */
static bool read_once(struct tt_tls_stream *stream, size_t size_max)
{
    char bytes[READ_SIZE] __attribute__((uninitialized));
    size_t size = 0;
    if (stream->ssl == NULL) {
        ssize_t got = recv(stream->fd, bytes, size_max, 0);
        if (got > 0) {
            stream->events.data(stream->ctx, stream, tt_str(bytes, (size_t)got));
        } else if (got == 0) {
            tt_tls_stream_close(stream);
        } else {
            (void)handle_errno(stream, "read from");
        }
        return false; /* the kernel signals what remains */
    }
    clear_errors();
    errno = 0;
    int r = SSL_read_ex(stream->ssl, bytes, size_max, &size);
    if (r != 1) {
        (void)handle_ssl_result(stream, r, "read from"); /* the event ends in either case */
        return false;
    }
    stream->events.data(stream->ctx, stream, tt_str(bytes, size));
    return state_of(stream) == STREAM_OPEN && SSL_has_pending(stream->ssl) == 1;
}

/* Reads if the peer has time left in this iteration of the loop, and otherwise defers the stream.
 * Returns true if another read may yield more. */
static bool read_or_defer(struct tt_tls_stream *stream, bool has_read)
{
    uint64_t now_ms = tt_loop_now_ms(stream->loop);
    bool is_unauthenticated = stream->unauth != NULL && stream->unauth->set != NULL;
    if (is_unauthenticated ? !tt_unauth_conn_may_read(stream->unauth, now_ms)
                           : stream->may_read != NULL && !stream->may_read(stream->ctx)) {
        /* Timers fire in order, so streams take turns: one that has read goes to the back. */
        stream->is_deferred = true;
        tt_timer_start(&stream->timer, has_read ? 2 : 1, 0);
        return false;
    }
    if (!is_unauthenticated) {
        return read_once(stream, READ_SIZE);
    }
    uint64_t began_ns = tt_clock_ns(tt_clock_real());
    bool has_more = read_once(stream, UNAUTH_READ_SIZE);
    tt_unauth_conn_charge(stream->unauth, now_ms, tt_clock_ns(tt_clock_real()) - began_ns);
    return has_more;
}

static void read_some(struct tt_tls_stream *stream)
{
    int budget = READ_BATCH;
    stream->is_deferred = false;
    while (state_of(stream) == STREAM_OPEN && !stream->paused && budget > 0 &&
           read_or_defer(stream, budget < READ_BATCH)) {
        budget--;
    }
    if (state_of(stream) == STREAM_OPEN && !stream->paused && budget == 0) {
        tt_timer_start(&stream->timer, 0, 0);
    }
    poll_update(stream);
}

static void on_open_event(struct tt_tls_stream *stream, int events)
{
    if ((events & UV_WRITABLE) != 0) {
        stream->write_blocked = false;
        tt_tls_stream_flush(stream);
        if (state_of(stream) == STREAM_OPEN && stream->was_high &&
            stream->ring.size <= stream->ring.size_max / 2) {
            stream->was_high = false;
            if (stream->events.writable != NULL) {
                stream->events.writable(stream->ctx, stream);
            }
        }
    }
    if ((events & UV_READABLE) != 0) {
        read_some(stream);
    }
    poll_update(stream);
}

static void on_drain_event(struct tt_tls_stream *stream)
{
    if (!stream->notified_end) {
        stream->write_blocked = false;
        drain(stream);
    } else if (discard(stream)) {
        linger(stream);
    }
}

void tt_stream_on_event(uv_poll_t *poll, int status, int events)
{
    struct tt_tls_stream *stream = poll->data;
    tt_loop_mark(stream->loop, "tls stream");
    if (status < 0) {
        /* The socket reports the error only after the bytes that preceded it have been read. libuv
         * has stopped polling, so poll_update must restart it. */
        stream->poll_mask = 0;
        events = UV_READABLE | UV_WRITABLE;
    }
    switch (state_of(stream)) {
    case STREAM_HANDSHAKING: /* level-triggered: a throttled handshake is retried */
        if (!stream->unauth ||
            tt_unauth_conn_may_step(stream->unauth, tt_loop_now_ms(stream->loop))) {
            handshake(stream);
        }
        break;
    case STREAM_OPEN:
        on_open_event(stream, events);
        break;
    case STREAM_DRAINING:
        on_drain_event(stream);
        break;
    case STREAM_RESOLVING: /* the first two states do not use this callback */
    case STREAM_CONNECTING:
    case STREAM_CLOSED:
        break;
    }
}

/* Handles the drain timeout. A stalled loop runs its timers before it polls its sockets, and the
 * peer may have stalled too, so the peer gets a second, shorter timeout. */
static void on_drain_timeout(struct tt_tls_stream *stream)
{
    size_t before = stream->ring.size;
    if (!stream->notified_end && before > 0) {
        stream->write_blocked = false;
        drain(stream);
        if (state_of(stream) != STREAM_DRAINING || stream->ring.size < before) {
            return;
        }
        if (!stream->is_overdue) {
            stream->is_overdue = true;
            tt_timer_start(&stream->timer, DRAIN_MS / 2, 0);
            return;
        }
    }
    linger(stream);
}

static void on_timer(struct tt_timer *timer)
{
    struct tt_tls_stream *stream = TT_CONTAINER_OF(timer, struct tt_tls_stream, timer);
    switch (state_of(stream)) {
    case STREAM_RESOLVING:
    case STREAM_CONNECTING:
    case STREAM_HANDSHAKING:
        if (!stream->failed) {
            (void)TT_FAIL(&stream->err, TT_ETIMEOUT, "TLS connection with %s timed out",
                          stream->remote[0] != '\0' ? stream->remote : "an unresolved host");
        }
        fail(stream, false);
        break;
    case STREAM_OPEN:
        read_some(stream);
        break;
    case STREAM_DRAINING:
        on_drain_timeout(stream);
        break;
    case STREAM_CLOSED:
        break;
    }
}

/* ---- public API ---------------------------------------------------------------------------- */

int tt_tls_stream_accept(const struct tt_tls_stream_config *config, int fd,
                         struct tt_tls_stream **ret_stream, struct tt_err *err)
{
    TT_ASSERT(config->tls == NULL || tt_tls_context_is_server(config->tls));
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof address;
    if (getpeername(fd, (struct sockaddr *)&address, &size) != 0) {
        int r = TT_FAIL_ERRNO(err, errno, "accept a connection");
        (void)close(fd); /* the peer has already disconnected */
        return r;
    }
    struct tt_tls_stream *stream = tt_stream_new(config, STREAM_CONNECTING);
    stream->fd = fd;
    tt_address_format(&address, stream->remote);
    tt_socket_tune(fd, stream->user_timeout_ms);
    if (config->tls != NULL) {
        tt_stream_begin_handshake(stream); /* failures are reported through `closed` */
    } else {
        tt_sm_move(&stream->sm, STREAM_HANDSHAKING); /* opens with the first bytes */
        if (tt_stream_poll_open(stream, UV_READABLE, tt_stream_on_event, &stream->err) != 0) {
            fail(stream, false);
        }
    }
    *ret_stream = stream;
    return 0;
}

void tt_tls_stream_set_ctx(struct tt_tls_stream *stream, void *ctx)
{
    stream->ctx = ctx;
}

int tt_tls_stream_write(struct tt_tls_stream *stream, struct tt_str bytes)
{
    enum stream_state state = state_of(stream);
    if (state == STREAM_DRAINING || state == STREAM_CLOSED) {
        return TT_ECLOSED;
    }
    if (!tt_ring_put(&stream->ring, bytes)) {
        stream->was_high = true;
        return TT_EBUSY;
    }
    if (stream->ring.size > stream->ring.size_max / 2) {
        stream->was_high = true;
    }
    return 0;
}

size_t tt_tls_stream_queued(const struct tt_tls_stream *stream)
{
    return stream->ring.size;
}

size_t tt_tls_stream_undelivered(const struct tt_tls_stream *stream)
{
    return stream->fd >= 0 ? stream->ring.size + tt_socket_unacknowledged(stream->fd) : 0;
}

void tt_tls_stream_flush(struct tt_tls_stream *stream)
{
    if (state_of(stream) != STREAM_OPEN) {
        return; /* earlier data is sent on open, later data by drain() */
    }
    errno = 0;
    write_queue(stream);
    poll_update(stream);
}

void tt_tls_stream_pause(struct tt_tls_stream *stream, bool paused)
{
    if (stream->paused == paused) {
        return;
    }
    stream->paused = paused;
    if (state_of(stream) != STREAM_OPEN) {
        return;
    }
    if (!paused && stream->ssl != NULL && SSL_has_pending(stream->ssl) == 1) {
        tt_timer_start(&stream->timer, 0, 0);
    }
    poll_update(stream);
}

void tt_tls_stream_autotune(struct tt_tls_stream *stream)
{
    if (stream->fd >= 0) {
        tt_socket_limit_buffers(stream->fd, false);
    }
}

void tt_tls_stream_close(struct tt_tls_stream *stream)
{
    if (state_of(stream) == STREAM_OPEN) {
        drain_begin(stream);
    } else if (state_of(stream) != STREAM_DRAINING) {
        tt_stream_finish(stream);
    }
}

void tt_tls_stream_set_eof_timeout(struct tt_tls_stream *stream, uint32_t timeout_ms)
{
    stream->eof_timeout_ms = timeout_ms;
}

void tt_tls_stream_abort(struct tt_tls_stream *stream)
{
    if (stream->fd >= 0) {
        tt_socket_reset_on_close(stream->fd);
    }
    tt_stream_finish(stream);
}

void tt_tls_stream_orphan(struct tt_tls_stream *stream)
{
    if (stream->fd >= 0 && stream->notified_end) {
        (void)discard(stream); /* unread input would make close() reset the connection */
        stream->limits_socket = false;
    }
    tt_stream_finish(stream);
}
