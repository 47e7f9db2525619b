/* Trims an edited Stack to the resources that changed.
 *
 * spec.resources is an atomic list whose items are decoded, defaulted and validated independently.
 * Merging, validating and comparing two Stacks therefore gives the same result when the items
 * common to both are removed ("trimmed").
 *
 * Ownership: results are allocated in the desired object's arena.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_EDIT_H
#define MODEL_STACK_EDIT_H

#include "model/stack/graph.h"

/* The full content of a trimmed Stack; borrowed. */
struct tt_stack_edit {
    const struct tt_graph *graph; /* of the new spec */
    yyjson_val *outputs;          /* of the new spec; may be NULL */
};

/* Removes the unchanged items of spec.resources from the Stack `desired`, to make comparing
 * cheaper, and sets *ret_old to the Stack `stored` without them. One of them is kept in both; its
 * name is *ret_kept. Does nothing if that would hide a difference: when resources were reordered or
 * either list is empty. */
int tt_edit_trim(const struct tt_object *desired, yyjson_val *stored, struct tt_object *ret_old,
                 struct tt_str *ret_kept, struct tt_err *err) TT_MUST_USE;
/* Returns one flag per resource of the graph `after`, true if its object is new or changed since
 * the graph `before`, for tt_graph_check. The edited `stack` and `before` either both include or
 * both omit the unchanged resources; `after` has all. The array is in the arena, or NULL if it
 * cannot be determined. */
const bool *tt_edit_find(const struct tt_object *stack, const struct tt_graph *before,
                         const struct tt_graph *after, struct tt_arena *arena) TT_MUST_USE;

#endif
