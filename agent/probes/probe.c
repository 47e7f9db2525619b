/* A probe connects and, for HTTP, writes the request and reads the status line. The first result
 * (success, error or timeout) is final. A redirect counts as success and is not followed. */
#include "agent/probes/probe.h"

#include <stdio.h>

#include "base/elide.h"
#include "lib/tls/pipe.h"

enum { TLS_SEND_MAX = 64 << 10, TLS_RESPONSE_MAX = 64 << 10 };

static void handle_closed(struct probe *probe)
{
    if (--probe->open == 0) {
        tt_tls_pipe_free(probe->tls);
        probe->tls = NULL;
        probe->done(probe, probe->ok, probe->message);
    }
}

static void tcp_closed(uv_handle_t *handle)
{
    handle_closed(handle->data);
}

static void timer_closed(struct tt_timer *timer)
{
    handle_closed(TT_CONTAINER_OF(timer, struct probe, timer));
}

static void finish(struct probe *probe, bool ok, const char *message)
{
    if (probe->is_ending) {
        return;
    }
    probe->is_ending = true;
    probe->ok = ok;
    (void)tt_elide(tt_str_c(message), probe->message, sizeof probe->message);
    uv_close((uv_handle_t *)&probe->tcp, tcp_closed);
    tt_timer_close(&probe->timer, timer_closed);
}

unsigned probe_http_status(struct tt_str response)
{
    struct tt_str rest = response;
    struct tt_str version;
    uint64_t status;
    if (!tt_str_starts(response, TT_STR("HTTP/")) || !tt_str_cut(&rest, ' ', &version) ||
        rest.len < 3 || !tt_str_to_u64(tt_str_head(rest, 3), &status)) {
        return 0;
    }
    return status >= 100 && status <= 599 ? (unsigned)status : 0;
}

static void evaluate(struct probe *probe)
{
    unsigned status = probe_http_status(tt_str(probe->response, probe->response_size));
    char text[64];
    (void)snprintf(text, sizeof text, "HTTP probe failed with statuscode: %u", status);
    finish(probe, status >= 200 && status < 400, text);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct probe *probe = handle->data;
    (void)suggested;
    *buf = uv_buf_init(probe->response + probe->response_size,
                       (unsigned)(sizeof probe->response - probe->response_size));
}

/* Evaluates the response once the status line is complete or no more data will arrive. */
static void evaluate_if_complete(struct probe *probe, bool is_eof)
{
    if (is_eof || probe->response_size == sizeof probe->response ||
        memchr(probe->response, '\n', probe->response_size) != NULL) {
        evaluate(probe);
    }
}

static void on_read(uv_stream_t *tcp, ssize_t size, const uv_buf_t *buf)
{
    struct probe *probe = tcp->data;
    (void)buf;
    if (size > 0) {
        probe->response_size += (size_t)size;
    }
    evaluate_if_complete(probe, size < 0);
}

/* ---- TLS ---- */

struct sending {
    uv_write_t write;
    struct tt_buf buf; /* owned */
};

static void on_sent(uv_write_t *write, int status)
{
    (void)status; /* the read side reports a broken connection */
    struct sending *sending = write->data;
    tt_buf_fini(&sending->buf);
    tt_free(sending);
}

static void send_buf(struct probe *probe, struct tt_buf *buf)
{
    struct sending *sending = TT_NEW(struct sending);
    sending->buf = *buf;
    sending->write.data = sending;
    uv_buf_t bytes = uv_buf_init(sending->buf.ptr, (unsigned)sending->buf.len);
    if (uv_write(&sending->write, (uv_stream_t *)&probe->tcp, &bytes, 1, on_sent) < 0) {
        on_sent(&sending->write, 0); /* libuv skips the callback on error */
    }
}

static void advance_tls(struct probe *probe, struct tt_str received)
{
    struct tt_buf send;
    TT_AUTO_BUF struct tt_buf response;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&send, TLS_SEND_MAX);
    tt_buf_init(&response, TLS_RESPONSE_MAX);
    int r = tt_tls_pipe_step(probe->tls, received, &send, &response, &err);
    size_t remaining = sizeof probe->response - probe->response_size;
    size_t size = response.len < remaining ? response.len : remaining;
    if (size > 0) {
        memcpy(probe->response + probe->response_size, response.ptr, size);
        probe->response_size += size;
    }
    if (send.len > 0) {
        send_buf(probe, &send);
    } else {
        tt_buf_fini(&send);
    }
    if (r != TT_OK) {
        finish(probe, false, tt_err_cause(&err));
    } else {
        evaluate_if_complete(probe, false);
    }
}

static void on_raw_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct probe *probe = handle->data;
    (void)suggested;
    *buf = uv_buf_init(probe->raw, sizeof probe->raw);
}

