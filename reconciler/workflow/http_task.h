/* The parameters and the result of an `http:invoke` task, as the Step Functions guide describes
 * them in "Call HTTPS APIs". http_controller.c sends the request.
 *
 * Ownership: results are in the given arena or document.
 * Thread: the engine's loop.
 * Errors: see each function. */
#ifndef RECONCILER_WORKFLOW_HTTP_TASK_H
#define RECONCILER_WORKFLOW_HTTP_TASK_H

#include "lib/json/json.h"

/* Returns a message for the first parameter in `input` that is unsupported or has a wrong type or
 * enum value, or NULL if there is none. Checks neither ApiEndpoint nor that required parameters are
 * present. Rejects InvocationConfig, which the caller must rename to Authentication. */
const char *http_task_problem(struct tt_arena *arena, yyjson_val *input);
/* Converts `result`, the HTTP effector's response, into the Task's status. A status code of 300 or
 * above fails the Task with States.Http.StatusCode.N, and a binary content type with
 * States.Runtime. Otherwise the output is the response. Returns NULL if the arena is full. */
yyjson_mut_val *http_task_status(struct tt_arena *arena, yyjson_mut_doc *doc, yyjson_val *result);

#endif
