/* An edit of a Stack: most of its resources are as they were.
 *
 * To the Stack as an object its resources are items of a list that is replaced as a whole, and each
 * is decoded, given defaults and validated by itself. So what merging, validating and comparing say
 * of two Stacks they say as well when both lack the items that are the same: they are pared.
 * Ownership: the result lies in the wish's arena. Thread: that of the arena. Errors: TT_ETOOLARGE.
 */
#ifndef MODEL_STACK_EDIT_H
#define MODEL_STACK_EDIT_H

#include "model/stack/graph.h"

/* What a pared Stack does not say; all is borrowed. */
struct tt_stack_edit {
    const struct tt_graph *graph; /* of the spec as it is going to be */
    yyjson_val *outputs;          /* of that spec; may be NULL */
};

/* Takes out of wish the resources that stored has as well, and makes *ret_old of stored without
 * them; but for one, whose name is *ret_kept. Nothing is touched where that would hide a
 * difference: resources have changed places, or one of the two has no list. */
int tt_edit_pare(const struct tt_object *wish, yyjson_val *stored, struct tt_object *ret_old,
                 struct tt_str *ret_kept, struct tt_err *err) TT_MUST_USE;
/* For tt_graph_check: which objects of `after` are not in `before` as they are now. stack, before:
 * both whole or both pared; after: whole. In the arena; NULL: it cannot be told. */
const bool *tt_edit_find(const struct tt_object *stack, const struct tt_graph *before,
                         const struct tt_graph *after, struct tt_arena *arena) TT_MUST_USE;

#endif
