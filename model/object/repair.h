/* The annotation that requests a single repair of drift, whatever the object's driftPolicy.
 *
 * On the object of an external resource, its value is the status.drift.since of the drift to
 * repair, so it has no effect on later drift. On a Stack, its value lists the reviewed changes of a
 * plan, as in {"revision":7,"resources":{"db":"replace"}}, or is "true" for any drift. The
 * controller removes it once no repair is left.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_REPAIR_H
#define MODEL_OBJECT_REPAIR_H

#include "lib/json/json.h"

#define TT_REPAIR_ANNOTATION "infra.tutti.dev/repair"

/* Returns the value of the object's annotation, or an empty string. */
static inline struct tt_str tt_repair_request(yyjson_val *root)
{
    return tt_json_str_of(
        yyjson_obj_get(tt_json_get(root, "metadata.annotations"), TT_REPAIR_ANNOTATION));
}

/* Reports whether the object's annotation requests a repair of its current drift. */
static inline bool tt_repair_is_requested(yyjson_val *root)
{
    struct tt_str value = tt_repair_request(root);
    if (value.len == 0) {
        return false;
    }
    return tt_str_eq_c(value, "true") || value.ptr[0] == '{'
               ? tt_str_eq_c(tt_json_get_str(root, "kind"), "Stack")
               : tt_str_eq(value, tt_json_get_str(root, "status.drift.since"));
}

#endif
