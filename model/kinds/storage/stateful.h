/* Classifies objects by what their deletion loses, for all safeguards against data loss.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_STORAGE_STATEFUL_H
#define MODEL_KINDS_STORAGE_STATEFUL_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

/* Reports whether deleting the object may delete data, such as a disk, a bucket or a history.
 * A custom resource may, and so may an object of an unknown kind (`kind` is NULL). */
bool tt_object_is_stateful(const struct tt_kind *kind, yyjson_val *object);
/* Reports whether the kind is not stateful, but a deletion removes something that clients use from
 * an external system, such as a DNS record or a credential. */
bool tt_kind_has_external_state(const struct tt_kind *kind);
/* Returns why a Stack must not replace the stored object, as text that follows a list of fields, or
 * NULL. Its deletion would cascade to data that no plan lists (ADR 0703). */
const char *tt_object_replacement_hazard(const struct tt_kind *kind, yyjson_val *stored);
/* Reports whether objects of the resource type only grant access or run work. Their deletion loses
 * nothing, even if no manifest describes them. */
bool tt_resource_is_disposable(struct tt_str group, struct tt_str plural);

#endif
