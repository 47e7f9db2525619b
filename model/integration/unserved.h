/* Finds the tasks that look like a built-in integration although the servers cannot run them. Such
 * a task waits for a worker, which is rarely what the definition's author expects.
 *
 * Ownership: messages are in the given arena.
 * Thread: any.
 * Errors: none. A message is "" if the arena is full. */
#ifndef MODEL_INTEGRATION_UNSERVED_H
#define MODEL_INTEGRATION_UNSERVED_H

#include "lib/json/json.h"
#include "store/store.h"

/* The namespace in which a task runs. */
struct tt_task_scope {
    struct tt_arena *arena;     /* borrowed */
    struct tt_version *version; /* borrowed */
    struct tt_str ns;
};
struct tt_unserved {
    const char *reason;    /* static, in CamelCase; NULL: served, or meant for a worker */
    struct tt_str message; /* what is missing, and what to do */
};
/* Explains why the servers cannot run a task with this Resource: it is an unknown ARN, contains
 * "${", or needs an AWSAccount or Function that the namespace lacks. The reason is NULL if they
 * can, or if the task is meant for a worker. `parameters`, which may be NULL, is the task's input
 * or, in a definition, its Parameters or Arguments; only FunctionName is read. */
struct tt_unserved tt_task_unserved(const struct tt_task_scope *scope, struct tt_str resource,
                                    yyjson_val *parameters);
/* Adds a warning for each task in `definition`, a state machine as JSON text, for which
 * tt_task_unserved gives a reason. Includes nested states. Checks each pair of Resource and
 * FunctionName once, and only the first 256 pairs. Ignores a definition that does not parse. */
void tt_definition_warn_unserved(const struct tt_task_scope *scope, struct tt_str definition,
                                 struct tt_issues *warnings);

#endif
