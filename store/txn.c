/* Encodes commands. The timestamp is the first field, required and of fixed width, so every encoded
 * command begins with the byte 0x09 and eight bytes of time. The leader overwrites these in place
 * just before it appends the command. */
#include "store/txn.h"

#include <inttypes.h>

#include "base/intmath.h"
#include "store/command.h"
#include "store/streams/tree.h"

enum { STAMP_TAG = 0x09, STAMP_SIZE = 9 };

static int check_sizes(const struct tt_txn *txn, struct tt_err *err)
{
    if (txn->op_count > TT_TXN_OPS_MAX || txn->compare_count > TT_TXN_COMPARES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "transaction of %zu operations (at most %d) and %zu compares (at most %d)",
                       txn->op_count, TT_TXN_OPS_MAX, txn->compare_count, TT_TXN_COMPARES_MAX);
    }
    if (txn->actor.len > STORE_IDENTITY_SIZE_MAX ||
        txn->impersonator.len > STORE_IDENTITY_SIZE_MAX || txn->verb.len > STORE_VERB_SIZE_MAX ||
        txn->request_id.len > STORE_REQUEST_ID_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "identity, verb or request id too long");
    }
    return 0;
}

static int check_key(struct tt_str key, struct tt_err *err)
{
    if (key.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "empty key");
    }
    if (key.len > TT_KEY_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "key of %zu bytes (at most %d)", key.len,
                       TT_KEY_SIZE_MAX);
    }
    return 0;
}

static int check_op(const struct tt_txn_op *op, struct tt_err *err)
{
    if (op->kind == TT_OP_APPEND || op->kind == TT_OP_TRIM) {
        return store_stream_op_is_valid(op)
                   ? TT_OK
                   : TT_FAIL(err, TT_EBADREQUEST, "invalid operation on a stream");
    }
    if (op->kind < TT_OP_PUT || op->kind > TT_OP_EDIT) {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid operation kind %d", (int)op->kind);
    }
    if (op->kind == TT_OP_PUT &&
        (op->value.codec < TT_CODEC_JSON || op->value.codec > TT_CODEC_RECORD ||
         op->value.splice > op->value.bytes.len)) {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid value with codec %d and splice %" PRIu32,
                       (int)op->value.codec, op->value.splice);
    }
    if ((uint64_t)op->head + op->tail + op->value.bytes.len > TT_VALUE_SIZE_MAX ||
        op->value.key_id.len > TT_KEY_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "value of %zu bytes (at most %d)", op->value.bytes.len,
                       TT_VALUE_SIZE_MAX);
    }
    return check_key(op->key, err);
}

static int check_txn(const struct tt_txn *txn, struct tt_err *err)
{
    int r = check_sizes(txn, err);
    if (r != 0) {
        return r;
    }
    for (size_t i = 0; i < txn->compare_count; i++) {
        r = check_key(txn->compares[i].key, err);
        if (r != 0) {
            return TT_WRAP(err, r, "compare %zu", i);
        }
    }
    for (size_t i = 0; i < txn->op_count; i++) {
        r = check_op(&txn->ops[i], err);
        if (r != 0) {
            return TT_WRAP(err, r, "operation %zu", i);
        }
    }
    return 0;
}

/* Returns the length of the common prefix. */
static size_t common_prefix_size(struct tt_str a, struct tt_str b)
{
    size_t end = tt_size_min(a.len, b.len), at = 0;
    while (end - at >= sizeof(uint64_t) && memcmp(a.ptr + at, b.ptr + at, sizeof(uint64_t)) == 0) {
        at += sizeof(uint64_t);
    }
    while (at < end && a.ptr[at] == b.ptr[at]) {
        at++;
    }
    return at;
}

/* Returns the length of the common suffix. */
static size_t common_suffix_size(struct tt_str a, struct tt_str b)
{
    size_t end = tt_size_min(a.len, b.len), count = 0;
    while (count < end && a.ptr[a.len - 1 - count] == b.ptr[b.len - 1 - count]) {
        count++;
    }
    return count;
}

