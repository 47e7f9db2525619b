/* Checks the permissions of a Stack's identity (ADR 0316).
 *
 * Ownership: an identity is allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_AUTHORIZE_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_AUTHORIZE_H

#include "reconciler/infrastructure/stack/stack.h"

/* Authorizes the deletions of one pass. */
struct stack_deleter {
    struct tt_identity identity; /* of the newest spec, even during a rollback */
    struct tt_map *cache;        /* owned; for tt_authorize_nested; NULL: not needed yet */
    struct tt_buf releases;      /* of the nested Stacks in `cache` */
};
void stack_deleter_fini(struct stack_deleter *deleter);

/* Sets *ret_identity to the identity that applies the active spec, also on failure, and checks that
 * it may apply that spec and prune the other objects. Initializes the zeroed `deleter`. */
int stack_authorize(struct stack_pass *stack, struct tt_identity *ret_identity,
                    struct stack_deleter *deleter, struct tt_err *err) TT_MUST_USE;
/* Calls tt_pass_pause with the results of a failed stack_authorize, and returns the message. */
struct tt_str stack_pause(const struct stack_pass *stack, const struct tt_identity *identity,
                          const struct tt_err *cause);
/* Checks that stack->deleter, if there is one, may delete what the object `ref` of the resource
 * `name` manages. For a nested Stack, appends the objects that it must release to `releases`. */
int stack_authorize_deletion(struct stack_pass *stack, struct tt_str name,
                             const struct tt_object_ref *ref, struct tt_buf *releases,
                             struct tt_err *err) TT_MUST_USE;

#endif
