/* Repositions a range scan (version.h), for readers that know which keys they need.
 *
 * Ownership: as in version.h.
 * Thread: the scan's.
 * Errors: none. */
#ifndef STORE_SCAN_H
#define STORE_SCAN_H

#include "store/version.h"

/* Returns the scan's item for `key`, or NULL if it has none, in O(log n). `key` must not precede
 * the scan's range, and must be greater than the key of the previous call. Do not mix it with
 * tt_scan_next. */
const struct tt_item *tt_scan_find(struct tt_scan *scan, struct tt_str key);

#endif
