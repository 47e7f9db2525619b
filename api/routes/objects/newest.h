/* The objects of a range, those that were created last first.
 *
 * When each was created is known without reading it: an object is read only when its turn comes.
 * There are no more of them than one request should read, however few of them it looks for.
 * Ownership: borrows the scan, whose items it gives. Thread: the worker's. Errors: none. */
#ifndef API_ROUTES_OBJECTS_NEWEST_H
#define API_ROUTES_OBJECTS_NEWEST_H

#include "store/version.h"

enum { API_NEWEST_MAX = 10000 /* objects */ };

struct api_newest;
/* scan: has not begun; count: of its items. Those created after revision `until` are left out; 0:
 * none is. */
struct api_newest *api_newest_new(struct tt_scan *scan, uint64_t count, uint64_t until);
const struct tt_item *api_newest_next(struct api_newest *newest); /* NULL at the end */
/* The last one that was given is one too many: the next request begins with it. */
bool api_newest_is_over(const struct api_newest *newest);
void api_newest_free(struct api_newest *newest); /* NULL is fine */

#endif
