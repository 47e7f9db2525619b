/* Parses the parts of a task that select what it may access. Admission and the workers share these
 * functions, so that both interpret a task in the same way.
 *
 * Ownership: results borrow from the arguments.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_WORKFLOW_RESOURCE_H
#define MODEL_KINDS_WORKFLOW_RESOURCE_H

#include "base/str.h"

#define TT_OBJECT_TASK_PREFIX "object:"
/* The name of the AWSAccount for all services that have none of their own. */
#define TT_DEFAULT_AWS_ACCOUNT "default"

/* Returns ACTION for a task Resource "object:ACTION" or "object:ACTION.sync", where ACTION is
 * "create", "apply", "delete" or "run". Returns "" for any other Resource. */
struct tt_str tt_object_task_action(struct tt_str resource);
/* Returns the name of the Secret for a ConnectionArn, which is "arn:...:connection/NAME/..." or the
 * name itself. */
struct tt_str tt_connection_secret(struct tt_str arn);
/* Reports whether `title` is a valid Step Functions name: 1 to 80 characters of UTF-8 without
 * spaces, control characters, brackets, wildcards or the other punctuation that AWS forbids. */
bool tt_workflow_is_title(struct tt_str title);

#endif
