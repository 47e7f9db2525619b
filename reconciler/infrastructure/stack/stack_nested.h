/* Orders the replacements of managed resources across nested Stacks. The outermost Stack (the root)
 * plans all of them (stack_replace.c), orders the deletions (stack_order.h) and then:
 *
 *   holds each affected nested Stack → deletes the old objects, dependents first → applies its spec
 *
 * A held Stack changes nothing, because it would recreate its objects from the old parameters. Its
 * parent resumes it once it has its new parameters.
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. A function without an error result sets *stack->has_failed_read if a parent
 * Stack or a row does not fit in the pass's arena. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_NESTED_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_NESTED_H

#include "reconciler/infrastructure/stack/stack_replace.h"

enum { STACK_NESTING_MAX = 8 };

bool stack_is_stack(const struct tt_object_ref *ref);
/* Loads the Stack that the owner annotation of `nested` names into *ret_parent. Returns false if
 * there is no such annotation, or if that Stack is missing or unreadable. */
bool stack_get_parent(const struct stack_pass *stack, const struct tt_view *nested,
                      struct tt_view *ret_parent);
/* A search through the inventory of a nested Stack, which may descend into further Stacks. */
struct stack_search {
    const char *name; /* unique */
    bool (*run)(const struct stack_pass *stack, const struct tt_object_ref *ref, unsigned depth);
};
/* Returns the result of search->run, which it calls once per Stack and depth in a pass. A row
 * remains when its object gets another owner, so any number of inventories can list one Stack. */
bool stack_search(const struct stack_pass *stack, const struct stack_search *search,
                  const struct tt_object_ref *ref, unsigned depth);
/* Reports whether a managed resource of the graph, or of a Stack nested in it at any depth, has a
 * spec.replace that is or may evaluate to WhenNeeded. */
bool stack_allows_replacements(const struct tt_graph *graph);
/* Returns the row of the Stack `id` in STACK_REPLACEMENTS_TABLE, or NULL. */
yyjson_val *stack_replacements_row(const struct stack_pass *stack, const struct tt_stack_id *id);
/* Adds the write of the Stack's row in STACK_REPLACEMENTS_TABLE unless it is up to date. Sets
 * *ret_written if the row differs, and never clears it. Returns TT_EBUSY if the pass is full. */
int stack_put_replacements(struct stack_pass *stack, const struct tt_stack_id *id,
                           yyjson_mut_val *row, bool *ret_written, struct tt_err *err) TT_MUST_USE;
/* Reports whether this Stack's direct parent has a row in STACK_REPLACEMENTS_TABLE, which means
 * that an outer Stack plans the replacements and performs the deletions. */
bool stack_has_planning_parent(const struct stack_pass *stack);
/* Reports whether this Stack is nested and the root has yet to plan its newest spec. Returns false
 * if the root has no row in STACK_REPLACEMENTS_TABLE. */
bool stack_root_is_planning(struct stack_pass *stack);
/* Reports whether the nested Stack `ref`, or one below it, still has an object that the root must
 * delete before its replacement is created. Pass 0 for `depth`, which bounds the recursion. Returns
 * false if the inventory is unreadable. */
bool stack_awaits_root(const struct stack_pass *stack, const struct tt_object_ref *ref,
                       unsigned depth);
/* Reports whether this Stack must change nothing while the root deletes objects: its row in
 * STACK_REPLACEMENTS_TABLE has the member "held", and its parent exists. */
bool stack_is_held(const struct stack_pass *stack);
/* Adds the write that removes "held" from the row of the nested Stack `ref`, so that it applies its
 * spec again. Does nothing if it is not held. Returns TT_EBUSY if the pass is full. */
int stack_resume(struct stack_pass *stack, const struct tt_object_ref *ref,
                 struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of the objects of the highest level that still has any in `deletions`, a list
 * of {namespace, stack, resource, created, level}. Sets *ret_progress to a message, or to "" once
 * no object of any level remains. Returns TT_EBUSY if the pass is full. */
int stack_tear_down(struct stack_pass *stack, yyjson_val *deletions, struct tt_str *ret_progress,
                    struct tt_err *err) TT_MUST_USE;
/* Reports whether a resource of an outer Stack may still use this Stack's former objects. Returns
 * false if this Stack is being deleted or has begun pruning. */
bool stack_has_outer_dependents(const struct stack_pass *stack);
/* Returns the text that identifies the Stack's active spec in STACK_REPLACEMENTS_TABLE. It changes
 * when the Stack is recreated, gets a new generation or is rolled back. */
struct tt_str stack_spec_id(const struct stack_pass *stack);
/* Reports whether the outermost Stack wrote this nested Stack's `row` for the spec that it planned
 * last. The decisions of an earlier spec, such as one that was rolled back, must not be applied. */
bool stack_is_from_root(const struct stack_pass *stack, yyjson_val *row);
/* Writes the `row` that holds a nested Stack, and sets *ret_written if it has changed. Also marks
 * that Stack as not ready, so that its parent waits for it even if its parameters stay the same. */
int stack_hold(struct stack_pass *stack, const struct tt_stack_id *id, yyjson_mut_val *row,
               bool *ret_written, struct tt_err *err) TT_MUST_USE;
/* Reports whether any ancestor Stack may need the pruned objects again. Returns true if uncertain,
 * and false if this Stack is itself being deleted. */
bool stack_has_undecided_parent(const struct stack_pass *stack);
/* Reports whether the inventory of the Stack `ref`, or of one nested in it, has a protected object
 * or a counted import (stack_import.h). Returns true if uncertain. Pass 0 as `depth`. */
bool stack_has_protected(const struct stack_pass *stack, const struct tt_object_ref *ref,
                         unsigned depth);

#endif
