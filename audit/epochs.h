/* Translates between the stored IDs of audit records and the public IDs that the API shows.
 * Stored IDs are consecutive, so a restore or a recovery reuses them. Each therefore starts an
 * epoch, whose public IDs begin at the advanced revision (ADR 0637).
 *
 * Ownership: struct tt_audit_epochs holds copies.
 * Thread: any.
 * Errors: TT_ECORRUPT, and those of a store scan. */
#ifndef AUDIT_EPOCHS_H
#define AUDIT_EPOCHS_H

#include "store/version.h"

/* Followed by the epoch's first public ID in 20 digits. The value is the last stored ID before the
 * epoch, as a JSON number. */
#define TT_AUDIT_EPOCH_PREFIX "t/cluster/audit-epoch/"

enum { TT_AUDIT_EPOCHS_MAX = 256 }; /* the records of older epochs show their stored IDs */
struct tt_audit_epochs {
    size_t count;
    struct tt_audit_epoch {
        uint64_t after_stored, first_public;
    } items[TT_AUDIT_EPOCHS_MAX]; /* oldest first */
};
int tt_audit_epochs_load(struct tt_audit_epochs *epochs, struct tt_version *version,
                         struct tt_err *err) TT_MUST_USE;
uint64_t tt_audit_public_id(const struct tt_audit_epochs *epochs, uint64_t stored_id);
/* Returns the largest stored ID whose public ID is at most `public_id`. For a record that a restore
 * has discarded, that is the last record of the backup. */
uint64_t tt_audit_stored_id(const struct tt_audit_epochs *epochs, uint64_t public_id);
/* Returns the stored ID of the newest record, or 0. */
uint64_t tt_audit_last_id(const struct tt_version *version);

#endif
