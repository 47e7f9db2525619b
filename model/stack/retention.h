/* What is to stay when it leaves a Stack, as its user has said it last.
 *
 * Rows remember it (inventory.h), as of the spec that the stack's controller has seen. Somebody who
 * says "this stays" in one edit and takes the resource out in the next may be faster, or a spec
 * that has failed may have said it. So the edit that takes a resource out notes on the stack itself
 * what no row says yet: in an annotation, for each such object "retain" or "protect" and its place.
 *
 * Ownership: all lies in the arenas given. Thread: that of the arena. Errors: TT_ETOOLARGE,
 * TT_EFORBIDDEN. */
#ifndef MODEL_STACK_RETENTION_H
#define MODEL_STACK_RETENTION_H

#include "model/stack/inventory.h"

#define TT_STACK_STAYS "infra.tutti.dev/retained"

/* An edit of a stack. */
struct tt_stay_edit {
    struct tt_version *version;    /* borrowed */
    struct tt_arena *arena;        /* borrowed; for what is read meanwhile */
    struct tt_stack_id stack;      /* borrowed */
    const struct tt_graph *before; /* of the spec until now; borrowed */
    bool is_users;                 /* who may not take out what is protected */
    const struct tt_graph *after;  /* of the new one; borrowed; one without parts: it is deleted */
};
/* old, object: the stack before and after, which may be the same; the latter gets the note. */
int tt_stay_note(const struct tt_stay_edit *edit, const struct tt_object *old,
                 struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* An edit that leaves the spec as it is leaves the note, too. */
int tt_stay_keep(const struct tt_object *old, struct tt_object *object,
                 struct tt_err *err) TT_MUST_USE;
/* The same for a stack that is about to be deleted, from its spec; one that cannot be read has made
 * nothing. */
int tt_stay_note_deletion(struct tt_version *version, const struct tt_kinds *kinds,
                          struct tt_object *stack, struct tt_err *err) TT_MUST_USE;
/* Adds to holding what the stack's note says of its object. */
void tt_stay_heed(yyjson_val *stack, struct tt_holding *holding);

#endif
