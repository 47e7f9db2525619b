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
/* Returns the type of the values that the OpenAPI `schema` of a custom resource allows. With
 * `is_resource`, they also have an apiVersion, a kind and metadata. Returns dyn if the arena is
 * full. */
const struct tt_cel_decl *tt_schema_cel_type(struct tt_arena *arena, yyjson_mut_val *schema,
                                             bool is_resource);
/* Returns the type of a kind's objects as admission policies see them, in which times and
 * quantities are strings. Returns dyn if the arena is full. */
const struct tt_cel_decl *tt_kind_cel_type(struct tt_arena *arena, const struct tt_type *type);
/* Returns how many values of `schema` fit in one request. */
uint64_t tt_schema_cel_fit(yyjson_mut_val *schema);

#endif