void tt_txn_op_to_edit(struct tt_txn_op *put, const struct tt_compare *compare,
                       const struct tt_version *version)
{
    enum { GAIN_MIN = 128 }; /* bytes */
    const struct tt_value *value = &put->value;
    TT_ASSERT(tt_str_eq(compare->key, put->key));
    if (put->kind != TT_OP_PUT || value->codec != TT_CODEC_JSON || compare->mod_revision == 0 ||
        tt_version_feature_level(version) < STORE_FEATURE_LEVEL_EDITS) {
        return;
    }
    const struct tt_item *item = tt_version_get(version, put->key);
    if (item == NULL || item->mod_revision != compare->mod_revision ||
        item->value.codec != TT_CODEC_JSON || item->value.splice != value->splice) {
        return;
    }
    struct tt_str old = item->value.bytes;
    size_t head = common_prefix_size(old, value->bytes);
    size_t tail = common_suffix_size(tt_str_skip(old, head), tt_str_skip(value->bytes, head));
    if (head + tail < GAIN_MIN || head < value->splice) {
        return;
    }
    struct tt_str between = tt_str(value->bytes.ptr + head, value->bytes.len - head - tail);
    *put = (struct tt_txn_op){.kind = TT_OP_EDIT,
                              .key = put->key,
                              .value = {.bytes = between},
                              .head = (uint32_t)head,
                              .tail = (uint32_t)tail};
}

int tt_txn_encode(const struct tt_txn *txn, struct tt_bytes **ret_command, struct tt_err *err)
{
    int r = check_txn(txn, err);
    if (r != 0) {
        return r;
    }
    size_t size = store_command_size(txn);
    if (size > TT_TXN_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "command of %zu bytes (at most %d)", size,
                       TT_TXN_SIZE_MAX);
    }
    uint8_t *data;
    struct tt_bytes *bytes = tt_bytes_new_uninit(size, &data);
    store_command_write(txn, data, size);
    TT_ASSERT(data[0] == STAMP_TAG);
    *ret_command = bytes;
    return 0;
}

/* Encodes an infrequent command with protobuf-c. */
static struct tt_bytes *pack(const Tt__Command *command)
{
    size_t size = tt__command__get_packed_size(command);
    uint8_t *data;
    struct tt_bytes *bytes = tt_bytes_new_uninit(size, &data);
    size_t packed = tt__command__pack(command, data);
    TT_ASSERT(packed == size && data[0] == STAMP_TAG);
    return bytes;
}

struct tt_bytes *tt_command_compact(uint64_t revision)
{
    Tt__Command command;
    Tt__Compact compact;
    tt__command__init(&command);
    tt__compact__init(&compact);
    compact.has_revision = true;
    compact.revision = revision;
    command.compact = &compact;
    return pack(&command);
}

struct tt_bytes *tt_command_feature_level(uint32_t level)
{
    Tt__Command command;
    Tt__FeatureLevel raise;
    tt__command__init(&command);
    tt__feature_level__init(&raise);
    raise.has_level = true;
    raise.level = level;
    command.raise = &raise;
    return pack(&command);
}

struct tt_bytes *tt_command_leap(const struct tt_leap *leap)
{
    Tt__Command command;
    Tt__Leap message;
    tt__command__init(&command);
    tt__leap__init(&message);
    message.has_by = true;
    message.by = leap->by;
    message.has_at_least = true;
    message.at_least = leap->at_least;
    message.has_forget = leap->delete_prefix.len > 0;
    message.forget = (ProtobufCBinaryData){leap->delete_prefix.len,
                                           (uint8_t *)(uintptr_t)leap->delete_prefix.ptr};
    command.leap = &message;
    return pack(&command);
}

int tt_command_stamp(uint8_t *command, size_t size, uint64_t wall_ms, struct tt_err *err)
{
    if (size < STAMP_SIZE || command[0] != STAMP_TAG) {
        return TT_FAIL(err, TT_ECORRUPT, "command of %zu bytes has no timestamp field", size);
    }
    tt_le64_put(command + 1, wall_ms);
    return 0;
}
