/* Measures the progress deadline of a Stack's resources, without downtime (engine/time/downtime.h).
 * During an update, the status holds a periodic checkpoint from which a new leader continues.
 *
 * Ownership: borrows.
 * Thread: the reconciling thread.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_DEADLINE_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_DEADLINE_H

#include "reconciler/infrastructure/stack/stack.h"

/* Returns how long the resource has been in its step in this generation, without downtime. */
uint64_t stack_active_ms(const struct stack_pass *stack, const struct stack_state *state);
/* Reports whether the resource with this index has missed the progress deadline. */
bool stack_is_late(const struct stack_pass *stack, uint32_t index);

struct stack_checkpoint {
    uint64_t time_ms; /* for status.checkpointTime; 0: none */
    bool is_new;      /* this pass takes it */
};
/* Returns a new checkpoint if one is due, or else the stored one if it is still valid. */
struct stack_checkpoint stack_checkpoint(const struct stack_pass *stack);
/* Returns the activeSeconds of an element of stack->states at the checkpoint, or 0. */
uint64_t stack_checkpoint_seconds(const struct stack_pass *stack,
                                  const struct stack_checkpoint *checkpoint,
                                  const struct stack_state *state);

#endif
