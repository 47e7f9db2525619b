/* Transactions, the store's main command: compares followed by puts and deletes, applied
 * atomically. Callers fill in a struct tt_txn and propose its encoding (proto/store.proto, message
 * Command).
 *
 * Ownership: everything is borrowed until tt_txn_encode returns.
 * Thread: any.
 * Errors: TT_ETOOLARGE if a limit below is exceeded; TT_EBADREQUEST for invalid input. */
#ifndef STORE_TXN_H
#define STORE_TXN_H

#include "store/version.h"

enum {
    TT_TXN_OPS_MAX = 128, /* puts and deletes */
    TT_TXN_COMPARES_MAX = 256,
    TT_KEY_SIZE_MAX = 1024,                     /* bytes */
    TT_VALUE_SIZE_MAX = (1 << 20) + (64 << 10), /* an object of 1 MiB and its envelope */
    TT_TXN_SIZE_MAX = 2 << 20,                  /* encoded */
};

struct tt_compare {
    struct tt_str key;     /* may be a key that no operation touches */
    uint64_t mod_revision; /* must match exactly; 0 = the key must be absent */
};
enum tt_txn_op_kind {
    TT_OP_PUT = 1,
    TT_OP_DELETE = 2,
    TT_OP_EDIT = 3,
    /* These change the stream that `key` names (stream.h), and consume no revision. */
    TT_OP_APPEND = 4,
    TT_OP_TRIM = 5,
};
struct tt_txn_op {
    enum tt_txn_op_kind kind; /* a delete or edit of an absent key is a no-op */
    struct tt_str key;        /* not empty */
    struct tt_value value;    /* put: the value; edit: only `bytes`, the new middle */
    uint32_t head, tail;      /* edit: leading and trailing bytes of the old value to keep */
};
/* A revision leap: advances the revision to max(newest + by, at_least) and compacts all history.
 * The revision is left unchanged if it would exceed TT_LEAP_REVISION_MAX. */
struct tt_leap {
    uint64_t by;                 /* revisions */
    uint64_t at_least;           /* revision; 0 = any */
    struct tt_str delete_prefix; /* key prefix of rows to delete; empty: none */
};
#define TT_LEAP_REVISION_MAX (UINT64_C(1) << 62) /* revisions stay below INT64_MAX */

struct tt_txn {
    const struct tt_compare *compares; /* if any fails, nothing is applied */
    size_t compare_count;              /* at most TT_TXN_COMPARES_MAX */
    const struct tt_txn_op *ops; /* applied in order; each effective one consumes a revision */
    size_t op_count;             /* at most TT_TXN_OPS_MAX */
    struct tt_str actor;         /* SPIFFE identity of the caller */
    struct tt_str impersonator;  /* empty unless impersonating */
    struct tt_str verb;          /* create, update, patch, delete, ...; for audit */
    struct tt_str request_id;    /* unique per actor; empty: no exactly-once retry */
    struct tt_str audit;         /* encoded audit events (store/audit.h); may be empty */
};
/* Converts a put, in place, into an edit that carries only the changed bytes (borrowed from the
 * put's value), which shrinks the log and replication traffic. The transaction must contain
 * `compare`, for the put's key, and no earlier operation on that key. Leaves the put unchanged if
 * the old and new values share fewer than 128 leading and trailing bytes, either value is not JSON,
 * `version` does not hold the key at the compared revision, the splice offset or the bytes before
 * it change, or the cluster's feature level does not allow edits. */
void tt_txn_op_to_edit(struct tt_txn_op *put, const struct tt_compare *compare,
                       const struct tt_version *version);
/* Encodes `txn` as a protobuf Command in *ret_command (one reference), ready to be proposed to
 * Raft. Returns TT_ETOOLARGE if it exceeds a limit, and TT_EBADREQUEST for an empty key or an
 * invalid operation, including an oversized stream operation. Operations apply in order and each
 * consumes the next revision, except for stream operations and for a delete or edit of an absent
 * key, which changes nothing (add a compare where that matters). */
int tt_txn_encode(const struct tt_txn *txn, struct tt_bytes **ret_command,
                  struct tt_err *err) TT_MUST_USE;

#endif
