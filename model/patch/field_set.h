/* Sets of fields, kept in the notation of metadata.managedFields (FieldsV1):
 *
 *   {"f:spec": {"f:ports": {"k:{\"port\":80}": {".": {}, "f:name": {}}}}}
 * f: is a member, k: an item of a list by its keys, v: an item of a list that is a set. {} or a "."
 * inside says that the field itself belongs to the set, not only some that lie below it. What
 * counts as one value (atomic lists and maps) the schema says; without one, lists do.
 * Ownership: sets and values live in the context's document. Thread: one. Errors: the context's
 * `is_full` (no memory, or too many members and items to compare) and `fault` (a list item without
 * its keys, or one that is there twice): look at them at the end. Recursion follows documents, 64
 * levels. */
#ifndef MODEL_PATCH_FIELD_SET_H
#define MODEL_PATCH_FIELD_SET_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

struct kinds_fields {
    yyjson_mut_doc *doc;    /* where everything new is made; borrowed */
    struct tt_arena *arena; /* of doc */
    size_t steps;           /* that look-ups may have taken so far */
    bool is_full;           /* what came out is incomplete */
    const char *fault;      /* what is wrong with a list, in the arena; NULL: nothing */
};
/* Where a value stands; zero: nothing is known about it. */
struct kinds_place {
    const struct tt_type *type;   /* of the value */
    const struct tt_field *field; /* the member it is; NULL at the root and in lists and maps */
};
enum kinds_difference { KINDS_CHANGED = 1, KINDS_ADDED = 2 }; /* flags */

/* All fields of a value; NULL for an empty list that has items of its own. */
yyjson_mut_val *kinds_fields_of(struct kinds_fields *ctx, struct kinds_place at,
                                yyjson_mut_val *val) TT_MUST_USE;
/* Fields of `now` that have another value in `was` (CHANGED) or none (ADDED); NULL: none. */
yyjson_mut_val *kinds_fields_differ(struct kinds_fields *ctx, struct kinds_place at,
                                    yyjson_mut_val *const was_now[2],
                                    unsigned differences) TT_MUST_USE;
/* Puts what `wish` says into live, a value of ctx->doc that is an object. */
void kinds_fields_merge(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                        yyjson_mut_val *wish);
/* Removes from live the fields of `dropped` that `kept` does not hold (NULL: it holds none). */
void kinds_fields_prune(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                        yyjson_mut_val *const dropped_kept[2]);

/* set becomes set ∪ more. */
void kinds_fields_unite(struct kinds_fields *ctx, yyjson_mut_val *set, yyjson_mut_val *more);
/* set loses `less` and all that lies below its fields; NULL: nothing. */
void kinds_fields_subtract(yyjson_mut_val *set, yyjson_mut_val *less);

#endif
