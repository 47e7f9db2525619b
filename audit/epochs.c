/* Reads the epochs from the store. Before the first epoch, public and stored IDs are equal. */
#include "audit/epochs.h"

#include "base/intmath.h"
#include "store/audit.h"

int tt_audit_epochs_load(struct tt_audit_epochs *epochs, struct tt_version *version,
                         struct tt_err *err)
{
    const struct tt_str prefix = TT_STR(TT_AUDIT_EPOCH_PREFIX);
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, prefix, TT_STR(TT_AUDIT_EPOCH_PREFIX "~"), 0, &scan, err);
    epochs->count = 0;
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_audit_epoch epoch;
        if (!tt_str_to_u64(tt_str_skip(item->key, prefix.len), &epoch.first_public) ||
            !tt_str_to_u64(item->value.bytes, &epoch.after_stored)) {
            return TT_FAIL(err, TT_ECORRUPT, "the row %.*s is invalid", TT_STR_ARG(item->key));
        }
        if (epochs->count == TT_AUDIT_EPOCHS_MAX) {
            epochs->count--;
            memmove(epochs->items, epochs->items + 1, epochs->count * sizeof epoch);
        }
        epochs->items[epochs->count++] = epoch;
    }
    return r;
}

uint64_t tt_audit_public_id(const struct tt_audit_epochs *epochs, uint64_t stored_id)
{
    for (size_t i = epochs->count; i-- > 0;) {
        const struct tt_audit_epoch *epoch = &epochs->items[i];
        if (stored_id > epoch->after_stored) {
            return epoch->first_public + (stored_id - epoch->after_stored - 1);
        }
    }
    return stored_id;
}

uint64_t tt_audit_stored_id(const struct tt_audit_epochs *epochs, uint64_t public_id)
{
    uint64_t last = UINT64_MAX; /* stored ID at which the current epoch ends */
    for (size_t i = epochs->count; i-- > 0;) {
        const struct tt_audit_epoch *epoch = &epochs->items[i];
        if (public_id >= epoch->first_public) {
            return tt_u64_min(last, public_id - epoch->first_public + epoch->after_stored + 1);
        }
        last = epoch->after_stored;
    }
    return tt_u64_min(last, public_id);
}

uint64_t tt_audit_last_id(const struct tt_version *version)
{
    uint64_t id = 0;
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        id += tt_version_audit_head(version, (enum tt_audit_chain)i).count;
    }
    return id;
}
