#include <errno.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <unistd.h>

#include "base/work.h"
#include "lib/tls/internal.h"
#include "lib/tls/openssl_err.h"
#include "lib/tls/stream_internal.h"

/* Happy path: a numeric host is connected immediately. A name is resolved on another thread,
 * and its addresses are tried in order until one connects. The handshake follows.
 *   RESOLVING → CONNECTING ⇄ (next address) → HANDSHAKING
 * A failed attempt first closes its poll handle. Only the handle's close callback may start the
 * next attempt, because the handle's memory is reused. The handshake timeout starts after the
 * lookup, which takes 5 s for each name server that does not respond (resolv.conf(5)).
 * With a proxy, CONNECTING goes to the proxy and includes the negotiation of the tunnel. */

enum { RESOLVE_MS = 30000 };

/* A lookup on its own thread. */
struct lookup {
    struct tt_work work;
    struct tt_pool *pool;         /* owned */
    uv_async_t anchor;            /* never sent; keeps the loop alive for the response */
    struct tt_tls_stream *stream; /* counts the lookup in `pending` */
    char *host;                   /* owned */
    int status;                   /* of getaddrinfo */
    struct addrinfo *found;
};

static void connect_next(struct tt_tls_stream *stream);

static void fail_connect(struct tt_tls_stream *stream, int errno_value)
{
    bool refused = errno_value == ECONNREFUSED;
    stream->refused = refused && (stream->refused || !stream->failed);
    if (!stream->failed) {
        tt_err_init(&stream->err);
        (void)TT_FAIL_ERRNO(&stream->err, errno_value, "connect to %s", stream->remote);
        stream->failed = true; /* report the first error if all addresses fail */
    }
}

static void on_attempt_closed(uv_handle_t *handle)
{
    struct tt_tls_stream *stream = handle->data;
    if (tt_sm_state(&stream->sm) == STREAM_CONNECTING) {
        connect_next(stream);
    }
    tt_stream_release(stream);
}

static void attempt_drop(struct tt_tls_stream *stream)
{
    stream->poll_open = false;
    stream->poll_mask = 0;
    uv_close((uv_handle_t *)&stream->poll, on_attempt_closed);
    (void)close(stream->fd); /* nothing was sent */
    stream->fd = -1;
}

/* Sends the next request to the proxy, or starts the handshake once the tunnel is open. */
static int dial_advance(struct tt_tls_stream *stream)
{
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, TLS_PROXY_MESSAGE_MAX);
    int r = tls_dial_advance(stream->dial, &out, &stream->err);
    /* A request is far smaller than the socket's empty buffer. */
    if (out.len > 0 && send(stream->fd, out.ptr, out.len, MSG_NOSIGNAL) != (ssize_t)out.len) {
        return TT_FAIL(&stream->err, TT_EUNAVAILABLE, "cannot send to proxy %s", stream->remote);
    }
    if (stream->dial->step == TLS_DIAL_OPEN) {
        tt_stream_begin_handshake(stream);
    }
    return r;
}

static void on_proxy_event(uv_poll_t *poll, int status, int events)
{
    struct tt_tls_stream *stream = poll->data;
    struct tls_dial *dial = stream->dial;
    int r = TT_OK;
    (void)status; /* recv reports the error */
    (void)events;
    if (tt_sm_state(&stream->sm) != STREAM_CONNECTING) {
        return;
    }
    if (dial->step != TLS_DIAL_START) {
        ssize_t size = recv(stream->fd, dial->input + dial->input_size,
                            sizeof dial->input - dial->input_size, 0);
        if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
            return;
        }
        if (size <= 0) {
            r = TT_FAIL(&stream->err, TT_EUNAVAILABLE, "proxy %s sent no valid response",
                        stream->remote);
        }
        dial->input_size += size > 0 ? (size_t)size : 0;
    }
    if (r != TT_OK || dial_advance(stream) != TT_OK) {
        stream->failed = true;
        tt_stream_finish(stream);
    }
}

