/* Field sets in the notation of metadata.managedFields (FieldsV1):
 *   {"f:spec": {"f:ports": {"k:{\"port\":80}": {".": {}, "f:name": {}}}}}
 * f: is a member, k: is a list item identified by its keys, and v: is an item of a set. {} or a "."
 * entry means that the field itself is in the set, and not only its children. The schema defines
 * which lists and maps are atomic; without a schema, lists are. Recursion follows the documents,
 * which have at most 64 levels.
 *
 * Ownership: sets and values live in the context's document.
 * Thread: one.
 * Errors: check the context when done. `is_full` means out of memory or too many comparisons;
 * `error` describes a list item with missing or duplicate keys. */
#ifndef MODEL_PATCH_FIELD_SET_H
#define MODEL_PATCH_FIELD_SET_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

struct kinds_fields {
    yyjson_mut_doc *doc;    /* borrowed; owns all new values */
    struct tt_arena *arena; /* the arena of doc */
    size_t steps;           /* upper bound of lookup steps so far */
    size_t excess_steps;    /* those in the larger of two objects; limited separately */
    bool is_full;           /* the result is incomplete */
    const char *error;      /* list error, in the arena; NULL: none */
};
/* The position of a value in the schema. All zero if it is unknown. */
struct kinds_place {
    const struct tt_type *type;
    const struct tt_field *field; /* NULL at the root and for list and map items */
};
enum kinds_difference { KINDS_CHANGED = 1, KINDS_ADDED = 2 }; /* flags */

/* Returns the set of all fields in `val`, in managedFields (FieldsV1) notation, or NULL for an
 * empty non-atomic list. `at` is the value's position in the schema. Sets ctx->error if a list item
 * has a missing or duplicate key. */
yyjson_mut_val *kinds_fields_of(struct kinds_fields *ctx, struct kinds_place at,
                                yyjson_mut_val *val) TT_MUST_USE;
/* Compares the old value was_now[0] with the new value was_now[1]. Returns the FieldsV1 set of the
 * fields that changed (KINDS_CHANGED) or were added (KINDS_ADDED), as selected by `differences`, or
 * NULL if there are none. Removed fields are not reported; swap the values and pass KINDS_ADDED to
 * find them. */
yyjson_mut_val *kinds_fields_differ(struct kinds_fields *ctx, struct kinds_place at,
                                    yyjson_mut_val *const was_now[2],
                                    unsigned differences) TT_MUST_USE;
/* Merges the fields of `desired` into `live` in place, by the rules of server-side apply: objects
 * by member, non-atomic lists by key, and other values are replaced. Keeps fields that `desired`
 * lacks and does not check ownership. `live` must be an object in ctx->doc, and `at` is its
 * position in the schema. */
void kinds_fields_merge(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                        yyjson_mut_val *desired);
/* Returns the name of a member of the object `val`, at any depth, that kinds_fields_merge would
 * replace as a whole because it is an atomic list or map. Returns "" if there is none. */
struct tt_str kinds_fields_atomic(struct kinds_place at, yyjson_mut_val *val);
/* Removes from the object `live` the fields that are in the FieldsV1 set dropped_kept[0] but not in
 * the set dropped_kept[1]. Either set may be NULL. A list item, or a struct below the top level, is
 * removed whole, including fields that the set does not name. Maps and non-atomic lists are pruned
 * by entry, and removed if they become empty and are not in dropped_kept[1]. */
void kinds_fields_prune(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                        yyjson_mut_val *const dropped_kept[2]);

/* Adds the fields of `more` to `set`. Both are field sets in managedFields (FieldsV1) notation. */
void kinds_fields_union(struct kinds_fields *ctx, yyjson_mut_val *set, yyjson_mut_val *more);
/* Removes the fields of `less` from `set`, in place, and the parents that become empty. A leaf ({})
 * of `less` also removes all children of that field. Both are field sets in managedFields
 * (FieldsV1) notation; `less` may be NULL. */
void kinds_fields_subtract(yyjson_mut_val *set, yyjson_mut_val *less);

#endif
