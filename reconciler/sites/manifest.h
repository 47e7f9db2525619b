/* Derives the manifest that a site receives from an object of the hub.
 *
 * Ownership: results are allocated in the given document or arena.
 * Thread: the document's.
 * Errors: NULL if the arena is full. */
#ifndef RECONCILER_SITES_MANIFEST_H
#define RECONCILER_SITES_MANIFEST_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

/* Returns a copy of the object without its status, the hub's metadata, and the values that each
 * cluster allocates itself, such as cluster IPs. `is_literal` means that the object has never been
 * stored, so that a user wrote all of its fields. */
yyjson_mut_val *placement_manifest(yyjson_mut_doc *doc, yyjson_val *object, bool is_literal);
/* Returns an immutable copy of `value`. */
yyjson_val *placement_freeze(struct tt_arena *arena, yyjson_mut_val *value);
/* Returns the kind's tt_placed_type. */
const char *placement_type(struct tt_arena *arena, const struct tt_kind *kind);

#endif
