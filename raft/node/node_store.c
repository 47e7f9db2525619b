/* Applies the commands of proto/store.proto to the store.
 * `grows` is called only when disk space is low, so it can afford to decode. An undecodable command
 * counts as growing; timestamping rejects it anyway. */
#include "raft/node/node_store.h"

#include "proto/store.pb-c.h"
#include "raft/node/packing.h"
#include "raft/node/proposals.h"
#include "store/usage.h"

/* A lease renewal does not change the value's size, and nodes would be considered lost without
 * it. */
#define LEASES_PREFIX "o/coordination.k8s.io/leases/"

_Static_assert(PROPOSALS_COMMANDS_PER_ENTRY_MAX <= 1 << TT_NODE_STORE_POSITION_BITS,
               "each command of an entry has its own number");

static int stamp(void *ctx, uint8_t *command, size_t size, uint64_t wall_ms, struct tt_err *err)
{
    (void)ctx;
    return tt_command_stamp(command, size, wall_ms, err);
}

static bool grows(void *ctx, struct tt_str command)
{
    (void)ctx;
    Tt__Command *decoded = tt__command__unpack(NULL, command.len, (const uint8_t *)command.ptr);
    if (!decoded) {
        return true;
    }
    bool puts = false;
    bool is_checked = decoded->txn && !tt_str_eq(tt_str((const char *)decoded->txn->verb.data,
                                                        decoded->txn->verb.len),
                                                 TT_STR(TT_TXN_VERB_ESSENTIAL));
    for (size_t i = 0; is_checked && i < decoded->txn->n_ops; i++) {
        const Tt__Op *op = decoded->txn->ops[i];
        struct tt_str key = tt_str((const char *)op->key.data, op->key.len);
        puts = puts || (op->kind != TT_OP_DELETE && op->kind != TT_OP_TRIM &&
                        !tt_str_starts(key, TT_STR(LEASES_PREFIX)));
    }
    tt__command__free_unpacked(decoded, NULL);
    return puts;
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

struct tt_fsm tt_node_store_fsm(struct tt_node_store *adapter)
{
    return (struct tt_fsm){.stamp = stamp,
                           .grows = grows,
                           .check = check,
                           .apply = apply,
                           .publish = publish,
                           .hash = hash,
                           .ctx = adapter};
}
