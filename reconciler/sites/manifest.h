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
 * cluster allocates itself, such as cluster IPs. Also omits a Stack's spec.suspend, a Job's TTL,
 * a Secret's version history, and the restart annotations of a workload that the hub restarts.
 * Keeps node ports and a Pod's nodeName only if the last-applied annotation has them or
 * `is_literal` is set, which means that the object was never stored, so a user wrote all fields. */
yyjson_mut_val *placement_manifest(yyjson_mut_doc *doc, yyjson_val *object, bool is_literal);
/* Returns an immutable copy of `value`. */
yyjson_val *placement_freeze(struct tt_arena *arena, yyjson_mut_val *value);
/* Returns the word that identifies the kind in Delivery names (tt_placed_type), such as
 * "deployments" or "widgets--example-com". */
const char *placement_type(struct tt_arena *arena, const struct tt_kind *kind);

#endif
