/* Reads and sets the status conditions of an object that is being written.
 *
 * Ownership: borrows; values are copied into the object's document.
 * Thread: the document's.
 * Errors: false if the arena is full. */
#ifndef MODEL_OBJECT_CONDITION_H
#define MODEL_OBJECT_CONDITION_H

#include "model/object/object.h"

/* Returns the entry of status.conditions with this type in a parsed object, or NULL. */
yyjson_val *tt_condition_find(yyjson_val *root, const char *type);
/* Returns the condition with this type in a status that was parsed without its object, or NULL. */
yyjson_val *tt_condition_find_in_status(yyjson_val *status, const char *type);
/* Returns the entry of status.conditions with this type if it has this status, otherwise NULL. */
yyjson_val *tt_condition_with_status(yyjson_val *root, const char *type, const char *status);
/* Reports whether a parsed object has a condition of this type with the status "True". */
bool tt_condition_is_true(yyjson_val *root, const char *type);

/* Returns the entry of status.conditions with this type, or NULL. */
yyjson_mut_val *tt_object_condition(const struct tt_object *object, const char *type);
/* A condition to write into status.conditions. All strings are borrowed. */
struct tt_condition {
    const char *type;      /* CamelCase; identifies the condition */
    const char *status;    /* "True", "False", "Unknown" */
    const char *reason;    /* CamelCase */
    struct tt_str message; /* human-readable; may be empty */
};
/* Sets the status, reason and message of the condition of this type in status.conditions, and
 * appends the condition if it is missing. Sets lastTransitionTime to now_ms (Unix time in
 * milliseconds) only if the condition is new or its status changes. With with_update_time, also
 * sets lastUpdateTime if any of the three changes. Returns false if the arena is full. */
bool tt_object_set_condition(struct tt_object *object, const struct tt_condition *condition,
                             uint64_t now_ms, bool with_update_time) TT_MUST_USE;
/* Removes the condition of this type, if present, and status.conditions if it is then empty. */
void tt_object_remove_condition(struct tt_object *object, const char *type);

#endif
