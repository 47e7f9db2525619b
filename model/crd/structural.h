/* Validates CRD schemas. A schema must be structural: every value has one type, declared at its own
 * node, so that pruning and defaulting are unambiguous. Source: "Specifying a structural schema" in
 * the Kubernetes documentation.
 *
 * Ownership: borrows everything.
 * Thread: that of the causes' arena.
 * Errors: reported as causes. */
#ifndef MODEL_CRD_STRUCTURAL_H
#define MODEL_CRD_STRUCTURAL_H

#include "lib/json/json.h"

/* Checks that the root schema of a CRD is a valid structural schema, and adds a cause for each
 * error, up to the issue limit. Checks nothing else if the root's type is not object, and checks
 * defaults only while `causes` is empty. path locates the schema in messages. */
void schema_check(struct tt_issues *causes, yyjson_mut_val *schema,
                  const struct tt_field_path *path);
/* Checks that `schema`, whose root may have any type, is a valid structural schema, and adds a
 * cause for each error. Deducts the cost from the budget *work. CEL rules that use oldSelf are
 * errors. Assumes nothing about the schema's author, so the size of the schema adds to the cost
 * of its rules. */
void schema_check_field(struct tt_issues *causes, yyjson_mut_val *schema,
                        const struct tt_field_path *path, uint64_t *work);

#endif
