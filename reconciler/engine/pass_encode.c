/* Turns the writes of a pass into one transaction: encrypts them, checks the store's limits and
 * shortens updates to edits. */
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/eviction/force_remove.h"
#include "reconciler/engine/pass_capacity.h"

static int encrypt_value(const struct tt_pass *pass, struct tt_str key, struct tt_value *value,
                         struct tt_err *err)
{
    return pass->seal != NULL ? pass->seal->close(pass->seal, key, value, pass->arena, err) : TT_OK;
}

static int encode_write(const struct tt_pass *pass, const struct tt_pass_write *write,
                        struct tt_txn_op *ret_op, struct tt_err *err)
{
    *ret_op = (struct tt_txn_op){.kind = write->kind, .key = write->key};
    if (write->kind != TT_OP_PUT) {
        ret_op->value.bytes = write->json; /* of an append or a trim */
        return TT_OK;
    }
    ret_op->value =
        (struct tt_value){.codec = TT_CODEC_JSON, .splice = write->splice, .bytes = write->json};
    return encrypt_value(pass, write->key, &ret_op->value, err);
}

int tt_pass_encode(const struct tt_pass *pass, struct tt_str actor, struct tt_bytes **ret_command,
                   struct tt_err *err)
{
    struct tt_compare compares[TT_TXN_COMPARES_MAX];
    struct tt_txn_op ops[TT_TXN_OPS_MAX];
    size_t compare_count = 0;
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_pass_write *write = &pass->writes[i];
        if (write->mod_revision != PASS_ANY_REVISION) {
            compares[compare_count++] =
                (struct tt_compare){.key = write->key, .mod_revision = write->mod_revision};
        }
        int r = encode_write(pass, write, &ops[i], err);
        if (r != TT_OK) {
            return r;
        }
    }
    for (size_t i = 0; i < pass->relied_count; i++) {
        compares[compare_count++] = pass->relied[i];
    }
    memcpy(ops + pass->write_count, pass->side_writes, pass->side_write_count * sizeof ops[0]);
    struct tt_txn txn = {.compares = compares,
                         .compare_count = compare_count,
                         .ops = ops,
                         .op_count = pass->write_count + pass->side_write_count,
                         .actor = actor};
    int r = pass_capacity_check_all(pass, ops, txn.op_count, &txn.verb, err);
    if (r != TT_OK) {
        return r;
    }
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_compare compare = {pass->writes[i].key, pass->writes[i].mod_revision};
        tt_txn_op_to_edit(&ops[i], &compare, pass->version);
    }
    TT_AUTO_BUF struct tt_buf events;
    tt_buf_init(&events, TT_TXN_SIZE_MAX);
    r = pass_audit_encode(pass, &events, err);
    if (r != TT_OK) {
        return r;
    }
    txn.audit = tt_buf_view(&events);
    return tt_txn_encode(&txn, ret_command, err);
}
