/* The TLS stream is a thin wrapper around tt_tls_stream.
 * A plaintext stream (Unix socket or TCP) goes from connecting to open to closed. flush tries to
 * write immediately. Bytes that the kernel does not accept move to a second buffer owned by one
 * uv_write, while new bytes collect in the first. A failure (refused, reset, timeout) closes the
 * handle, and `closed` runs once both the handle and the timer are closed. */
#include "lib/http/byte_stream.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"
#include "lib/tls/address.h"
#include "lib/tls/stream.h"

/* ---- TLS ---- */

struct tls_bytes {
    struct tt_byte_stream base;   /* public part */
    struct tt_tls_stream *stream; /* frees itself after closed */
    struct tt_byte_stream_events events;
    void *ctx;
    const char *alpn;    /* static; required protocol, or NULL */
    bool has_wrong_alpn; /* reported through closed */
};

static struct tls_bytes *tls_of(const struct tt_byte_stream *stream)
{
    return TT_CONTAINER_OF(stream, struct tls_bytes, base);
}

static void tls_opened(void *ctx, struct tt_tls_stream *stream)
{
    struct tls_bytes *tls = ctx;
    if (tls->alpn && !tt_str_eq_c(tt_tls_stream_alpn(stream), tls->alpn)) {
        tls->has_wrong_alpn = true;
        tt_tls_stream_close(stream);
        return;
    }
    tls->events.opened(tls->ctx);
}

static void tls_data(void *ctx, struct tt_tls_stream *stream, struct tt_str bytes)
{
    (void)stream;
    const struct tls_bytes *tls = ctx;
    if (!tls->has_wrong_alpn) {
        tls->events.data(tls->ctx, bytes);
    }
}

static void tls_writable(void *ctx, struct tt_tls_stream *stream)
{
    (void)stream;
    const struct tls_bytes *tls = ctx;
    tls->events.writable(tls->ctx);
}

static void tls_closed(void *ctx, struct tt_tls_stream *stream, const struct tt_err *err)
{
    (void)stream;
    struct tls_bytes *tls = ctx;
    struct tt_err wrong;
    tt_err_init(&wrong);
    if (tls->has_wrong_alpn) {
        (void)TT_FAIL(&wrong, TT_EPROTO, "the peer does not support %s", tls->alpn);
        err = &wrong;
    }
    tls->events.closed(tls->ctx, err);
    tt_free(tls);
}

static int tls_write(struct tt_byte_stream *stream, struct tt_str bytes)
{
    return tt_tls_stream_write(tls_of(stream)->stream, bytes);
}

static size_t tls_queued(const struct tt_byte_stream *stream)
{
    return tt_tls_stream_queued(tls_of(stream)->stream);
}

static size_t tls_undelivered(const struct tt_byte_stream *stream)
{
    return tt_tls_stream_undelivered(tls_of(stream)->stream);
}

static void tls_flush(struct tt_byte_stream *stream)
{
    tt_tls_stream_flush(tls_of(stream)->stream);
}

static void tls_pause(struct tt_byte_stream *stream, bool paused)
{
    tt_tls_stream_pause(tls_of(stream)->stream, paused);
}

static void tls_close(struct tt_byte_stream *stream)
{
    tt_tls_stream_close(tls_of(stream)->stream);
}

static void tls_abort(struct tt_byte_stream *stream)
{
    tt_tls_stream_abort(tls_of(stream)->stream);
}

static const struct tt_byte_stream_ops tls_ops = {tls_write, tls_queued, tls_undelivered, tls_flush,
                                                  tls_pause, tls_close,  tls_abort};

