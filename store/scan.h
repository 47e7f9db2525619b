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

#endif
