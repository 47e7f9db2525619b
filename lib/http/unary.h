/* Unary gRPC calls of protobuf messages: encode, send, decode.
 *
 * Ownership: a call is the caller's until done; request messages are borrowed until start returns;
 * the reply lives in the call's arena until tt_unary_fini. Thread: that of the loop.
 * Errors: as in grpc.h; a reply that does not decode is TT_EPROTO. */
#ifndef LIB_HTTP_UNARY_H
#define LIB_HTTP_UNARY_H

#include <protobuf-c/protobuf-c.h>

#include "lib/http/grpc.h"

struct tt_unary {
    struct tt_grpc_call grpc; /* filled in by start; its status is for done to read */
    const ProtobufCMessageDescriptor *reply_type; /* set by the caller: what the answer must be */
    size_t reply_size_max;   /* set by the caller: bytes; 0: as much as a list may have */
    size_t memory_size_max;  /* set by the caller: of the decoded reply; 0: 64 MiB */
    struct tt_arena *arena;  /* of the reply; owned */
    ProtobufCMessage *reply; /* NULL when it failed */
    /* Once; err NULL: reply is there. */
    void (*done)(struct tt_unary *call, const struct tt_err *err);
    void *ctx; /* the caller's, for done */
};
/* Failure: done is not called. path: kept until done. timeout_ms 0: none. */
int tt_unary_start(struct tt_http_client *client, struct tt_unary *call, const char *path,
                   const ProtobufCMessage *request, uint64_t timeout_ms,
                   struct tt_err *err) TT_MUST_USE;
void tt_unary_fini(struct tt_unary *call);
/* Decodes untrusted bytes into the arena; NULL when they are no such message or too large. */
ProtobufCMessage *tt_unary_decode(const ProtobufCMessageDescriptor *type, struct tt_str bytes,
                                  struct tt_arena *arena) TT_MUST_USE;

#endif
