/* A large Stack comes up in many passes, each cut short by a full transaction. What the next one
 * would read again, the Stack itself and its graph, is kept until one is not cut short.
 *
 * Only one Stack's at a time, and only while it is that very object: it may hold secrets, which are
 * wiped with it. Two that come up at once take it from each other, and read more. A server that
 * loses the leadership in between keeps it until it plans that Stack, or another large one, again.
 * Ownership: a plan borrows it until it ends. Thread: the plan's. Errors: none: without room
 * nothing is kept. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_READING_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_READING_H

#include "reconciler/infrastructure/stack/stack.h"

struct stack_reading {
    const struct tt_item *item; /* the Stack; referenced; NULL: nothing is kept */
    struct tt_kinds *kinds;     /* that the graph was read with; referenced */
    struct tt_arena *arena;     /* owned; of all below */
    struct tt_str key;          /* of the Stack, as the engine has it */
    yyjson_val *root;           /* the Stack */
    struct tt_graph graph;      /* of its spec */
};
/* Finds the Stack; its graph as well when it is kept. */
int stack_reading_get(const struct stack_reading *reading, struct stack_pass *plan,
                      const struct tt_object_ref *ref, struct tt_err *err) TT_MUST_USE;
/* The pass ends: keeps what it has read if it was cut short, else forgets it. */
void stack_reading_end(struct stack_reading *reading, const struct stack_pass *plan,
                       bool is_cut_short);
void stack_reading_drop(struct stack_reading *reading); /* fine when nothing is kept */

#endif
