/* The three-way merge of apply: what the manifest says now, what it said last time, what is there.
 *
 *   fields of the manifest win; fields it had last time and has no more go; all else stays
 * Lists follow the schema of the kind: merged by their key (containers by name), as sets, or as a
 * whole. The last manifest is kept in the annotation kubectl uses, in kubectl's form, so that both
 * tools can take turns. One over 256 KiB is kept as its hash: then it counts as having said all
 * that is there, so that nothing stays but labels, annotations and what the server adds. Ownership:
 * values live in the documents' arenas. Thread: one. Errors: TT_ETOOLARGE when an arena is full. */
#ifndef MODEL_PATCH_THREE_WAY_H
#define MODEL_PATCH_THREE_WAY_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

#define TT_LAST_APPLIED "kubectl.kubernetes.io/last-applied-configuration"
/* The annotation that names the Stack whose resource the object is: <namespace>/<name>. */
#define TT_STACK_MARK "infra.tutti.dev/stack"

/* Changes live (a value of doc) to what it should be: with strings of next, which has to live as
 * long as doc. last may be NULL; type NULL: a kind without a built-in schema, whose lists are
 * replaced as a whole. */
int tt_applied_merge(const struct tt_type *type, yyjson_mut_doc *doc, yyjson_mut_val *live,
                     yyjson_mut_val *last, yyjson_mut_val *next, struct tt_err *err) TT_MUST_USE;
/* Sets the annotation of object to the object without it, and converts the object to the current
 * spelling. The annotation uses the stored spelling, so a rename does not change it (renames.h). */
int tt_applied_set(yyjson_mut_doc *doc, yyjson_mut_val *object, struct tt_err *err) TT_MUST_USE;
/* What the annotation of live holds; *ret is NULL when there is none or it is not readable. It may
 * borrow strings of live. */
void tt_applied_get(struct tt_arena *arena, yyjson_mut_val *live, yyjson_mut_val **ret);

#endif
