/* Runs one TCP, HTTP or HTTPS probe against a container. A TCP probe succeeds if it connects, an
 * HTTP probe if the status is 200-399. Source: Kubernetes API, Probe.
 *
 * Ownership: the caller owns the struct; it and its strings must stay valid until `done`.
 * Thread: the loop thread. `done` is never called from within start; cancel makes it run soon.
 * Errors: none; every failure reaches `done` with a message. */
#ifndef AGENT_PROBES_PROBE_H
#define AGENT_PROBES_PROBE_H

#include "base/buf.h"
#include "base/cpu_share.h"
#include "base/loop.h"
#include "base/mem.h"

struct probe {
    /* Set before start: */
    char host[128]; /* IP address */
    uint16_t port;
    const char *request; /* full HTTP/1.1 request; NULL = TCP probe */
    size_t request_size;
    bool is_tls;         /* use HTTPS */
    uint64_t timeout_ms; /* from connect to the end of the status line */
    /* Borrowed; may be NULL. TLS is charged to `account`, and pauses while that exceeds its share.
     * A pause does not count toward the timeout. */
    struct tt_cpu_share *cpu;
    uint64_t account;
    /* Called exactly once, last; may free the probe. */
    void (*done)(struct probe *probe, bool ok, const char *message);
    void *ctx;
    /* Internal state: */
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
    struct tt_timer timer;   /* fires after timeout_ms, or at the end of a pause */
    struct tt_tls_pipe *tls; /* owned; NULL if plaintext or not connected */
    char raw[4096];          /* TLS receive buffer */
    size_t unread_size;      /* bytes in `raw` during a pause; otherwise 0 */
    uint64_t remaining_ms;   /* of the timeout, during a pause */
    char response[512];      /* start of the response, for the status line */
    size_t response_size;
    char message[128]; /* failure reason; unused if ok */
    bool ok;           /* result; valid once is_ending */
    bool is_ending;    /* finished; the handles are closing */
    int open;          /* handles not yet closed */
};
void probe_start(struct probe *probe, struct tt_loop *loop);
void probe_cancel(struct probe *probe);
/* Returns the status code at the start of an HTTP response, or 0 unless the response begins with
 * "HTTP/", a version and a code from 100 to 599. */
unsigned probe_http_status(struct tt_str response);

#endif
