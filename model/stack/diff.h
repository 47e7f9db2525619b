/* What differs between two objects, field by field, for people and programs to read.
 *
 * Items of lists are named by their key where the kind says which (containers[web]), else by their
 * place. What the system keeps for itself is left out: status, identity, what apply remembers. The
 * values of Secrets are never shown, nor the parameters that go into them. Ownership: results lie
 * in the document given. Thread: that of the document. Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_DIFF_H
#define MODEL_STACK_DIFF_H

#include "model/object/object.h"

enum { TT_DIFF_FIELDS_MAX = 2000 }; /* of one object; what is beyond is counted */
enum { TT_DIFF_HASH_TEXT_SIZE = 65 };

struct tt_diff {
    const struct tt_kind *kind; /* borrowed */
    yyjson_mut_val *before;     /* NULL: a new object */
    yyjson_mut_val *after;      /* as it is going to be */
    yyjson_mut_val *secrets;    /* members: names of spec.parameters that are not shown; or NULL */
    uint64_t revision;          /* of before: in the hash it stands for what is not shown */
    size_t count;               /* result: all that differ, listed or not */
    char more_hash[TT_DIFF_HASH_TEXT_SIZE]; /* result: of those that are not listed; "": all are */
};
/* Appends {"path", "before", "after"} to list, a value of doc, for each field; "unknown" in place
 * of "after" for a value that is not there yet, "isSecret" in place of both for one that is not
 * shown.
 */
int tt_diff(struct tt_diff *diff, yyjson_mut_doc *doc, yyjson_mut_val *list,
            struct tt_err *err) TT_MUST_USE;

#endif
