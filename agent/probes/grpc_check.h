/* Runs one gRPC health check against a container.
 * Source: Kubernetes API, GRPCAction; gRPC Health Checking Protocol.
 *
 * Ownership: the caller owns the struct; it and its strings must stay valid until `done`.
 * Thread: the loop thread. `done` is never called from within start; cancel makes it run soon.
 * Errors: if start fails, `done` is not called; other failures reach `done` with a message. */
#ifndef AGENT_PROBES_GRPC_CHECK_H
#define AGENT_PROBES_GRPC_CHECK_H

#include "lib/http/unary.h"

struct grpc_check {
    /* Set before start: */
    const char *host;    /* IP address */
    uint16_t port;       /* plaintext TCP */
    const char *service; /* "" = overall server health; read only by start */
    uint64_t timeout_ms; /* from connect to response */
    /* Called exactly once, last; may free the check. */
    void (*done)(struct grpc_check *check, bool ok, const char *message);
    void *ctx;
    /* Internal state: */
    struct tt_http_client *client; /* used for this call only */
    struct tt_unary call;
    bool is_finished;  /* finished; the client is closing */
    bool ok;           /* result; valid once is_finished */
    char message[128]; /* failure reason; unused if ok */
};
int grpc_check_start(struct grpc_check *check, struct tt_loop *loop,
                     struct tt_err *err) TT_MUST_USE;
void grpc_check_cancel(struct grpc_check *check);

#endif
