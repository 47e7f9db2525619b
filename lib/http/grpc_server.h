/* A small server for unary gRPC calls with empty responses, on a Unix socket that only its owner
 * can use. Source: "gRPC over HTTP2".
 *
 * Ownership: the configuration is copied, and its path is borrowed until creation returns.
 * Thread: the loop's.
 * Errors: a connection that violates the protocol or a limit is closed. */
#ifndef LIB_HTTP_GRPC_SERVER_H
#define LIB_HTTP_GRPC_SERVER_H

#include "base/loop.h"
#include "base/str.h"

struct tt_grpc_server;
struct tt_grpc_server_config {
    struct tt_loop *loop;
    const char *path; /* of the socket, which must not exist */
    /* Handles a call of `method`, such as "/pkg.Service/Method". TT_ENOTFOUND is sent as
     * UNIMPLEMENTED, and any other error as INVALID_ARGUMENT with its message. */
    int (*call)(void *ctx, struct tt_str method, struct tt_str message, struct tt_err *err);
    void *ctx;
};
int tt_grpc_server_new(const struct tt_grpc_server_config *config,
                       struct tt_grpc_server **ret_server, struct tt_err *err) TT_MUST_USE;
/* Closes the connections and removes the socket. The loop frees the server later. Accepts NULL. */
void tt_grpc_server_close(struct tt_grpc_server *server);

#endif
