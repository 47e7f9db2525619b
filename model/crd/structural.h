/* May this schema be used? Schemas of users must be structural: each value has one type, said where
 * it stands, so that unknown fields can be dropped and defaults filled in without trying. Source:
 * Kubernetes' documentation of CustomResourceDefinitions, "Specifying a structural schema".
 *
 * Ownership: borrows everything. Thread: that of the causes' arena. Errors: causes. */
#ifndef MODEL_CRD_STRUCTURAL_H
#define MODEL_CRD_STRUCTURAL_H

#include "lib/json/json.h"

/* path: of the schema, for messages. */
void schema_check(struct tt_issues *causes, yyjson_mut_val *schema,
                  const struct tt_field_path *path);

#endif
