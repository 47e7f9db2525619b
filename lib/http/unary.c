/* Replies are decoded into an arena, which bounds the memory that a hostile or faulty peer can
 * consume and avoids freeing field by field. */
#include "lib/http/unary.h"

#include "base/mem.h"

enum {
    REQUEST_SIZE_MAX = 4 << 20, /* fits a container spec or a resource's arguments */
    REPLY_SIZE_MAX = 16 << 20,
    ARENA_CHUNK = 8 << 10,
    ARENA_MAX = 64 << 20,
};

static void *pb_alloc(void *ctx, size_t size)
{
    return tt_arena_alloc(ctx, size);
}

static void pb_free(void *ctx, void *p)
{
    (void)ctx; /* the arena is freed as a whole */
    (void)p;
}

ProtobufCMessage *tt_unary_decode(const ProtobufCMessageDescriptor *type, struct tt_str bytes,
                                  struct tt_arena *arena)
{
    ProtobufCAllocator allocator = {.alloc = pb_alloc, .free = pb_free, .allocator_data = arena};
    return protobuf_c_message_unpack(type, &allocator, bytes.len, (const uint8_t *)bytes.ptr);
}

static void grpc_done(struct tt_grpc_call *grpc, const struct tt_err *err)
{
    struct tt_unary *call = grpc->ctx;
    struct tt_err own;
    tt_err_init(&own);
    if (err == NULL) {
        call->arena = tt_arena_new(ARENA_CHUNK,
                                   call->memory_size_max > 0 ? call->memory_size_max : ARENA_MAX);
        call->reply = tt_unary_decode(call->reply_type, grpc->reply, call->arena);
        if (call->reply == NULL) {
            (void)TT_FAIL(&own, TT_EPROTO, "%s: the response is not a valid %s", grpc->path,
                          call->reply_type->name);
            err = &own;
        }
    }
    call->done(call, err);
}

int tt_unary_start(struct tt_http_client *client, struct tt_unary *call, const char *path,
                   const ProtobufCMessage *request, uint64_t timeout_ms, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf bytes;
    tt_buf_init(&bytes, REQUEST_SIZE_MAX);
    size_t size = protobuf_c_message_get_packed_size(request);
    char *out = tt_buf_reserve(&bytes, size);
    if (out == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s: the request is too large (%zu bytes)", path, size);
    }
    bytes.len = protobuf_c_message_pack(request, (uint8_t *)out);
    TT_ASSERT(bytes.len == size);
    call->grpc = (struct tt_grpc_call){
        .path = path,
        .timeout_ms = timeout_ms,
        .message_size_max = call->reply_size_max > 0 ? call->reply_size_max : REPLY_SIZE_MAX,
        .metadata = call->metadata,
        .done = grpc_done,
        .ctx = call};
    call->arena = NULL;
    call->reply = NULL;
    return tt_grpc_start(client, &call->grpc, tt_buf_view(&bytes), err);
}

void tt_unary_fini(struct tt_unary *call)
{
    tt_arena_free(call->arena);
    call->arena = NULL;
    call->reply = NULL;
}
