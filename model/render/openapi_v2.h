/* Reduces the schema of a custom resource to what OpenAPI v2 can express.
 *
 * Ownership: the result lives in the arena.
 * Thread: any.
 * Errors: NULL if the arena is full. */
#ifndef MODEL_RENDER_OPENAPI_V2_H
#define MODEL_RENDER_OPENAPI_V2_H

#include "lib/json/json.h"

/* Returns a copy of `schema` that accepts at least the same values. Clients validate with it, so a
 * nullable value, or one that preserves unknown fields, loses its type and structure. */
yyjson_mut_val *tt_openapi_v2_schema(struct tt_arena *arena, yyjson_mut_val *schema);

#endif
