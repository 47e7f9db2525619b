/* Validates values against the OpenAPI v3 schemas of CustomResourceDefinitions.
 * Validation has a cost budget that includes regex steps. A value that needs more than
 * SCHEMA_WORK_MAX steps is rejected, so that no schema can stall a server.
 *
 * Ownership: borrows everything.
 * Thread: that of the causes' arena; schemas are only read.
 * Errors: reported as causes, in Kubernetes' wording. */
#ifndef MODEL_CRD_VALIDATE_H
#define MODEL_CRD_VALIDATE_H

#include "lib/json/json.h"

enum { SCHEMA_WORK_MAX = 2 << 20 };

/* Reports whether val matches the OpenAPI schema, and adds causes if it does not. Does not evaluate
 * CEL rules. path locates val and is NULL for a whole object. Deducts the steps used from the cost
 * budget *work; if that reaches 0, adds a cause and returns false. old is the stored value or
 * NULL; parts of val that equal their counterpart in it are accepted (validation ratcheting). */
bool schema_value_check(struct tt_issues *causes, yyjson_mut_val *schema, yyjson_mut_val *val,
                        yyjson_mut_val *old, const struct tt_field_path *path, uint64_t *work);
/* Reports whether val has the schema type integer, and sets *ret to its value. As in Kubernetes,
 * that is an int64, or another form such as 3.0 up to 2^53. */
bool schema_integer(yyjson_mut_val *val, int64_t *ret);
/* Returns the steps that one traversal of val costs: 1 for each value and each 64 bytes of text. */
uint64_t schema_weight(yyjson_mut_val *val);
/* Returns the field `name` of the old object that `at` iterates over, or NULL. Tries the next field
 * first, because the order is usually the same. Deducts the steps used from *work. */
yyjson_mut_val *schema_old_field(yyjson_mut_obj_iter *at, struct tt_str name, uint64_t *work);
/* Returns the item of the old list that `at` iterates over whose `keys` equal those of `item`, or
 * NULL. If `keys` is NULL, compares whole items. Starts after the previous match. Deducts the steps
 * used from *work. */
yyjson_mut_val *schema_old_item(yyjson_mut_arr_iter *at, yyjson_mut_val *item, yyjson_mut_val *keys,
                                uint64_t *work);

#endif
