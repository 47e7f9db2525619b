/* Evaluates the readiness of a Stack's resources.
 *
 * An object that a Placement of the same Stack selects is a template if the hub cannot run it: it
 * is a suspended Stack, or the hub has no Nodes. A template does not have to become ready, because
 * the Placement reports on its rollout.
 *
 * Any selected object also waits until the Placement's status reflects its generation, so that the
 * Stack does not become ready on the status of the previous one.
 *
 * Ownership: the parsed Placements belong to stack->placements.
 * Thread: the engine's.
 * Errors: those of reading or writing an object in the pass. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_READINESS_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_READINESS_H

#include "reconciler/infrastructure/stack/stack.h"

/* Sets the message of a resource whose object is up to date, and its step to READY, PROGRESSING or
 * FAILED. Sets *ret_is_stable if the object itself is ready and no Placement has yet to observe it.
 * It is false for a resource that is READY only because it is a template, or whose object is
 * paused. May add a write that resumes a paused Terraform resource. */
int stack_evaluate_readiness(struct stack_pass *stack, const struct tt_stack_change *change,
                             struct stack_state *state, bool *ret_is_stable,
                             struct tt_err *err) TT_MUST_USE;

#endif
