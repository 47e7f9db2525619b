/* Values against the schemas that users write for their own kinds (the OpenAPI v3 schemas of
 * CustomResourceDefinitions), in Kubernetes' words.
 *
 * The work is counted, steps of patterns included: a value whose check would take more than
 * SCHEMA_WORK_MAX is refused, so that no schema can hold up a server.
 * Ownership: borrows everything. Thread: that of the causes' arena; schemas are only read. Errors:
 * causes. */
#ifndef MODEL_CRD_VALIDATE_H
#define MODEL_CRD_VALIDATE_H

#include "lib/json/json.h"

enum { SCHEMA_WORK_MAX = 2 << 20 };

/* True: the value is as the schema demands; else causes say what is wrong. path: of the value, NULL
 * for a whole object. work: what is left of it. */
bool schema_value_check(struct tt_issues *causes, yyjson_mut_val *schema, yyjson_mut_val *val,
                        const struct tt_field_path *path, uint64_t *work);

#endif
