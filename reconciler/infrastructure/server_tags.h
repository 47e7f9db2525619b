/* Compares the desired, applied and observed tags of a Server. Each is a JSON object or NULL.
 *
 * Ownership: borrows all arguments.
 * Thread: the reconciling thread.
 * Errors: see each function. */
#ifndef RECONCILER_INFRASTRUCTURE_SERVER_TAGS_H
#define RECONCILER_INFRASTRUCTURE_SERVER_TAGS_H

#include "reconciler/engine/drift.h"

/* Reports whether the Server's spec has exactly the applied tags. */
bool server_tags_are_applied(const struct tt_view *server, yyjson_val *applied);
/* Adds to `drift` the applied tags that were observed with another value. Adds nothing unless
 * `observed` is an object. Returns false if the size limit is exceeded. */
bool server_tags_compare(struct tt_pass *pass, yyjson_val *applied, yyjson_val *observed,
                         struct tt_drift *drift) TT_MUST_USE;

#endif