static void on_connect_event(uv_poll_t *poll, int status, int events)
{
    struct tt_tls_stream *stream = poll->data;
    int cause = 0;
    socklen_t size = sizeof cause;
    (void)status; /* SO_ERROR is more specific */
    (void)events;
    if (tt_sm_state(&stream->sm) != STREAM_CONNECTING) {
        return;
    }
    if (getsockopt(stream->fd, SOL_SOCKET, SO_ERROR, &cause, &size) != 0) {
        cause = errno;
    }
    if (cause != 0) {
        fail_connect(stream, cause);
        attempt_drop(stream);
        return;
    }
    stream->failed = false;
    stream->refused = false;
    if (stream->dial == NULL) {
        tt_stream_begin_handshake(stream);
        return;
    }
    tt_err_init(&stream->err); /* clear errors from earlier addresses */
    int r = uv_poll_start(poll, UV_READABLE, on_proxy_event);
    TT_ASSERT(r == 0); /* fails only on a closing handle */
    on_proxy_event(poll, 0, 0);
}

/* Starts connecting to `address`. Returns true if the attempt is in progress. */
static bool attempt(struct tt_tls_stream *stream, const struct sockaddr_storage *address)
{
    tt_address_format(address, stream->remote);
    stream->fd = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (stream->fd < 0) {
        fail_connect(stream, errno);
        return false;
    }
    tt_socket_tune(stream->fd, stream->user_timeout_ms);
    if (stream->limits_socket) {
        tt_socket_limit_relay(stream->fd);
    }
    if (connect(stream->fd, (const struct sockaddr *)address, tt_address_size(address)) != 0 &&
        errno != EINPROGRESS) {
        fail_connect(stream, errno);
    } else if (tt_stream_poll_open(stream, UV_WRITABLE, on_connect_event, &stream->err) == 0) {
        return true;
    } else {
        stream->failed = true;
        stream->refused = false;
    }
    (void)close(stream->fd); /* nothing was sent */
    stream->fd = -1;
    return false;
}

static void connect_next(struct tt_tls_stream *stream)
{
    while (stream->address_next != NULL) {
        struct addrinfo *info = stream->address_next;
        struct sockaddr_storage address = {0};
        stream->address_next = info->ai_next;
        if (info->ai_addrlen > sizeof address ||
            (info->ai_family != AF_INET && info->ai_family != AF_INET6)) {
            continue;
        }
        memcpy(&address, info->ai_addr, info->ai_addrlen);
        tt_address_set_port(&address, stream->port);
        if (attempt(stream, &address)) {
            return;
        }
    }
    TT_ASSERT(stream->failed);
    tt_stream_finish(stream);
}

/* Continues after a lookup, and takes `addresses`. `status` is a libuv error code or 0. */
static void resolved(struct tt_tls_stream *stream, int status, struct addrinfo *addresses)
{
    stream->addresses = addresses;
    if (tt_sm_state(&stream->sm) == STREAM_RESOLVING) {
        tt_sm_move(&stream->sm, STREAM_CONNECTING);
        tt_timer_start(&stream->timer, stream->handshake_timeout_ms, 0);
        if (status != 0 || addresses == NULL) {
            tt_err_init(&stream->err);
            (void)TT_FAIL_UV(&stream->err, status != 0 ? status : UV_EAI_NODATA,
                             "resolve a host name");
            stream->failed = true;
        }
        stream->address_next = addresses;
        connect_next(stream);
    }
    tt_stream_release(stream);
}

static void on_resolved(uv_getaddrinfo_t *request, int status, struct addrinfo *addresses)
{
    resolved(request->data, status, addresses);
}

static void run_lookup(struct tt_work *work)
{
    struct lookup *lookup = TT_CONTAINER_OF(work, struct lookup, work);
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    int r = getaddrinfo(lookup->host, NULL, &hints, &lookup->found);
    lookup->status = r == 0 ? 0 : r == EAI_NONAME ? UV_EAI_NONAME : UV_EAI_AGAIN;
}

static void lookup_free(uv_handle_t *anchor)
{
    struct lookup *lookup = anchor->data;
    tt_pool_free(lookup->pool); /* its thread is idle */
    tt_free(lookup->host);
    tt_free(lookup);
}

static void lookup_done(struct tt_work *work)
{
    struct lookup *lookup = TT_CONTAINER_OF(work, struct lookup, work);
    uv_close((uv_handle_t *)&lookup->anchor, lookup_free);
    resolved(lookup->stream, lookup->status, lookup->found);
}

