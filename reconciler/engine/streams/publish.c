/* An operation on a stream is a write of the pass whose key is the stream's name. No row has such a
 * key, so its compare always holds. */
#include "reconciler/engine/streams/publish.h"

enum { WRITE_OVERHEAD = 256 }; /* as tt_pass_truncate subtracts it */

static int add_op(struct tt_pass *pass, const struct tt_txn_op *op, struct tt_err *err)
{
    struct tt_str bytes = op->value.bytes;
    size_t size = WRITE_OVERHEAD + 2 * op->key.len + bytes.len;
    if (pass->write_count == TT_PASS_WRITES_MAX || pass->write_size + size > TT_PASS_SIZE_MAX) {
        return TT_FAIL(err, TT_EBUSY, "the pass exceeds %d writes or %d KiB", TT_PASS_WRITES_MAX,
                       TT_PASS_SIZE_MAX >> 10);
    }
    char *key = tt_arena_strndup(pass->arena, op->key.ptr, op->key.len);
    char *copy = tt_arena_alloc(pass->arena, bytes.len);
    if (key == NULL || copy == NULL) {
        return TT_TOO_LARGE(err, "the pass");
    }
    memcpy(copy, bytes.ptr, bytes.len);
    pass->writes[pass->write_count++] = (struct tt_pass_write){
        .kind = op->kind, .key = tt_str(key, op->key.len), .json = tt_str(copy, bytes.len)};
    pass->write_size += size;
    return TT_OK;
}

int tt_pass_publish(struct tt_pass *pass, const struct tt_topic *topic, struct tt_str records,
                    struct tt_err *err)
{
    struct tt_topic_write write;
    struct tt_err cause;
    size_t before = pass->write_count;
    if (records.len == 0) {
        return TT_OK;
    }
    tt_err_init(&cause);
    int r = tt_topic_plan_append(pass->version, topic, records, &write, &cause);
    if (r != TT_OK) { /* the engine would repeat a pass that ends with TT_EBUSY at once */
        return TT_FAIL(err, r == TT_EBUSY ? TT_EUNAVAILABLE : r, "%s", tt_err_cause(&cause));
    }
    const struct tt_view view = {.item = topic->item, .ref = topic->ref};
    r = tt_pass_rely(pass, &view, err);
    for (size_t i = 0; r == TT_OK && i < write.op_count; i++) {
        r = add_op(pass, &write.ops[i], err);
    }
    if (r != TT_OK) {
        tt_pass_truncate(pass, before);
    }
    return r;
}

int tt_pass_trim(struct tt_pass *pass, struct tt_str stream, uint64_t offset, struct tt_err *err)
{
    uint8_t storage[8];
    const struct tt_txn_op op = tt_stream_trim_op(stream, offset, storage);
    return add_op(pass, &op, err);
}
