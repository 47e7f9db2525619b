/* Records which replacements the Approval of a commit covers (ADR 0712). The GitRepository
 * controller writes the record on its Stacks, and the Stack controller checks it.
 *
 * The record is a store revision, followed by a space and a hash for each object. The hash "*"
 * matches every object. An object that was created after the revision is never covered.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_STACK_POLICY_APPROVAL_H
#define MODEL_STACK_POLICY_APPROVAL_H

#include "model/stack/change.h"

#define TT_APPROVED_REPLACEMENTS "delivery.tutti.dev/approved-replacements"

enum { TT_REPLACEMENTS_SIZE_MAX = 8 << 10 };

/* The hashes of a record. Zero is the empty list. */
struct tt_replacements {
    char text[TT_REPLACEMENTS_SIZE_MAX];
};

/* Reports whether a GitRepository replaces objects of the kind only with an Approval. */
bool tt_replacement_needs_approval(const struct tt_kind *kind);
/* Adds an object to the list. A list that overflows matches every object. */
void tt_replacements_add(struct tt_replacements *list, struct tt_str kind, struct tt_str ns,
                         struct tt_str name);
/* Reports whether `record` covers the stored object of the change. */
bool tt_replacements_cover(struct tt_str record, const struct tt_stack_change *change);

#endif
