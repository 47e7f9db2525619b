/* The store's main command: compares, then puts and deletes, all or nothing. Build it as this
 * struct, send it encoded.
 *
 * Ownership: everything is borrowed until tt_txn_encode returns. Thread: any.
 * Errors: TT_ETOOLARGE over the limits below. Encoding: proto/store.proto, message Command. */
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
    struct tt_str key;     /* any, also one that ops do not touch */
    uint64_t mod_revision; /* must be exactly this; 0 = the key must be absent */
};
enum tt_txn_op_kind { TT_OP_PUT = 1, TT_OP_DELETE = 2, TT_OP_EDIT = 3 };
struct tt_txn_op {
    enum tt_txn_op_kind kind; /* a delete or an edit of an absent key does nothing */
    struct tt_str key;        /* not empty */
    struct tt_value value;    /* for puts; of an edit its bytes alone */
    uint32_t head, tail;      /* of an edit: bytes of the key's value that stay before and behind */
};
/* The next change takes the revision behind max(newest + by, at_least), and all history is
 * compacted. Beyond TT_LEAP_REVISION_MAX nothing leaps. */
struct tt_leap {
    uint64_t by;          /* revisions */
    uint64_t at_least;    /* revision; 0 = any */
    struct tt_str forget; /* rows whose keys begin so are deleted; empty: none */
};
#define TT_LEAP_REVISION_MAX (UINT64_C(1) << 62) /* revisions stay below INT64_MAX */

struct tt_txn {
    const struct tt_compare *compares; /* all must hold, else nothing is done */
    size_t compare_count;              /* at most TT_TXN_COMPARES_MAX */
    const struct tt_txn_op *ops; /* done in order; each that changes something takes a revision */
    size_t op_count;             /* at most TT_TXN_OPS_MAX */
    struct tt_str actor;         /* SPIFFE identity of the caller */
    struct tt_str impersonator;  /* empty unless impersonating */
    struct tt_str verb;          /* create, update, patch, delete, … for audit */
    struct tt_str request_id;    /* empty: not retried exactly-once. Otherwise unique per actor. */
};
/* Most writes change a small part of a large object: makes an edit of such a put, which is a
 * fraction of its size in the log and on the way to the other members. The transaction has to have
 * this compare, of the put's key, and no operation on that key before. Leaves the put as it is
 * where that gains little, and while the cluster's members may not know edits
 * (TT_FEATURE_LEVEL_MAX). */
void tt_txn_op_shorten(struct tt_txn_op *put, const struct tt_compare *compare,
                       const struct tt_version *version);
/* Ops are applied in order and each takes the next revision, but for a delete of an absent key,
 * which changes nothing and takes none (compare the key where that matters). → bytes of a Command,
 * ready for the proposer. */
int tt_txn_encode(const struct tt_txn *txn, struct tt_bytes **ret_command,
                  struct tt_err *err) TT_MUST_USE;

#endif
