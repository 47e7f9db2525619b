/* Keeps a Stack from deleting a stateful object that an edit moves to another Stack under the same
 * outermost Stack (ADR 0673).
 *
 * Ownership: the results are cached in stack->searches.
 * Thread: the reconciling thread.
 * Errors: see stack_nested.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_MOVE_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_MOVE_H

#include "reconciler/infrastructure/stack/stack.h"

enum stack_move {
    STACK_NOT_MOVED,
    STACK_MOVE_UNKNOWN, /* a Stack that may list the object has not applied its spec yet */
    STACK_MOVED,        /* another Stack lists the object */
};

/* Determines whether the object of an entry that the spec no longer lists has moved. */
enum stack_move stack_find_move(const struct stack_pass *stack,
                                const struct tt_inventory_entry *entry);

#endif
