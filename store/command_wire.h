/* Reads and writes commands in canonical wire form (base/wire.h), without protobuf-c's copies and
 * structs.
 * Every write is encoded once and decoded on every server, so this is the fast path: the output of
 * tt_txn_encode is parsed into views, without allocation. The wire format is still that of
 * proto/store.proto. Other encodings are left to protobuf-c (command.c), and both parsers must
 * always give the same result.
 *
 * Ownership: views borrow the bytes.
 * Thread: any.
 * Errors: a false return value. */
#ifndef STORE_COMMAND_WIRE_H
#define STORE_COMMAND_WIRE_H

#include "store/txn.h"

enum store_body { STORE_BODY_TXN = 1, STORE_BODY_COMPACT, STORE_BODY_RAISE, STORE_BODY_LEAP };

/* A decoded command, with storage for its transaction. */
struct store_command {
    uint64_t leader_time_ms; /* the leader's clock, in Unix milliseconds */
    uint32_t feature_level;  /* minimum level that can apply the command */
    enum store_body body;    /* selects the member below that is set */
    uint32_t raise;          /* STORE_BODY_RAISE: new feature level */
    uint64_t compact;        /* STORE_BODY_COMPACT: up to this revision */
    struct tt_leap leap;     /* STORE_BODY_LEAP */
    struct tt_txn txn;       /* STORE_BODY_TXN; points to the two arrays */
    /* txn.compare_count entries */
    struct tt_compare compares[TT_TXN_COMPARES_MAX];
    struct tt_txn_op ops[TT_TXN_OPS_MAX]; /* txn.op_count entries; a delete has a zero value */
};
/* Parses a store command in canonical protobuf form into *ret_command, which borrows from `bytes`.
 * Returns false, leaving *ret_command unspecified, for an invalid command, another encoding or a
 * revision leap; store_command_decode_any then decides whether it is valid. */
bool store_command_read(struct tt_str bytes, struct store_command *ret_command) TT_MUST_USE;
/* Reports whether the value that `edit` produces (the kept head, the new bytes and the kept tail)
 * stays within TT_VALUE_SIZE_MAX. Does not read the stored value. */
bool store_edit_fits(const struct tt_txn_op *edit);
/* Returns the feature level that `txn` needs, or 0 if a new store's level suffices. */
uint32_t store_command_level(const struct tt_txn *txn);
/* Returns the encoded size of the command for `txn`, which must respect the limits of txn.h. */
size_t store_command_size(const struct tt_txn *txn);
/* Encodes `txn` into `out` as a protobuf Command with a zero timestamp. `size` must equal
 * store_command_size(txn). */
void store_command_write(const struct tt_txn *txn, uint8_t *out, size_t size);

#endif
