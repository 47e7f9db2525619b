/* Repositions a range scan (version.h), for readers that know which keys they need.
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

#endif