/* Starts to resolve `host`. Returns a libuv error code or 0. */
static int start_lookup(struct tt_tls_stream *stream, const char *host, bool has_resolver)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    uv_loop_t *uv = tt_loop_uv(stream->loop);
    tt_timer_start(&stream->timer, RESOLVE_MS, 0);
    if (!has_resolver) {
        stream->resolve.data = stream;
        return uv_getaddrinfo(uv, &stream->resolve, on_resolved, host, NULL, &hints);
    }
    struct lookup *lookup = TT_NEW(struct lookup);
    *lookup = (struct lookup){
        .work = {.work = run_lookup, .done = lookup_done, .reply = tt_loop_mailbox(stream->loop)},
        .pool = tt_pool_new(1, 0, 1),
        .stream = stream,
        .host = tt_xstrdup(host)};
    int r = uv_async_init(uv, &lookup->anchor, NULL);
    TT_ASSERT(r == 0); /* the loop already has the descriptor that async handles share */
    lookup->anchor.data = lookup;
    if (tt_pool_submit(lookup->pool, &lookup->work) != TT_OK) {
        uv_close((uv_handle_t *)&lookup->anchor, lookup_free);
        return UV_EAGAIN;
    }
    return 0;
}

/* Sets the host name or IP address that OpenSSL verifies during the handshake. A SPIFFE ID is
 * compared after the handshake instead. The common name is never used. */
static int expect_host(struct tt_tls_stream *stream, const char *name, struct tt_err *err)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(stream->ssl);
    struct sockaddr_storage unused;
    if (tt_str_starts(tt_str_c(name), TT_STR("spiffe://"))) {
        return 0;
    }
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
                                               X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    bool ok = tt_address_parse(name, 0, &unused)
                  ? X509_VERIFY_PARAM_set1_ip_asc(param, name) == 1
                  : X509_VERIFY_PARAM_set1_host(param, name, 0) == 1 &&
                        SSL_set_tlsext_host_name(stream->ssl, name) == 1;
    return ok ? 0 : TT_FAIL_SSL(err, TT_EBADREQUEST, "expect the server name %s", name);
}

static int offer(struct tt_tls_stream *stream, struct tt_err *err)
{
    uint8_t wire[1 + UINT8_MAX];
    size_t size = strlen(stream->alpn);
    TT_ASSERT(size > 0 && size <= UINT8_MAX);
    wire[0] = (uint8_t)size;
    memcpy(wire + 1, stream->alpn, size);
    return SSL_set_alpn_protos(stream->ssl, wire, (unsigned)size + 1) == 0
               ? TT_OK
               : TT_FAIL_SSL(err, TT_EINTERNAL, "offer %s", stream->alpn);
}

int tt_stream_expect(struct tt_tls_stream *stream, struct tt_err *err)
{
    int r = stream->alpn != NULL ? offer(stream, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (stream->is_anonymous) {
        SSL_certs_clear(stream->ssl);
    }
    return stream->server_name != NULL ? expect_host(stream, stream->server_name, err) : 0;
}

int tt_tls_stream_connect(const struct tt_tls_stream_config *config, const char *host,
                          uint16_t port, struct tt_tls_stream **ret_stream, struct tt_err *err)
{
    TT_ASSERT(!tt_tls_context_is_server(config->tls));
    struct sockaddr_storage address;
    struct tt_tls_stream *stream = tt_stream_new(config, STREAM_RESOLVING);
    const struct tls_proxy *proxy = tt_tls_context_proxy(config->tls);
    if (proxy != NULL) {
        stream->dial = TT_NEW(struct tls_dial);
        stream->dial->proxy = proxy;
        stream->dial->port = port;
        (void)snprintf(stream->dial->host, sizeof stream->dial->host, "%s", host);
        host = proxy->host;
        port = proxy->port;
    }
    stream->port = port;
    if (tt_address_parse(host, port, &address)) {
        tt_sm_move(&stream->sm, STREAM_CONNECTING);
        if (!attempt(stream, &address)) {
            tt_stream_finish(stream); /* reported through `closed`, like any connect error */
        }
        *ret_stream = stream;
        return 0;
    }
    int r = start_lookup(stream, host, config->has_resolver);
    if (r != 0) {
        stream->events.closed = NULL; /* the error is returned directly */
        tt_stream_finish(stream);
        return TT_FAIL_UV(err, r, "resolve a host name");
    }
    stream->pending++;
    *ret_stream = stream;
    return 0;
}
