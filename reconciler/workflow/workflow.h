/* The workflow controllers, which advance Executions and create the Tasks that they wait for.
 * README.md describes the design.
 *
 * Ownership: the caller owns a controller until tt_controller_free.
 * Thread: the engine's loop.
 * Errors: the engine logs them and retries the key. */
#ifndef RECONCILER_WORKFLOW_WORKFLOW_H
#define RECONCILER_WORKFLOW_WORKFLOW_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_workflow_domain; /* defined in domain.c */

struct tt_controller *tt_execution_controller_new(void);
/* The limits above which the expiry controller deletes finished executions before their TTL. */
struct tt_executions_kept {
    size_t count;  /* all executions */
    uint64_t size; /* bytes of finished Execution objects */
};
/* Creates the controller that deletes finished Executions after spec.ttlSecondsAfterFinished, or
 * earlier if `max` is exceeded or the store is filling, though not in the first minute after they
 * finish. It never deletes an Execution that is protected or has no TTL. */
struct tt_controller *tt_expiry_controller_new(struct tt_executions_kept max);
/* Returns the default limits on retained workflow executions: as many small executions as fit in a
 * quarter of `memory` bytes (0: unknown), at most a million, and 1,280 bytes of objects each. */
struct tt_executions_kept tt_executions_kept_max(uint64_t memory);
/* Creates the controller that deletes the stored copy of an old StateMachine revision once no
 * execution uses it. */
struct tt_controller *tt_state_machine_controller_new(void);
/* Creates the controller that sets the condition Paused on a StateMachine whose identity lacks a
 * permission for its object tasks. */
struct tt_controller *tt_machine_pause_controller_new(void);
/* Creates the controller that logs execution events to executions.log in `dir`, if the StateMachine
 * enables logging. Copies `dir`. */
struct tt_controller *tt_event_log_controller_new(const char *dir);
/* Creates the controller that runs HTTP and function tasks. Its engine needs the effectors "http"
 * and "function". */
struct tt_controller *tt_http_controller_new(void);
/* Creates the controller that runs AWS service tasks. Its engine needs the effectors "aws-call" and
 * "aws-invoke". */
struct tt_controller *tt_aws_task_controller_new(void);
/* Creates the controller that runs events:putEvents tasks by publishing their entries to Topics. */
struct tt_controller *tt_put_events_controller_new(void);

#endif