static int connect_tls(const struct tt_byte_stream_config *config,
                       struct tt_byte_stream **ret_stream, struct tt_err *err)
{
    struct tls_bytes *tls = TT_NEW(struct tls_bytes);
    tls->base.ops = &tls_ops;
    tls->events = config->events;
    tls->ctx = config->ctx;
    tls->alpn = config->alpn;
    struct tt_tls_stream_config stream_config = {
        .loop = config->loop,
        .tls = config->tls,
        .server_name = config->server_name,
        .alpn = config->offer,
        .is_anonymous = config->is_anonymous,
        .write_queue_max = config->write_queue_max,
        .limits_socket = config->limits_socket,
        .handshake_timeout_ms = config->connect_timeout_ms,
        .events = {tls_opened, tls_data, tls_writable, tls_closed},
        .ctx = tls,
    };
    int r = tt_tls_stream_connect(&stream_config, config->host, config->port, &tls->stream, err);
    if (r < 0) {
        tt_free(tls);
        return r;
    }
    tt_tls_stream_set_eof_timeout(tls->stream, config->eof_timeout_ms);
    *ret_stream = &tls->base;
    return 0;
}

/* ---- plaintext ---- */

enum { READ_SIZE = 64 * 1024, CONNECT_MS = 10000, WHERE_SIZE = 128 };

struct plain_bytes {
    struct tt_byte_stream base; /* public part */
    union {
        uv_stream_t stream; /* common base */
        uv_pipe_t pipe;     /* unix socket */
        uv_tcp_t tcp;
    } socket;
    uv_connect_t connect;  /* in flight until is_open */
    uv_write_t write;      /* in flight when is_writing */
    struct tt_timer timer; /* connect timeout */
    struct tt_byte_stream_events events;
    void *ctx;
    struct tt_buf out;      /* queued bytes */
    struct tt_buf busy;     /* owned by `write` */
    struct tt_err err;      /* code 0: clean close */
    char where[WHERE_SIZE]; /* path or host, for messages; may be truncated */
    uint32_t handles;       /* handles still open */
    bool is_open;           /* set once connected; never cleared */
    bool limits_socket;     /* as in the config */
    bool is_paused;         /* reading is paused */
    bool is_writing;        /* the single uv_write is in flight */
    bool is_closing;        /* only the closed event remains */
    char read[READ_SIZE];   /* read buffer, lent to the data event */
};

static struct plain_bytes *plain_of(const struct tt_byte_stream *stream)
{
    return TT_CONTAINER_OF(stream, struct plain_bytes, base);
}

static void plain_handle_closed(struct plain_bytes *p)
{
    if (--p->handles > 0) {
        return;
    }
    p->events.closed(p->ctx, p->err.code != 0 ? &p->err : NULL);
    tt_buf_fini(&p->out);
    tt_buf_fini(&p->busy);
    tt_free(p);
}

static void on_pipe_closed(uv_handle_t *handle)
{
    plain_handle_closed(handle->data);
}

static void on_timer_closed(struct tt_timer *timer)
{
    plain_handle_closed(TT_CONTAINER_OF(timer, struct plain_bytes, timer));
}

static void plain_shut(struct plain_bytes *p)
{
    if (p->is_closing) {
        return;
    }
    p->is_closing = true;
    int fd;
    if (p->limits_socket && uv_fileno((uv_handle_t *)&p->socket, &fd) == 0) {
        tt_socket_limit_orphan(fd);
    }
    uv_close((uv_handle_t *)&p->socket, on_pipe_closed);
    tt_timer_close(&p->timer, on_timer_closed);
}

static void plain_fail(struct plain_bytes *p, int uv_code, const char *what)
{
    if (p->err.code == 0 && !p->is_closing) {
        (void)TT_FAIL_UV(&p->err, uv_code, what);
    }
    plain_shut(p);
}

/* Handles a failed write. After a reset, a relay first reads the bytes that it has received. */
static void write_fail(struct plain_bytes *p, int uv_code)
{
    if (p->err.code == 0) {
        (void)TT_FAIL_UV(&p->err, uv_code, "write to a plain socket");
    }
    tt_buf_reset(&p->out);
    if (!p->limits_socket || (uv_code != UV_EPIPE && uv_code != UV_ECONNRESET)) {
        plain_shut(p);
    }
}

static void connect_fail(struct plain_bytes *p, int uv_code)
{
    char what[WHERE_SIZE + sizeof "connect to "];
    (void)snprintf(what, sizeof what, "connect to %s", p->where);
    plain_fail(p, uv_code, what);
}

