/* Decides which managed resources (model/stack/provider/plan.h) a Stack replaces, and in which
 * order it deletes them.
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_REPLACE_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_REPLACE_H

#include "model/stack/provider/plan.h"
#include "reconciler/infrastructure/stack/stack.h"

#define STACK_REPLACEMENTS_TABLE "stack-replacements"

/* The part of one resource in the Stack's replacements. */
struct stack_replacement {
    yyjson_val *decision;  /* the recorded decision to replace its object, or NULL */
    bool is_due;           /* that object still exists and is still the resource's */
    bool has_dependents;   /* a resource that must be deleted before it still exists */
    bool is_torn_down;     /* it or a dependency is being deleted to be replaced */
    bool is_involved;      /* the plans of managed resources can affect it or depend on it */
    struct tt_str problem; /* why the replacements cannot start, or "" */
};
struct stack_replacements {
    bool is_planning;                 /* managed resources must not be changed yet */
    bool is_tearing_down;             /* some item is_torn_down */
    bool defers_deletions;            /* to the root (stack_nested.h) */
    struct tt_str teardown;           /* the progress of deletions across nested Stacks, or "" */
    struct tt_str failure;            /* why the plan exceeds its limits, or "" */
    struct stack_replacement items[]; /* by resource index */
};

/* Sets stack->replacements, unless no resource allows replacements. If deletions across nested
 * Stacks remain, only continues them and sets its `teardown`. Otherwise queries the providers if
 * the spec is new or a resource waits for its replacement. Returns TT_EBUSY after recording new
 * decisions, which the next pass applies. */
int stack_plan_replacements(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Returns the resource's entry in stack->replacements, or NULL if that is NULL. */
struct stack_replacement *stack_replacement_of(const struct stack_pass *stack,
                                               const struct tt_stack_resource *resource);
/* Reports whether a recorded replacement or deletion applies to `item`: its member "created" is the
 * item's create revision, so a recreated object does not match. Returns false if either is NULL. */
bool stack_is_decided_for(yyjson_val *decision, const struct tt_item *item);
/* Sets is_torn_down in the resource's stack_replacement if a direct dependency has it, so call it
 * in dependency order. Does nothing if stack->replacements is NULL. */
void stack_inherit_teardown(const struct stack_pass *stack,
                            const struct tt_stack_resource *resource);
/* Adjusts a change to the recorded decisions: makes it a REPLACE if one is due, and annotates a new
 * object with the state of the object that it replaces. Makes it REJECTED if the resource's
 * stack_replacement has a `problem`. Removes the plan request and response annotations from an
 * UPDATE. */
int stack_follow_decision(const struct stack_pass *stack, struct tt_stack_change *change,
                          struct tt_err *err) TT_MUST_USE;
/* Reports whether a resource may return to the former object that `change` describes: the object
 * needs no change or only an update. A managed resource must need no change, and must not await a
 * replacement. */
bool stack_may_reuse(const struct stack_pass *stack, const struct tt_stack_resource *resource,
                     const struct tt_stack_change *change);
/* Deletes the objects that are no longer in the spec and depend on a resource that is
 * being torn down, in reverse dependency order. Defined in stack_down.c. */
int stack_prune_dependents(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Asks the provider to plan the update of a protected managed resource with its final values. If
 * they require a replacement, refines `change` (tt_stack_change_refine) so that they are not
 * written, because a rollback may be unable to undo them. Sets *ret_pending to a message until the
 * provider responds. Does nothing for drift, while values are unknown or a dependency is not ready,
 * or if stack->replacements is NULL or still planning. Also covers objects that a rollback keeps,
 * which remain pending while the plan fails. */
int stack_plan_protected(struct stack_pass *stack, struct tt_stack_change *change,
                         struct tt_str *ret_pending, struct tt_err *err) TT_MUST_USE;

#endif
