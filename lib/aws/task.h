/* The AWS service tasks of Step Functions: which calls a task's resource stands for, and how their
 * results become the task's outcome. Source: AWS, "Integrating services with Step Functions".
 *
 * Ownership: results are in the given document, or borrow from the arguments.
 * Thread: any.
 * Errors: NULL if the document's arena is full. */
#ifndef LIB_AWS_TASK_H
#define LIB_AWS_TASK_H

#include "lib/aws/aws.h"

/* An optimized integration with one service, such as the "sqs" of "sqs:sendMessage". */
struct aws_integration {
    const char *name;
    const char *service; /* as in an aws-sdk resource */
    const char *actions; /* separated by spaces */
    const char *prefix;  /* of error names */
    const char *client;  /* the service's name in error causes */
    const char *other;   /* the exception for errors that the model does not list */
};
/* An action that differs from the operation of the same name, or that can be waited for.
 *
 * A template builds an object: "Id=out.Job.Id Names[]=in.Name Reason='text". `in` is the task's
 * input and `out` is the output of the first call. "[]" wraps the value in an array, and a number
 * in a path selects an item. A member whose value is missing is left out. */
struct aws_action {
    const char *name;       /* "batch:submitJob" */
    const char *operation;  /* NULL: the action's name */
    const char *service;    /* NULL: the integration's */
    const char *parameters; /* template; NULL: the input */
    const char *result;     /* template of members to add to the first call's output; may be NULL */
    /* For .sync; `poll` is NULL if the action does not support it. */
    const char *poll, *poll_parameters; /* the operation that describes the job, and its template */
    const char *job;                    /* path of the job in that output; NULL: all of it */
    const char *wrapper;                /* member of the task's result for the job; may be NULL */
    const char *state;                  /* path of the state in the job */
    const char *succeeded, *failed;     /* the final states, separated by spaces */
    const char *stop, *stop_parameters; /* NULL: cannot be stopped; NULL: as for `poll` */
};
extern const struct aws_integration aws_integrations[]; /* ends with a NULL name */
extern const struct aws_action aws_actions[];           /* ends with a NULL name */

struct tt_aws_task {
    struct tt_str resource;
    struct tt_str service;                     /* as in an aws-sdk resource */
    struct tt_str operation;                   /* in any case */
    const struct aws_integration *integration; /* NULL: an aws-sdk task */
    const struct aws_action *action;           /* may be NULL */
    bool is_sync;                              /* .sync: waits for the job that the call starts */
    bool is_callback;                          /* .waitForTaskToken */
    bool is_function;                          /* invokes a Lambda function */
    bool is_function_arn;                      /* and neither its input nor its result is wrapped */
};
/* Parses a resource. Returns false unless it is an aws-sdk resource, an optimized integration with
 * a suffix that it supports, or the ARN of a Lambda function. Does not look at the models. */
bool tt_aws_task_parse(struct tt_str resource, struct tt_aws_task *ret_task);
/* Reports whether the models have the operation that a parsed task calls. Always returns true for
 * Lambda invocations and API Gateway tasks. */
bool tt_aws_task_is_known(const struct tt_aws_task *task);

enum tt_aws_step { TT_AWS_START, TT_AWS_POLL, TT_AWS_STOP };
/* Returns the call {service, operation, style, parameters} that starts the task, or polls or stops
 * its job. `input` is the task's input. TT_AWS_POLL and TT_AWS_STOP require `started`, the result
 * of the first call (tt_aws_response_read), and a task->action with `poll` or `stop`
 * respectively. */
yyjson_mut_val *tt_aws_task_call(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                 enum tt_aws_step step, yyjson_val *input, yyjson_val *started);
/* Converts the result of a step (tt_aws_response_read, with the response's `headers`) to {output}
 * or {error, cause}. A poll yields {} if the job is still running or the error is transient, such
 * as throttling. For a .sync task, {output} from TT_AWS_START only means that the job started. */
yyjson_mut_val *tt_aws_task_outcome(yyjson_mut_doc *doc, const struct tt_aws_task *task,
                                    enum tt_aws_step step, yyjson_val *input, yyjson_val *result);

#endif
