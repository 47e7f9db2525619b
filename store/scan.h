/* Measures a range scan (version.h), and repositions it for readers that know their keys.
 *
 * Ownership: as in version.h.
 * Thread: the scan's.
 * Errors: none. */
#ifndef STORE_SCAN_H
#define STORE_SCAN_H

#include "store/version.h"

/* Returns the item for `key` at the scan's revision, borrowed until the scan is freed, or NULL if
 * the key is absent or beyond the scan's range. `key` must not precede the range, and must be
 * greater than the key of the previous call. Do not use tt_scan_next on the same scan. */
const struct tt_item *tt_scan_find(struct tt_scan *scan, struct tt_str key);
/* Returns the bytes that the scan holds for the keys that have changed since its revision. */
size_t tt_scan_size(const struct tt_scan *scan);
/* Reports whether the scan's version may retain too much that `newest` has released: its revision
 * is compacted, or streams, which leave no history, have since been trimmed by more than 256 MiB or
 * half of the store limit. The scan stays valid, but an untrusted reader must not keep it. */
bool tt_scan_is_expired(const struct tt_scan *scan, const struct tt_version *newest);

/* Creates a scan of [from, to) as it was before `changes`, which must contain all later changes to
 * these keys up to `version`. Takes ownership of the array and its references. */
struct tt_scan *store_scan_before(struct tt_version *version, struct tt_str from, struct tt_str to,
                                  struct tt_change *changes, size_t count);

#endif
