/* The simple JSONPaths of printer columns and scales: .spec.size,
 * .status.conditions[?(@.type=="Ready")] .status, .items[0], ['a.b'], with a backslash before dots
 * that belong to a name.
 *
 * Ownership: borrows everything. Thread: any. Errors: none; what is not there is NULL. */
#ifndef MODEL_CRD_JSON_PATH_H
#define MODEL_CRD_JSON_PATH_H

#include <yyjson.h>

#include "base/str.h"

/* The first value that the path leads to. */
yyjson_val *json_path_find(yyjson_val *root, struct tt_str path);
bool json_path_is_valid(struct tt_str path);

#endif
