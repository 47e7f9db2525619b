/* Iterates over the objects of a range in reverse order of creation.
 *
 * Sorting uses create revisions, so an object is parsed only when it is returned. The number of
 * objects is limited to what one request should read, however few of them match its selectors.
 *
 * Ownership: borrows the scan and returns its items.
 * Thread: the worker's.
 * Errors: none. */
#ifndef API_ROUTES_OBJECTS_NEWEST_H
#define API_ROUTES_OBJECTS_NEWEST_H

#include "model/object/selector.h"
#include "store/version.h"

enum { API_NEWEST_MAX = 10000 /* objects */ };

struct api_newest;
/* Reads all of `scan` and creates an iterator over its most recently created objects, at most
 * API_NEWEST_MAX + 1, newest first. The scan must be unstarted, have `count` items and outlive the
 * iterator. Omits objects created after revision `until`, unless it is 0, and those whose name
 * `fields` excludes, unless it is NULL. */
struct api_newest *api_newest_new(struct tt_scan *scan, uint64_t count, uint64_t until,
                                  const struct tt_field_selector *fields);
/* Returns the next stored object, in reverse order of creation, or NULL after the last. */
const struct tt_item *api_newest_next(struct api_newest *newest);
/* Reports whether the iterator has returned more than API_NEWEST_MAX items. The next page of the
 * list must then start with the item returned last. */
bool api_newest_is_over_limit(const struct api_newest *newest);
/* Returns the memory of the iterator's entries in bytes, or 0 for NULL. */
size_t api_newest_size(const struct api_newest *newest);
void api_newest_free(struct api_newest *newest); /* accepts NULL */

#endif
