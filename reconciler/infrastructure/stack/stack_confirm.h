/* A Stack replaces a stateful object only while it applies an edit of its spec, or if a repair
 * request confirms the replacement (ADR 0672).
 *
 * Ownership: messages are allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_CONFIRM_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_CONFIRM_H

#include "reconciler/infrastructure/stack/stack.h"

/* Reports whether no edit has requested the change, or its resource already waits for a
 * confirmation. `world` is that of this Stack or of a nested one that it plans. */
bool stack_is_unrequested(const struct stack_pass *stack, const struct tt_stack_world *world,
                          const struct tt_stack_change *change);
/* Sets *ret_message to why the change needs a confirmation, or to "" if it may proceed. Sets
 * *ret_pending while that depends on a provider's plan. */
int stack_check_confirmation(struct stack_pass *stack, const struct tt_stack_change *change,
                             struct tt_str *ret_message, bool *ret_pending,
                             struct tt_err *err) TT_MUST_USE;
/* Annotates the update of a nested Stack if no edit has requested it, so that the nested Stack does
 * not treat its new generation as an edit. Returns false if the document is full. */
bool stack_mark_unrequested(const struct stack_pass *stack, struct tt_stack_change *change);

#endif
