/* Unary gRPC calls with protobuf messages: encodes the request, sends it and decodes the reply.
 *
 * Ownership: the caller owns the call and keeps it valid until done. The request is borrowed until
 * tt_unary_start returns. The reply lives in the call's arena until tt_unary_fini.
 * Thread: the loop's.
 * Errors: as in grpc.h; TT_EPROTO for a reply that cannot be decoded. */
#ifndef LIB_HTTP_UNARY_H
#define LIB_HTTP_UNARY_H

#include <protobuf-c/protobuf-c.h>

#include "lib/http/grpc.h"

struct tt_unary {
    struct tt_grpc_call grpc;                     /* set by start; `done` may read its status */
    const ProtobufCMessageDescriptor *reply_type; /* set by the caller */
    size_t reply_size_max;                        /* set by the caller; encoded bytes; 0: 16 MiB */
    size_t memory_size_max;                       /* set by the caller; decoded bytes; 0: 64 MiB */
    const struct tt_http_header *metadata;        /* set by the caller; as in grpc.h */
    struct tt_arena *arena;                       /* owned; holds the reply */
    ProtobufCMessage *reply;                      /* NULL on failure */
    /* Called once. If `err` is NULL, `reply` is set. */
    void (*done)(struct tt_unary *call, const struct tt_err *err);
    void *ctx;
};
/* Starts a unary gRPC call that sends `request` to the method at `path`, which is borrowed until
 * `done`. Set `reply_type` and `done` first, and call tt_unary_fini before reusing `call`. A
 * `timeout_ms` of 0 means no timeout. If this function returns an error, such as TT_ETOOLARGE for a
 * request above 4 MiB, `done` is not called. */
int tt_unary_start(struct tt_http_client *client, struct tt_unary *call, const char *path,
                   const ProtobufCMessage *request, uint64_t timeout_ms,
                   struct tt_err *err) TT_MUST_USE;
void tt_unary_fini(struct tt_unary *call);
/* Decodes untrusted protobuf bytes into a message of `type`, allocated in `arena`. Returns NULL if
 * they are invalid or the arena is exhausted; there is no other size limit. */
ProtobufCMessage *tt_unary_decode(const ProtobufCMessageDescriptor *type, struct tt_str bytes,
                                  struct tt_arena *arena) TT_MUST_USE;

#endif
