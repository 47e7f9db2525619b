/* Applies the commands of proto/store.proto to the store.
 * admit_low_space is called only when disk space is low, so it can afford to decode. Its buckets
 * are local to this server and never influence the replicated state (ADR 0890). */
#include "raft/node/node_store.h"

#include "proto/store.pb-c.h"
#include "raft/node/packing.h"
#include "raft/node/proposals.h"
#include "store/usage.h"

/* A lease renewal does not change the value's size, and nodes would be considered lost without
 * it. */
#define LEASES_PREFIX "o/coordination.k8s.io/leases/"

enum {
    BURST_MS = 512000,      /* also the longest wait */
    COMMAND_OVERHEAD = 256, /* bytes, for the log entry and the audit record */
};

_Static_assert(PROPOSALS_COMMANDS_PER_ENTRY_MAX <= 1 << TT_NODE_STORE_POSITION_BITS,
               "each command of an entry has its own number");

static int stamp(void *ctx, uint8_t *command, size_t size, uint64_t wall_ms, struct tt_err *err)
{
    (void)ctx;
    return tt_command_stamp(command, size, wall_ms, err);
}

static struct tt_str str_of(ProtobufCBinaryData data)
{
    return tt_str((const char *)data.data, data.len);
}

/* Returns the operation without its splice offset. The result borrows from `op`. */
static struct tt_txn_op op_of(const Tt__Op *op)
{
    struct tt_txn_op result = {.kind = (enum tt_txn_op_kind)op->kind,
                               .key = str_of(op->key),
                               .head = op->head,
                               .tail = op->tail,
                               .value.bytes = str_of(op->data)};
    if (op->value != NULL) {
        result.value = (struct tt_value){.codec = (enum tt_codec)op->value->codec,
                                         .key_id = str_of(op->value->key_id),
                                         .bytes = str_of(op->value->data)};
    }
    return result;
}

/* Reports whether the transaction writes anything but leases. */
static bool grows(const struct tt_txn *txn)
{
    bool puts = false;
    for (size_t i = 0; !puts && i < txn->op_count; i++) {
        const struct tt_txn_op *op = &txn->ops[i];
        puts = op->kind != TT_OP_DELETE && op->kind != TT_OP_TRIM &&
               !tt_str_starts(op->key, TT_STR(LEASES_PREFIX));
    }
    return puts;
}

/* Charges a transaction of `size` bytes to its bucket, or returns false if it must wait. */
static bool charge(struct tt_node_store *adapter, const struct tt_txn *txn, size_t size,
                   uint64_t now_ms)
{
    TT_AUTO(tt_version) version = tt_store_version(adapter->store);
    const struct tt_write_meter meter = adapter->meter(version, txn);
    if (meter.bytes_per_second > 0 && meter.may_reject &&
        tt_write_rate_debt_ms(adapter->buckets, meter.account, now_ms) > 0) {
        return false;
    }
    tt_write_rate_take(adapter->buckets,
                       (struct tt_write_charge){meter.account, size + COMMAND_OVERHEAD,
                                                meter.bytes_per_second, now_ms});
    return true;
}

static bool admit_txn(struct tt_node_store *adapter, const Tt__Txn *decoded, size_t size,
                      uint64_t now_ms)
{
    struct tt_txn_op ops[TT_TXN_OPS_MAX];
    struct tt_compare compares[TT_TXN_COMPARES_MAX];
    struct tt_txn txn = {.compares = compares,
                         .ops = ops,
                         .actor = str_of(decoded->actor),
                         .verb = str_of(decoded->verb),
                         .request_id = str_of(decoded->request_id)};
    for (size_t i = 0; i < decoded->n_compares && i < TT_TXN_COMPARES_MAX; i++) {
        const Tt__Compare *compare = decoded->compares[i];
        compares[txn.compare_count++] =
            (struct tt_compare){str_of(compare->key), compare->mod_revision};
    }
    for (; txn.op_count < decoded->n_ops && txn.op_count < TT_TXN_OPS_MAX; txn.op_count++) {
        ops[txn.op_count] = op_of(decoded->ops[txn.op_count]);
    }
    bool is_needed = tt_str_eq_c(txn.verb, TT_TXN_VERB_ESSENTIAL) ||
                     tt_str_eq_c(txn.verb, TT_TXN_VERB_METERED) || !grows(&txn);
    return is_needed && (adapter->meter == NULL || charge(adapter, &txn, size, now_ms));
}

static bool admit_low_space(void *ctx, struct tt_str command, uint64_t now_ms)
{
    Tt__Command *decoded = tt__command__unpack(NULL, command.len, (const uint8_t *)command.ptr);
    if (!decoded) {
        return false; /* timestamping would reject it anyway */
    }
    bool is_admitted = decoded->txn == NULL || admit_txn(ctx, decoded->txn, command.len, now_ms);
    tt__command__free_unpacked(decoded, NULL);
    return is_admitted;
}

static int check(void *ctx, struct tt_str command, struct tt_err *err)
{
    struct tt_node_store *adapter = ctx;
    return tt_store_check(adapter->store, command, err);
}

static int apply(void *ctx, uint64_t index, uint32_t position, struct tt_str command,
                 struct tt_apply_result *ret, struct tt_err *err)
{
    struct tt_node_store *adapter = ctx;
    TT_ASSERT(position < 1u << TT_NODE_STORE_POSITION_BITS);
    return tt_store_apply(adapter->store, tt_node_store_sequence(index, position), command, ret,
                          err);
}

static void publish(void *ctx, uint64_t index)
{
    struct tt_node_store *adapter = ctx;
    (void)index;
    tt_store_publish(adapter->store);
}

static uint64_t hash(void *ctx)
{
    struct tt_node_store *adapter = ctx;
    return tt_store_hash(adapter->store);
}

struct tt_bytes *tt_node_store_entry(struct tt_str command)
{
    const struct packed_command packed = {.command = command};
    uint8_t *data;
    struct tt_bytes *payload = tt_bytes_new_uninit(packing_size(&packed), &data);
    (void)packing_put(data, &packed); /* the command's position is not needed */
    return payload;
}

void tt_node_store_init(struct tt_node_store *adapter, struct tt_store *store,
                        tt_write_meter_fn *meter)
{
    *adapter = (struct tt_node_store){
        .store = store, .meter = meter, .buckets = tt_write_rate_new(BURST_MS, BURST_MS)};
}

void tt_node_store_fini(struct tt_node_store *adapter)
{
    tt_write_rate_free(TT_TAKE(adapter->buckets));
}

struct tt_fsm tt_node_store_fsm(struct tt_node_store *adapter)
{
    return (struct tt_fsm){.stamp = stamp,
                           .admit_low_space = admit_low_space,
                           .check = check,
                           .apply = apply,
                           .publish = publish,
                           .hash = hash,
                           .ctx = adapter};
}
