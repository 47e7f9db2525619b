/* Token buckets that limit the bytes that a writer stores, because the watches of all namespaces
 * share one history (ADR 0568). Writers check and charge their account before they propose. The
 * buckets are local to this server and never influence the replicated state.
 *
 * The functions take a version only to reach its store, which must still exist.
 *
 * Ownership: the store owns the buckets.
 * Thread: any.
 * Errors: none. If too many accounts have charges, further ones are not charged. */
#ifndef STORE_WRITE_RATE_H
#define STORE_WRITE_RATE_H

#include "store/txn.h"
#include "store/version.h"

enum {
    TT_WRITE_BURST_MS = 16000,    /* a bucket holds the bytes of this long at its rate */
    TT_WRITE_WAIT_MS_MAX = 30000, /* further debt is discarded */
};

struct tt_write_charge {
    uint64_t account;
    uint64_t bytes;
    uint64_t bytes_per_second; /* the account's rate; 0: unlimited */
    uint64_t now_ms;           /* monotonic */
};
/* Takes the bytes from the account's bucket, which may go into debt. */
void tt_write_rate_charge(const struct tt_version *version, struct tt_write_charge charge);
/* Returns how long the account must wait until its debt is repaid, or 0. */
uint64_t tt_write_rate_wait_ms(const struct tt_version *version, uint64_t account, uint64_t now_ms);

/* A separate set of buckets, whose arguments replace TT_WRITE_BURST_MS and TT_WRITE_WAIT_MS_MAX.
 * The caller owns it. */
struct tt_write_rate;
struct tt_write_rate *tt_write_rate_new(uint64_t burst_ms, uint64_t wait_ms_max);
void tt_write_rate_free(struct tt_write_rate *rate);
/* Like tt_write_rate_charge and tt_write_rate_wait_ms, for the buckets of `rate`. */
void tt_write_rate_take(struct tt_write_rate *rate, struct tt_write_charge charge);
uint64_t tt_write_rate_debt_ms(struct tt_write_rate *rate, uint64_t account, uint64_t now_ms);

/* The bucket to which the leader charges a transaction while disk space is low. */
struct tt_write_meter {
    uint64_t account;
    uint64_t bytes_per_second; /* 0: the transaction is accepted and not charged */
    bool may_reject;           /* the transaction is rejected while the bucket is in debt */
};
typedef struct tt_write_meter tt_write_meter_fn(const struct tt_version *version,
                                                const struct tt_txn *txn);

#endif