static void on_connect_timeout(struct tt_timer *timer)
{
    connect_fail(TT_CONTAINER_OF(timer, struct plain_bytes, timer), UV_ETIMEDOUT);
}

static void on_alloc(uv_handle_t *handle, size_t size, uv_buf_t *buf)
{
    (void)size;
    struct plain_bytes *p = handle->data;
    *buf = uv_buf_init(p->read, sizeof p->read);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    struct plain_bytes *p = stream->data;
    if (p->is_closing) {
        return;
    }
    if (size == UV_EOF) {
        plain_shut(p);
    } else if (size < 0) {
        plain_fail(p, (int)size, "read from a plain socket");
    } else if (size > 0) {
        p->events.data(p->ctx, tt_str(buf->base, (size_t)size));
    }
}

static void on_connect(uv_connect_t *connect, int status)
{
    struct plain_bytes *p = connect->data;
    if (p->is_closing) {
        return;
    }
    if (status == 0 && !p->is_paused) {
        status = uv_read_start(&p->socket.stream, on_alloc, on_read);
    }
    if (status < 0) {
        connect_fail(p, status);
        return;
    }
    p->is_open = true;
    tt_timer_stop(&p->timer);
    p->events.opened(p->ctx);
}

static void plain_flush(struct tt_byte_stream *stream);

static void on_written(uv_write_t *write, int status)
{
    struct plain_bytes *p = write->data;
    p->is_writing = false;
    tt_buf_reset(&p->busy);
    if (p->is_closing) {
        return;
    }
    if (status < 0) {
        write_fail(p, status);
    }
    plain_flush(&p->base);
    if (!p->is_closing) {
        p->events.writable(p->ctx);
    }
}

static void plain_flush(struct tt_byte_stream *stream)
{
    struct plain_bytes *p = plain_of(stream);
    if (!p->is_open || p->is_writing || p->is_closing || p->out.len == 0) {
        return;
    }
    uv_buf_t part = uv_buf_init(p->out.ptr, (unsigned)p->out.len);
    int taken = uv_try_write(&p->socket.stream, &part, 1);
    if (taken < 0 && taken != UV_EAGAIN) {
        write_fail(p, taken);
        return;
    }
    tt_buf_consume(&p->out, taken > 0 ? (size_t)taken : 0);
    if (p->out.len == 0) {
        return;
    }
    struct tt_buf rest = p->out;
    p->out = p->busy;
    p->busy = rest;
    part = uv_buf_init(p->busy.ptr, (unsigned)p->busy.len);
    p->is_writing = true;
    p->write.data = p;
    int r = uv_write(&p->write, &p->socket.stream, &part, 1, on_written);
    if (r < 0) {
        p->is_writing = false;
        write_fail(p, r);
    }
}

static int plain_write(struct tt_byte_stream *stream, struct tt_str bytes)
{
    struct plain_bytes *p = plain_of(stream);
    if (p->is_closing) {
        return TT_ECLOSED;
    }
    if (bytes.len > p->out.size_max - p->out.len) {
        return TT_EBUSY;
    }
    tt_buf_str(&p->out, bytes);
    return 0;
}

static size_t plain_queued(const struct tt_byte_stream *stream)
{
    const struct plain_bytes *p = plain_of(stream);
    return p->out.len + (p->is_writing ? p->busy.len : 0);
}

static size_t plain_undelivered(const struct tt_byte_stream *stream)
{
    int fd;
    return uv_fileno((uv_handle_t *)&plain_of(stream)->socket, &fd) == 0
               ? plain_queued(stream) + tt_socket_unacknowledged(fd)
               : 0;
}

static void plain_pause(struct tt_byte_stream *stream, bool paused)
{
    struct plain_bytes *p = plain_of(stream);
    p->is_paused = paused;
    if (!p->is_open || p->is_closing) {
        return;
    }
    (void)uv_read_stop(&p->socket.stream); /* always 0 */
    int r = paused ? 0 : uv_read_start(&p->socket.stream, on_alloc, on_read);
    if (r < 0) {
        plain_fail(p, r, "read from a plain socket");
    }
}

