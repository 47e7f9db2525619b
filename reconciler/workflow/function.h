/* Tasks of Lambda functions: which function is meant, what its endpoint is asked, and what the
 * answer says. http_plan.c sends and hears it; functions without an endpoint are for workers.
 *
 * Ownership: everything borrows from the task, or lies in the document that is given. Thread: the
 * plan's. Errors: NULL when the document's arena is full. */
#ifndef RECONCILER_WORKFLOW_FUNCTION_H
#define RECONCILER_WORKFLOW_FUNCTION_H

#include "model/kinds/workflow/workflow.h"
#include "reconciler/engine/effects/effect.h"

struct function_task {
    struct tt_str name;                 /* as Lambda knows it; "": the task is of no function */
    struct tt_str qualifier;            /* version or alias; may be empty */
    char object[TT_FUNCTION_NAME_SIZE]; /* name of the Function that answers for it */
    bool is_service;                    /* lambda:invoke: there are members around the payload */
    bool by_token;                      /* its result comes later, by the task's token */
};
struct function_task function_task_of(const struct tt_view *task);

/* As the effector of HTTP tasks wants it; endpoint: a Function. */
yyjson_mut_val *function_request(yyjson_mut_doc *doc, const struct function_task *function,
                                 const struct tt_view *task, const struct tt_view *endpoint);
/* The status of the task; result: what the effector said. */
yyjson_mut_val *function_status(yyjson_mut_doc *doc, const struct function_task *function,
                                yyjson_val *result);

#endif
