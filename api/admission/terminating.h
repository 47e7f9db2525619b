/* Reads whether a namespace is being deleted, without parsing it.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef API_ADMISSION_TERMINATING_H
#define API_ADMISSION_TERMINATING_H

#include "base/mem.h"
#include "lib/json/find.h"
#include "store/version.h"

/* Reports whether the namespace exists and has a deletionTimestamp. */
static inline bool tt_namespace_is_terminating(const struct tt_version *version, struct tt_str ns)
{
    TT_AUTO_FREE char *key = tt_xasprintf("o/core/namespaces//%.*s", TT_STR_ARG(ns));
    const struct tt_item *item = tt_version_get(version, tt_str_c(key));
    const struct tt_str field = TT_STR("deletionTimestamp");
    return item != NULL && tt_json_find_str(item->value.bytes, TT_STR("metadata"), field).len > 0;
}

#endif
