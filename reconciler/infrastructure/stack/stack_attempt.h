/* Gives each resource or inventory row of a Stack its own memory (reconciler/engine/attempt/), so
 * that the writer of an object cannot fail the pass by enlarging the object.
 *
 * Ownership: during an attempt, pass->arena and the results of stack_printf are temporary. Whatever
 * outlives the attempt must be in stack->arena.
 * Thread: the reconciling thread.
 * Errors: see stack_attempt_now. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_ATTEMPT_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_ATTEMPT_H

#include "reconciler/infrastructure/stack/stack.h"

typedef int stack_attempt_fn(struct stack_pass *stack, void *ctx, struct tt_err *err);
/* Calls `run` as tt_pass_attempt does, and then resets the world's arena. If the attempt exceeds a
 * limit, discards its writes, sets *ret_failure to a message and returns TT_OK. Otherwise sets
 * *ret_failure to "". */
int stack_attempt_now(struct stack_pass *stack, stack_attempt_fn *run, void *ctx,
                      struct tt_str *ret_failure, struct tt_err *err) TT_MUST_USE;
/* Calls stack_attempt_now for one of many objects, or returns TT_EBUSY if the pass should commit
 * its writes first. */
int stack_attempt(struct stack_pass *stack, stack_attempt_fn *run, void *ctx,
                  struct tt_str *ret_failure, struct tt_err *err) TT_MUST_USE;
/* Calls stack_attempt for the object `ref`. If that is in a foreign namespace (stack_isolation.h),
 * also reports other errors through *ret_failure, because its users may have caused them. */
int stack_attempt_object(struct stack_pass *stack, const struct tt_object_ref *ref,
                         stack_attempt_fn *run, void *ctx, struct tt_str *ret_failure,
                         struct tt_err *err) TT_MUST_USE;
/* Returns TT_ETOOLARGE, which fails the current attempt, if stack_cpu_ns is beyond end_ns. */
int stack_check_time(const struct stack_pass *stack, uint64_t end_ns,
                     struct tt_err *err) TT_MUST_USE;
/* Returns a NUL-terminated copy of `message` that lasts for the pass. Shortens it if the pass has
 * kept many long messages. */
struct tt_str stack_keep_message(struct stack_pass *stack, struct tt_str message);

#endif
