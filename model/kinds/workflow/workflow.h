/* What the parts that run workflows, and those that show them, have in common: names as clients of
 * Step Functions know them (ARNs), and where the history of an execution lies.
 *
 * An object whose name cannot be what a client called it has that in spec.title.
 * Ownership: texts are written into the caller's arena. Thread: any. Errors: "" when it is full. */
#ifndef MODEL_KINDS_WORKFLOW_WORKFLOW_H
#define MODEL_KINDS_WORKFLOW_WORKFLOW_H

#include "lib/json/json.h"
#include "model/object/keys.h"

/* Rows t/histories/<uid>.<first event>; model/execution writes and reads them. */
#define TT_HISTORY_TABLE "histories"
enum { TT_HISTORY_SIZE_MAX = 4 << 20 /* bytes of one execution; then the oldest events go */ };

/* There is one region and one account; a client's namespace comes from its access key. */
#define TT_ARN_PREFIX "arn:aws:states:us-east-1:111111111111:"

/* spec.title or metadata.name. */
struct tt_str tt_workflow_title(yyjson_val *object);
/* How far an Execution is, as DescribeExecution says it: "SUCCEEDED". */
const char *tt_workflow_status(yyjson_val *execution);
/* The name of the object for a title: the same where it can be one and salt is "". */
struct tt_str tt_workflow_object_name(struct tt_arena *arena, struct tt_str title,
                                      struct tt_str salt);
enum { TT_FUNCTION_NAME_SIZE = 64 + 1 }; /* of the longest, with its end */
/* The name of the Function that answers for a function, as Lambda calls that. False: nothing that
 * may be called so. */
bool tt_workflow_function(struct tt_str name, char ret_object[TT_FUNCTION_NAME_SIZE]);
/* kind: "stateMachine" or "activity". */
struct tt_str tt_workflow_arn(struct tt_arena *arena, const char *kind, struct tt_str title);
struct tt_str tt_execution_arn(struct tt_arena *arena, struct tt_str machine, struct tt_str title);
/* The name in the title of an Execution. Express ones may share it: all but the first have a UUID
 * behind it, "daily:<uuid>". */
struct tt_str tt_workflow_execution_name(struct tt_str title);

/* What is run, behind "stateMachine:" of an ARN: "Orders", "Orders:3" or "Orders:prod". */
struct tt_workflow_choice {
    struct tt_str title; /* of the StateMachine */
    int64_t version;     /* 0: none is named */
    struct tt_str alias; /* "": likewise */
};
struct tt_workflow_choice tt_workflow_choice(struct tt_str text);
/* A name that an alias may have, wherever it is said. */
bool tt_workflow_is_alias(struct tt_str text);
/* Names of the objects that stand for a version and an alias of a StateMachine, by its own name. */
struct tt_str tt_workflow_version_name(struct tt_arena *arena, struct tt_str machine,
                                       int64_t version);
struct tt_str tt_workflow_alias_name(struct tt_arena *arena, struct tt_str machine,
                                     struct tt_str alias);
/* Their ARNs, by the title of the StateMachine; "": none is named. */
struct tt_str tt_workflow_version_arn(struct tt_arena *arena, struct tt_str title, int64_t version);
struct tt_str tt_workflow_alias_arn(struct tt_arena *arena, struct tt_str title,
                                    struct tt_str alias);
/* The object whose spec says what an Execution does: the StateMachine, or a version of it. */
struct tt_object_ref tt_workflow_machine(struct tt_arena *arena, struct tt_str ns,
                                         struct tt_str machine, int64_t version);
/* Whether this version or alias belongs to this StateMachine, and not to one that had its name
 * before: both as they are stored. */
bool tt_workflow_is_of(struct tt_str stored, struct tt_str machine);
/* Since which revision a StateMachine does what it does in this one. */
uint64_t tt_workflow_since(yyjson_val *machine, uint64_t revision);

#endif
