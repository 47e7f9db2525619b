/* Caches a parsed Stack and its graph across passes. A large Stack is applied in many passes, each
 * cut short by a full transaction; the cache is kept until a pass completes.
 *
 * Only one Stack is cached, and only while its object is unchanged. It may contain secrets, so the
 * memory is wiped on release. Two large Stacks applied concurrently evict each other. A server that
 * loses leadership keeps the cache until it next reconciles that Stack or another large one.
 *
 * Ownership: a pass borrows the cache until it ends.
 * Thread: the reconciling thread.
 * Errors: none; a Stack that does not fit is not cached. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_READING_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_READING_H

#include "reconciler/infrastructure/stack/stack.h"

struct stack_parsed {
    const struct tt_item *item; /* a reference to the Stack; NULL if empty */
    struct tt_kinds *kinds;     /* a reference; used to read the graph */
    struct tt_arena *arena;     /* owned; holds the members below */
    struct tt_str key;          /* the engine's queue key */
    yyjson_val *root;           /* the parsed Stack */
    struct tt_graph graph;
};
/* Loads the Stack `ref` into stack->view, whose item is NULL if it does not exist. If `parsed`
 * holds this exact version of it, reuses the parsed Stack and also sets stack->graph; otherwise the
 * caller builds the graph. */
int stack_parsed_get(const struct stack_parsed *parsed, struct stack_pass *stack,
                     const struct tt_object_ref *ref, struct tt_err *err) TT_MUST_USE;
/* Updates the cache `parsed` at the end of a pass. If a full transaction cut the pass short, caches
 * this Stack in place of any other, except during deletion or rollback. Otherwise evicts this Stack
 * if it is cached. */
void stack_parsed_end(struct stack_parsed *parsed, const struct stack_pass *stack,
                      bool is_cut_short);
/* Empties the cache of a parsed Stack and wipes its memory. Accepts an empty cache. */
void stack_parsed_drop(struct stack_parsed *parsed);

#endif
