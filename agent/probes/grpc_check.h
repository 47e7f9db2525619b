/* One question to the health service of a gRPC server in a container: are you serving?
 *
 * Ownership: a check is the caller's until done; strings are borrowed until then. Thread: that of
 * the loop. Errors: only of start, then done is not called; every other failure is "not ok" with a
 * message. done is never called inside start; cancel makes it come soon. Source: Kubernetes API,
 * GRPCAction; GRPC Health Checking Protocol. */
#ifndef AGENT_PROBES_GRPC_CHECK_H
#define AGENT_PROBES_GRPC_CHECK_H

#include "lib/http/unary.h"

struct grpc_check {
    /* Set before start. */
    const char *host;    /* numeric */
    uint16_t port;       /* TCP, in the clear */
    const char *service; /* "": the server as a whole */
    uint64_t timeout_ms; /* from connecting to the answer */
    /* Once, as the last thing: it may free the check. */
    void (*done)(struct grpc_check *check, bool ok, const char *message);
    void *ctx; /* the caller's, for done */
    /* The check's. */
    struct tt_http_client *client; /* for this one call */
    struct tt_unary call;          /* on client */
    bool is_answered;              /* the client is being closed */
    bool ok;                       /* the result; set with is_answered */
    char message[128];             /* why it failed; no matter when ok */
};
int grpc_check_start(struct grpc_check *check, struct tt_loop *loop,
                     struct tt_err *err) TT_MUST_USE;
void grpc_check_cancel(struct grpc_check *check);

#endif
