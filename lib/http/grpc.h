/* Unary and server-streaming gRPC calls over tt_http_client.
 *
 * Only grpc-status 0 in the trailers means success; a stream that ends without a status is
 * TT_ECLOSED. Messages are reassembled across DATA frames and never compressed. Source: "gRPC over
 * HTTP2" (requests, responses, status codes).
 *
 * Ownership: the caller owns the call and keeps it valid until done.
 * Thread: the loop's.
 * Errors: `status` holds the gRPC code. The error passed to `done` has the closest tutti code (such
 * as TT_ENOTFOUND for NOT_FOUND) and the peer's message. */
#ifndef LIB_HTTP_GRPC_H
#define LIB_HTTP_GRPC_H

#include "base/crash.h"
#include "lib/http/client.h"

enum tt_grpc_status {
    TT_GRPC_OK = 0,
    TT_GRPC_CANCELLED = 1,
    TT_GRPC_UNKNOWN = 2,
    TT_GRPC_INVALID_ARGUMENT = 3,
    TT_GRPC_DEADLINE_EXCEEDED = 4,
    TT_GRPC_NOT_FOUND = 5,
    TT_GRPC_ALREADY_EXISTS = 6,
    TT_GRPC_PERMISSION_DENIED = 7,
    TT_GRPC_RESOURCE_EXHAUSTED = 8,
    TT_GRPC_FAILED_PRECONDITION = 9,
    TT_GRPC_ABORTED = 10,
    TT_GRPC_OUT_OF_RANGE = 11,
    TT_GRPC_UNIMPLEMENTED = 12,
    TT_GRPC_INTERNAL = 13,
    TT_GRPC_UNAVAILABLE = 14,
    TT_GRPC_DATA_LOSS = 15,
    TT_GRPC_UNAUTHENTICATED = 16
};
enum { TT_GRPC_TEXT_SIZE = 512 };

struct tt_grpc_call {
    /* Set before start. */
    const char *path;                      /* "/runtime.v1.RuntimeService/Version", static */
    uint64_t timeout_ms;                   /* also sent as grpc-timeout; 0 = none */
    size_t message_size_max;               /* per response message; 0 = 16 MiB */
    const struct tt_http_header *metadata; /* one further request header, static; may be NULL */
    /* Receives each protobuf message, valid until it returns. NULL selects a unary call; see
     * `reply`. */
    void (*message)(struct tt_grpc_call *call, struct tt_str bytes);
    void (*done)(struct tt_grpc_call *call, const struct tt_err *err); /* err NULL: status 0 */
    void *ctx;
    /* The response. */
    int status;                   /* enum tt_grpc_status; -1 if none arrived */
    char text[TT_GRPC_TEXT_SIZE]; /* grpc-message, decoded */
    struct tt_str reply;          /* unary response; valid only inside done */
    /* Private to grpc.c. */
    struct tt_http_call http;
    struct tt_buf request; /* 5-byte prefix and the message */
    struct tt_buf in;      /* bytes of incomplete messages */
    struct tt_http_header headers[4];
    char timeout_text[24]; /* grpc-timeout value: digits and "m" */
    int decode_error;      /* decoding error code; 0: none */
    /* Captured at the start, and applied to the response and the callbacks. */
    struct tt_crash_context *crash_context;
};
/* Starts an asynchronous gRPC call with a copy of the encoded request `message`. Zero `call` before
 * its first use, and set `path` and `done`. `done` runs when the call ends, unless this function
 * returns an error, such as TT_ETOOLARGE for a message of about 16 MiB or more. */
int tt_grpc_start(struct tt_http_client *client, struct tt_grpc_call *call, struct tt_str message,
                  struct tt_err *err) TT_MUST_USE;
void tt_grpc_cancel(struct tt_grpc_call *call);
const char *tt_grpc_status_name(int status);

#endif
