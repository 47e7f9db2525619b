/* Finds the workflow object that a user names as in the Step Functions or Lambda API.
 *
 * Ownership: results are borrowed from the arguments or allocated in the arena.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_WORKFLOW_LOOKUP_H
#define MODEL_KINDS_WORKFLOW_LOOKUP_H

#include "model/kinds/workflow/workflow.h"

#define TT_WORKFLOW_GROUP "workflow.tutti.dev"

/* Reports whether `name` is a DNS subdomain (RFC 1123), and so can be a metadata.name. */
bool tt_workflow_is_object_name(struct tt_str name);
/* Converts a Step Functions or Lambda name to the metadata.name of its object in the resource
 * `plural`. `name` has the form "MyFlow" for a state machine, activity or execution, "MyFlow:3" for
 * a version, "MyFlow:Prod" for an alias, and "Send_Mail" for a function. Returns `name` for other
 * resources or if it cannot be converted. Does not check that the object exists. */
struct tt_str tt_workflow_stored_name(struct tt_arena *arena, struct tt_str plural,
                                      struct tt_str name);

#endif