/* Processes `size` bytes of probe->raw, or pauses the probe until its account has CPU time again.
 * The pod determines the cost, for example through its key and the CA names that it sends. */
static void receive_tls(struct probe *probe, size_t size)
{
    if (probe->cpu == NULL) {
        advance_tls(probe, tt_str(probe->raw, size));
        return;
    }
    struct tt_cpu_step step = tt_cpu_share_begin(probe->cpu, probe->account);
    uint64_t wait_ms = tt_cpu_share_wait_ms(probe->cpu, probe->account, 0, step.began_ms);
    if (wait_ms == 0) {
        advance_tls(probe, tt_str(probe->raw, size));
        tt_cpu_share_end(probe->cpu, step);
        return;
    }
    (void)uv_read_stop((uv_stream_t *)&probe->tcp); /* cannot fail */
    probe->unread_size = size;
    probe->remaining_ms = uv_timer_get_due_in(&probe->timer.uv);
    tt_timer_start(&probe->timer, wait_ms, 0);
}

static void on_raw_read(uv_stream_t *tcp, ssize_t size, const uv_buf_t *buf)
{
    struct probe *probe = tcp->data;
    (void)buf;
    if (size < 0) {
        evaluate_if_complete(probe, true);
    } else if (size > 0) {
        receive_tls(probe, (size_t)size);
    }
}

static void resume_tls(struct probe *probe)
{
    size_t size = probe->unread_size;
    probe->unread_size = 0;
    tt_timer_start(&probe->timer, probe->remaining_ms, 0);
    int r = uv_read_start((uv_stream_t *)&probe->tcp, on_raw_alloc, on_raw_read);
    if (r < 0) {
        finish(probe, false, uv_strerror(r));
    } else {
        receive_tls(probe, size);
    }
}

/* Starts TLS. The certificate is not verified, since a probe tests health and not identity. */
static void begin_tls(struct probe *probe)
{
    const struct tt_tls_pipe_config config = {.request =
                                                  tt_str(probe->request, probe->request_size)};
    struct tt_err err;
    tt_err_init(&err);
    int r = uv_read_start((uv_stream_t *)&probe->tcp, on_raw_alloc, on_raw_read);
    if (r < 0) {
        finish(probe, false, uv_strerror(r));
    } else if (tt_tls_pipe_new(&config, &probe->tls, &err) != TT_OK) {
        finish(probe, false, tt_err_cause(&err));
    } else {
        advance_tls(probe, TT_STR_NONE);
    }
}

/* ---- lifecycle ---- */

static void on_written(uv_write_t *write, int status)
{
    struct probe *probe = write->data;
    if (status < 0) {
        finish(probe, false, uv_strerror(status));
    }
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct probe *probe = connect->data;
    if (status < 0) {
        finish(probe, false, uv_strerror(status));
        return;
    }
    if (probe->request == NULL) {
        finish(probe, true, "");
        return;
    }
    if (probe->is_tls) {
        begin_tls(probe);
        return;
    }
    uv_buf_t buf = uv_buf_init((char *)(uintptr_t)probe->request, (unsigned)probe->request_size);
    probe->write.data = probe;
    int r = uv_write(&probe->write, (uv_stream_t *)&probe->tcp, &buf, 1, on_written);
    if (r == 0) {
        r = uv_read_start((uv_stream_t *)&probe->tcp, on_alloc, on_read);
    }
    if (r < 0) {
        finish(probe, false, uv_strerror(r));
    }
}

static void on_timer(struct tt_timer *timer)
{
    struct probe *probe = TT_CONTAINER_OF(timer, struct probe, timer);
    if (probe->unread_size > 0) {
        resume_tls(probe);
    } else {
        finish(probe, false, "timed out");
    }
}

void probe_start(struct probe *probe, struct tt_loop *loop)
{
    struct sockaddr_storage address;
    int r = uv_tcp_init(tt_loop_uv(loop), &probe->tcp);
    TT_ASSERT(r == 0);
    probe->tcp.data = probe;
    probe->connect.data = probe;
    probe->open = 2;
    tt_timer_init(&probe->timer, loop, on_timer);
    tt_timer_start(&probe->timer, probe->timeout_ms, 0);
    r = uv_ip4_addr(probe->host, probe->port, (struct sockaddr_in *)&address);
    if (r < 0) {
        r = uv_ip6_addr(probe->host, probe->port, (struct sockaddr_in6 *)&address);
    }
    if (r == 0) {
        r = uv_tcp_connect(&probe->connect, &probe->tcp, (struct sockaddr *)&address, on_connected);
    }
    if (r < 0) {
        finish(probe, false, uv_strerror(r));
    }
}

void probe_cancel(struct probe *probe)
{
    finish(probe, false, "canceled");
}
