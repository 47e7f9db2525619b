/* Finds the workflow object that a user names as in the Step Functions or Lambda API.
 *
 * Ownership: results are borrowed from the arguments or allocated in the arena.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_WORKFLOW_LOOKUP_H
#define MODEL_KINDS_WORKFLOW_LOOKUP_H

#include "model/kinds/workflow/workflow.h"

#define TT_WORKFLOW_GROUP "workflow.tutti.dev"

/* Reports whether `name` can be the metadata.name of an object. */
bool tt_workflow_is_object_name(struct tt_str name);
/* Returns the name under which the Step Functions API stores the object `name` of the resource
 * `plural`: "MyFlow" for a state machine, activity or execution, "MyFlow:3" for a version,
 * "MyFlow:Prod" for an alias, and "Send_Mail" for a function. Returns `name` for other
 * resources. */
struct tt_str tt_workflow_stored_name(struct tt_arena *arena, struct tt_str plural,
                                      struct tt_str name);

#endif
