/* Selects the token bucket to which the leader charges a transaction while disk space is low, so
 * that a tenant cannot quickly fill the disks with writes that it can repeat (ADR 0890).
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: none. */
#ifndef API_ADMISSION_LOW_SPACE_METER_H
#define API_ADMISSION_LOW_SPACE_METER_H

#include "store/write_rate.h"

/* A transaction whose last compare has this key is an administrator's, and is not charged. The row
 * never exists, so the compare holds, and earlier releases accept it like any other. */
#define TT_LOW_SPACE_EXEMPT_KEY "t/exempt/low-space"

/* Returns the bucket for `txn`, which is essential, metered, or writes nothing but Leases. The
 * rate of the result is 0 if the transaction is not charged. */
struct tt_write_meter tt_low_space_meter(const struct tt_version *version,
                                         const struct tt_txn *txn);

#endif
