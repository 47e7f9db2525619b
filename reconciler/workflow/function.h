/* Lambda function tasks: identifies the function, builds the request to its endpoint and interprets
 * the response. http_controller.c sends the request. Workers handle functions without an endpoint.
 *
 * Ownership: results borrow from the task or are in the given document.
 * Thread: the engine's loop.
 * Errors: NULL when the document's arena is full. */
#ifndef RECONCILER_WORKFLOW_FUNCTION_H
#define RECONCILER_WORKFLOW_FUNCTION_H

#include "model/kinds/workflow/workflow.h"
#include "reconciler/engine/effects/effect.h"

struct function_task {
    struct tt_str name;                 /* the Lambda name; "": not a function task */
    struct tt_str qualifier;            /* version or alias; may be empty */
    char object[TT_FUNCTION_NAME_SIZE]; /* name of the Function object that serves it */
    bool is_service;                    /* lambda:invoke, which wraps the payload */
    bool by_token;                      /* .waitForTaskToken: the result arrives later */
};
/* Identifies the Lambda function that a Task invokes, from spec.resource or, for lambda:invoke,
 * from spec.input.FunctionName. The result's name is "" if it is not a valid function task. */
struct function_task function_task_of(const struct tt_view *task);
/* Identifies the function like function_task_of, for a Task that does not exist yet. */
struct function_task function_task_parse(struct tt_str resource, struct tt_str function_name);
/* Finds the Function object in `ns` that serves `function`, or else the one named "default".
 * ret_endpoint->item is NULL if neither exists, or if it is not a function task. */
int function_find_endpoint(struct tt_pass *pass, struct tt_str ns,
                           const struct function_task *function, struct tt_view *ret_endpoint,
                           struct tt_err *err) TT_MUST_USE;

/* Builds the HTTP effector's input for invoking a Lambda function task. `endpoint` is the Function
 * object that serves it. Returns NULL if the arena is full. */
yyjson_mut_val *function_request(yyjson_mut_doc *doc, const struct function_task *function,
                                 const struct tt_view *task, const struct tt_view *endpoint);
/* Converts `result`, the HTTP response to a function invocation, into the Task's status: its output
 * or error, or Running if the call succeeded and the result arrives later through a task token.
 * Returns NULL if the arena is full. */
yyjson_mut_val *function_status(yyjson_mut_doc *doc, const struct function_task *function,
                                yyjson_val *result);

#endif
