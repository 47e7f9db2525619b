/* Counts the stored objects of a resource without reading them.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef API_ADMISSION_COUNT_H
#define API_ADMISSION_COUNT_H

#include "model/object/keys.h"
#include "store/version.h"

/* Returns the number of objects of list->resource in list->ns, or in all namespaces if that is
 * empty. Returns 0 if `list` has no valid key, because no such object can be stored. */
uint64_t tt_object_count(const struct tt_version *version, const struct tt_object_ref *list);

#endif
