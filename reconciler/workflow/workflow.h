/* The reconciler of workflows: takes Executions on, step by step, and makes the Tasks they wait
 * for. README.md says how.
 *
 * Ownership: controllers are the caller's until tt_controller_free. Thread: the engine's loop.
 * Errors: told by the engine, which plans again. */
#ifndef RECONCILER_WORKFLOW_WORKFLOW_H
#define RECONCILER_WORKFLOW_WORKFLOW_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_workflow_domain; /* defined in domain.c */

struct tt_controller *tt_execution_controller_new(void);
/* Takes away executions that have ended and are over their time, or are too many. */
struct tt_executions_kept {
    size_t count;  /* of all that there are */
    uint64_t size; /* bytes of the objects of those that have ended */
};
struct tt_controller *tt_expiry_controller_new(struct tt_executions_kept max);
/* What takes a quarter of this machine's memory, and a million at most. */
struct tt_executions_kept tt_executions_kept_max(void);
/* Takes away StateMachines as they were that nobody needs. */
struct tt_controller *tt_state_machine_controller_new(void);
/* Writes what executions do into executions.log of this directory, where their StateMachine wants
 * that. */
struct tt_controller *tt_event_log_controller_new(const char *dir);
/* Does HTTP tasks and calls functions; its engine needs the effectors "http" and "function". */
struct tt_controller *tt_http_controller_new(void);

#endif