static void plain_close(struct tt_byte_stream *stream)
{
    plain_flush(stream);
    plain_shut(plain_of(stream));
}

static void plain_abort(struct tt_byte_stream *stream)
{
    plain_shut(plain_of(stream));
}

static const struct tt_byte_stream_ops plain_ops = {plain_write, plain_queued, plain_undelivered,
                                                    plain_flush, plain_pause,  plain_close,
                                                    plain_abort};

static int init_socket(struct plain_bytes *p, const struct tt_byte_stream_config *config)
{
    uv_loop_t *loop = tt_loop_uv(config->loop);
    int r = config->unix_path ? uv_pipe_init(loop, &p->socket.pipe, 0)
                              : uv_tcp_init(loop, &p->socket.tcp);
    p->socket.stream.data = p;
    p->connect.data = p;
    return r;
}

/* Creates the TCP socket before libuv would, because the handshake announces the segment size. */
static int open_limited(struct plain_bytes *p, int family)
{
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return uv_translate_sys_error(errno);
    }
    tt_socket_limit_relay(fd);
    tt_socket_limit_segments(fd);
    int r = uv_tcp_open(&p->socket.tcp, fd);
    p->limits_socket = r == 0;
    if (r < 0) {
        (void)close(fd); /* it was never used */
    }
    return r;
}

static int connect_socket(struct plain_bytes *p, const struct tt_byte_stream_config *config)
{
    struct sockaddr_storage address;
    if (config->unix_path) {
        uv_pipe_connect(&p->connect, &p->socket.pipe, config->unix_path, on_connect);
        return 0;
    }
    if (!tt_address_parse(config->host, config->port, &address)) {
        return UV_EINVAL;
    }
    int r = config->limits_socket ? open_limited(p, address.ss_family) : 0;
    if (r < 0) {
        return r;
    }
    (void)uv_tcp_nodelay(&p->socket.tcp, 1); /* only an optimization */
    return uv_tcp_connect(&p->connect, &p->socket.tcp, (const struct sockaddr *)&address,
                          on_connect);
}

static int connect_plain(const struct tt_byte_stream_config *config,
                         struct tt_byte_stream **ret_stream, struct tt_err *err)
{
    struct plain_bytes *p = TT_NEW(struct plain_bytes);
    int r = init_socket(p, config);
    if (r < 0) {
        tt_free(p);
        return TT_FAIL_UV(err, r, "create a plain socket");
    }
    p->base.ops = &plain_ops;
    p->events = config->events;
    p->ctx = config->ctx;
    p->handles = 2;
    tt_err_init(&p->err);
    (void)snprintf(p->where, sizeof p->where, "%s",
                   config->unix_path != NULL ? config->unix_path : config->host);
    tt_buf_init(&p->out, config->write_queue_max);
    tt_buf_init(&p->busy, config->write_queue_max);
    tt_timer_init(&p->timer, config->loop, on_connect_timeout);
    tt_timer_start(&p->timer, config->connect_timeout_ms ? config->connect_timeout_ms : CONNECT_MS,
                   0);
    r = connect_socket(p, config);
    if (r < 0) {
        connect_fail(p, r); /* reported through `closed` */
    }
    *ret_stream = &p->base;
    return 0;
}

int tt_byte_stream_connect(const struct tt_byte_stream_config *config,
                           struct tt_byte_stream **ret_stream, struct tt_err *err)
{
    TT_ASSERT(config->events.opened && config->events.data && config->events.writable &&
              config->events.closed);
    TT_ASSERT(config->tls ? !config->unix_path : config->unix_path || config->host);
    return config->tls ? connect_tls(config, ret_stream, err)
                       : connect_plain(config, ret_stream, err);
}

int tt_byte_stream_fd(const struct tt_byte_stream *stream)
{
    int fd;
    return stream->ops == &plain_ops &&
                   uv_fileno((uv_handle_t *)&plain_of(stream)->socket, &fd) == 0
               ? fd
               : -1;
}
