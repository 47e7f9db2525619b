/* Authorizes events:putEvents tasks.
 *
 * Ownership: results are in the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass (engine/pass.h). */
#ifndef RECONCILER_WORKFLOW_PUT_EVENTS_H
#define RECONCILER_WORKFLOW_PUT_EVENTS_H

#include "reconciler/workflow/step.h"

/* Reports whether `task`, an entry of step->tasks that is about to start, publishes events. */
bool put_events_is_task(yyjson_mut_val *task);
/* Copies the hop count of the event that started the execution or its root to `child`, an Execution
 * in `doc` that may outlive it, so that an event loop through the child still ends. A nonzero count
 * replaces all annotations of `child`. Returns false if the arena is full. */
bool put_events_inherit_hops(const struct execution_step *step, yyjson_mut_doc *doc,
                             yyjson_mut_val *child) TT_MUST_USE;
/* Records `identity` as the publisher in `task`, an entry of step->tasks, for the spec of its Task.
 * Returns TT_EFORBIDDEN if it may not publish to one of the Topics. */
int put_events_authorize(const struct execution_step *step, yyjson_mut_val *task,
                         struct tt_identity *identity, struct tt_err *err) TT_MUST_USE;

#endif
