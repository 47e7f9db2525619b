/* Computes a field-by-field diff of two objects, for users and clients.
 *
 * List items are identified by their key if the schema defines one (containers[web]), otherwise by
 * index. System-managed fields are omitted: status, identity, finalizers, managedFields, and the
 * last-applied and Stack annotations. Secret values, and the parameters used in them, are never
 * shown.
 *
 * Ownership: results are allocated in the given document.
 * Thread: the document's.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_DIFF_H
#define MODEL_STACK_DIFF_H

#include "model/object/object.h"

enum { TT_DIFF_FIELDS_MAX = 2000 }; /* per object; further fields are only counted */
enum { TT_DIFF_HASH_TEXT_SIZE = 65 };

struct tt_diff {
    const struct tt_kind *kind;             /* borrowed */
    yyjson_mut_val *before;                 /* NULL for a new object */
    yyjson_mut_val *after;                  /* the planned object */
    yyjson_mut_val *secrets;                /* its keys name the hidden spec.parameters; or NULL */
    uint64_t revision;                      /* of `before`; hashed in place of hidden values */
    size_t count;                           /* result: differing fields, listed or not */
    char more_hash[TT_DIFF_HASH_TEXT_SIZE]; /* result: hash of the unlisted fields, or "" */
};
/* Compares diff->before with diff->after, and appends {"path", "before", "after"} to `list`, which
 * belongs to `doc`, for each of the first TT_DIFF_FIELDS_MAX differing fields. "unknown" replaces
 * "after" for a value known after apply, and "isSecret" replaces both for a hidden value. Sets
 * diff->count and diff->more_hash. Skips the system-managed fields listed above. Hides a Secret's
 * values outside metadata, and the parameters named in diff->secrets. */
int tt_diff(struct tt_diff *diff, yyjson_mut_doc *doc, yyjson_mut_val *list,
            struct tt_err *err) TT_MUST_USE;

#endif
