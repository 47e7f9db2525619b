/* The three-way merge of client-side apply, between the new manifest, the last applied manifest and
 * the live object. Fields in the new manifest win, fields removed from it since the last apply are
 * deleted, and all others are kept.
 * Lists are merged by key (containers by name), merged as sets or replaced, as the schema
 * specifies. The last manifest is stored in kubectl's annotation and format, so both tools can be
 * used in turn. A manifest over 256 KiB is stored as its hash and is then assumed to have specified
 * every live field, so only labels, annotations and server-added fields are kept.
 *
 * Ownership: values live in the documents' arenas.
 * Thread: one.
 * Errors: TT_ETOOLARGE if an arena is full. */
#ifndef MODEL_PATCH_THREE_WAY_H
#define MODEL_PATCH_THREE_WAY_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

#define TT_LAST_APPLIED "kubectl.kubernetes.io/last-applied-configuration"
/* Annotation that names the Stack that manages the object, as <namespace>/<name>. */
#define TT_STACK_ANNOTATION "infra.tutti.dev/stack"

/* Performs the three-way merge of client-side apply: merges the new manifest `next` into `live`, a
 * value of doc, and deletes the fields removed since the previous manifest `last` (may be NULL).
 * The result borrows strings from next, which must live as long as doc. type is NULL for a kind
 * without a built-in schema, whose lists are replaced. A null in `next` deletes the field. Returns
 * TT_ETOOLARGE if the arena is full; `live` may then be partly
 * merged. */
int tt_applied_merge(const struct tt_type *type, yyjson_mut_doc *doc, yyjson_mut_val *live,
                     yyjson_mut_val *last, yyjson_mut_val *next, struct tt_err *err) TT_MUST_USE;
/* Stores the JSON of `object` in its own last-applied-configuration annotation, excluding that
 * annotation. Above 256 KiB, stores only a hash of the JSON. Renamed fields keep their former names
 * in the annotation, so a rename does not change it, and get their current names in the object
 * (renames.h). */
int tt_applied_set(yyjson_mut_doc *doc, yyjson_mut_val *object, struct tt_err *err) TT_MUST_USE;
/* Parses the last-applied-configuration annotation of `live` into *ret, the previously applied
 * manifest, which may borrow strings from live. If the annotation holds only a hash, *ret is a copy
 * of live without metadata and status. *ret is NULL if the annotation is absent or malformed. */
void tt_applied_get(struct tt_arena *arena, yyjson_mut_val *live, yyjson_mut_val **ret);

#endif
