/* CEL as Kubernetes objects use it: lib/cel with the quantity and format libraries, which share
 * their parsers with schema validation, and the static types of kinds.
 *
 * Ownership: results live in the arena and borrow from the arguments.
 * Thread: any.
 * Errors: as in lib/cel/cel.h. */
#ifndef MODEL_SCHEMA_CEL_H
#define MODEL_SCHEMA_CEL_H

#include "lib/cel/check.h"
#include "model/schema/schema.h"

/* Compiles like tt_cel_compile, and also allows the quantity and format libraries. */
int tt_schema_cel_compile(struct tt_arena *arena, struct tt_str text,
                          const struct tt_cel_names *names, struct tt_cel **ret_cel,
                          struct tt_err *err) TT_MUST_USE;
/* Returns the static CEL type of the values that the OpenAPI `schema` of a custom resource allows.
 * With `is_resource`, they also have an apiVersion, a kind and metadata. Returns NULL, which stands
 * for dyn, if the schema has no single type or the arena is full. */
const struct tt_cel_decl *tt_schema_cel_type(struct tt_arena *arena, yyjson_mut_val *schema,
                                             bool is_resource);
/* Returns the static CEL type of a kind's objects as admission policies see them, in which times,
 * durations, quantities and bytes are strings. Returns NULL, which stands for dyn, for a number, an
 * int-or-string or arbitrary JSON, or if the arena is full. */
const struct tt_cel_decl *tt_kind_cel_type(struct tt_arena *arena, const struct tt_type *type);
/* Returns an upper bound on the number of values of `schema` in one request: 3 MiB divided by the
 * minimum JSON size of such a value with its separator. */
uint64_t tt_schema_cel_fit(yyjson_mut_val *schema);

#endif
