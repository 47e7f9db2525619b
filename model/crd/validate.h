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
 * budget *work; if that reaches 0, adds a cause and returns false. */
bool schema_value_check(struct tt_issues *causes, yyjson_mut_val *schema, yyjson_mut_val *val,
                        const struct tt_field_path *path, uint64_t *work);

#endif
