/* Decodes commands, and other external records, with protobuf-c into a bounded arena.
 * Every defect in a command is TT_ECORRUPT: the command is committed and all members see the same
 * bytes, so a member that cannot apply it must stop.
 *
 * Ownership: decoded data points into the input, or into the arena until its next use.
 * Thread: one decoder per thread.
 * Errors: TT_ECORRUPT. */
#ifndef STORE_COMMAND_H
#define STORE_COMMAND_H

#include "proto/store.pb-c.h"
#include "store/command_wire.h"
#include "store/store.h"

enum {
    STORE_FEATURE_LEVEL_FIRST = 1,   /* a new store: all of proto/store.proto except edits */
    STORE_FEATURE_LEVEL_EDITS = 2,   /* TT_OP_EDIT */
    STORE_FEATURE_LEVEL_AUDIT = 3,   /* tt_txn.audit and the audit chains */
    STORE_FEATURE_LEVEL_STREAMS = 3, /* TT_OP_APPEND and TT_OP_TRIM */
    STORE_IDENTITY_SIZE_MAX = 2048,  /* actor, impersonator (SPIFFE allows 2048) */
    STORE_REQUEST_ID_SIZE_MAX = 256,
    STORE_VERB_SIZE_MAX = 64,
    STORE_COMMAND_SIZE_MAX = TT_TXN_SIZE_MAX
};

/* Unpacks messages without malloc, into an arena that is reset for each message. */
struct store_decoder {
    struct tt_arena *arena;       /* owned; bounded, reset before each message */
    ProtobufCAllocator allocator; /* allocates from the arena; free is a no-op */
};
void store_decoder_init(struct store_decoder *decoder, size_t size_max);
void store_decoder_fini(struct store_decoder *decoder);
/* Unpacks `bytes` as a protobuf message of `type`, valid until the decoder's next use. Returns NULL
 * if it is malformed, exceeds the decoder's memory limit or has unknown fields at any depth. */
ProtobufCMessage *store_decode(struct store_decoder *decoder,
                               const ProtobufCMessageDescriptor *type, struct tt_str bytes);
/* Decodes and validates a command, including all size limits. The result points into `bytes` or the
 * decoder's arena. Also returns TT_ECORRUPT if the command declares a feature level above
 * `feature_level` (the store's current level) or below what its contents need. On failure
 * *ret_command is unspecified. */
int store_command_decode(struct store_decoder *decoder, struct tt_str bytes, uint32_t feature_level,
                         struct store_command *ret_command, struct tt_err *err) TT_MUST_USE;
/* Decodes a command with protobuf-c only, accepting any encoding and any feature level.
 * store_command_decode falls back to it for bytes that are not in canonical form. Does not check
 * the total size against STORE_COMMAND_SIZE_MAX. */
int store_command_decode_any(struct store_decoder *decoder, struct tt_str bytes,
                             struct store_command *ret_command, struct tt_err *err) TT_MUST_USE;
static inline struct tt_str store_str(ProtobufCBinaryData data)
{
    return tt_str((const char *)data.data, data.len);
}
/* Converts a Value message to a struct tt_value, which borrows its bytes. Returns false if
 * `message` is NULL, or its codec, a size or the splice offset is out of range. */
bool store_value_decode(const Tt__Value *message, struct tt_value *ret_value);
/* Converts `value` to a Value message, which borrows its bytes. */
void store_value_encode(const struct tt_value *value, Tt__Value *ret_message);
static inline ProtobufCBinaryData store_data(struct tt_str s)
{
    return (ProtobufCBinaryData){s.len, (uint8_t *)(uintptr_t)s.ptr}; /* packing only reads it */
}

#endif
