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

/* Merges next into live, a value of doc. The result borrows strings from next, which must live as
 * long as doc. last may be NULL. type is NULL for a kind without a built-in schema, whose lists are
 * replaced. */
int tt_applied_merge(const struct tt_type *type, yyjson_mut_doc *doc, yyjson_mut_val *live,
                     yyjson_mut_val *last, yyjson_mut_val *next, struct tt_err *err) TT_MUST_USE;
/* Sets the annotation of object to the object without it, and converts the object to the current
 * spelling. The annotation uses the stored spelling, so a rename does not change it (renames.h). */
int tt_applied_set(yyjson_mut_doc *doc, yyjson_mut_val *object, struct tt_err *err) TT_MUST_USE;
/* Parses the last-applied annotation of live. *ret is NULL if it is absent or malformed, and may
 * borrow strings from live. */
void tt_applied_get(struct tt_arena *arena, yyjson_mut_val *live, yyjson_mut_val **ret);

#endif
