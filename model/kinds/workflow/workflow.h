/* Names shared by the components that run and display workflows: Step Functions names and ARNs, and
 * the location of execution histories.
 * If a client's name is not a valid object name, the object keeps it in spec.title.
 *
 * Ownership: strings are allocated in the caller's arena.
 * Thread: any.
 * Errors: "" if the arena is full. */
#ifndef MODEL_KINDS_WORKFLOW_WORKFLOW_H
#define MODEL_KINDS_WORKFLOW_WORKFLOW_H

#include "lib/json/json.h"
#include "model/object/keys.h"

/* Table of the rows t/histories/<uid>.<first event>, which model/execution writes and reads. */
#define TT_HISTORY_TABLE "histories"
enum { TT_HISTORY_SIZE_MAX = 4 << 20 /* bytes per execution; the oldest events are dropped */ };

/* There is one region and one account. A client's namespace comes from its access key. */
#define TT_ARN_PREFIX "arn:aws:states:us-east-1:111111111111:"

/* Returns the Step Functions name of a workflow object: its spec.title, or metadata.name if it has
 * no title. */
struct tt_str tt_workflow_title(yyjson_val *object);
/* Returns the Step Functions status for an Execution's status.phase as a static string:
 * "SUCCEEDED", "FAILED", "TIMED_OUT", "ABORTED", or "RUNNING" for any other or no phase. */
const char *tt_workflow_status(yyjson_val *execution);
/* Converts a Step Functions name (`title`) to a valid object name: the title itself, borrowed, if
 * it is a DNS label and salt is "". Otherwise returns, in the arena, a sanitized prefix of the
 * title followed by a hash of salt and title, or "" if the arena is full. */
struct tt_str tt_workflow_object_name(struct tt_arena *arena, struct tt_str title,
                                      struct tt_str salt);
enum { TT_FUNCTION_NAME_SIZE = 64 + 1 }; /* including the NUL */
/* Converts a Lambda function name to the name of the Function object that implements it, by
 * lowercasing it and replacing '_' with '-'. Returns false unless the name consists of 1 to 64
 * letters, digits, '-' and '_'. */
bool tt_workflow_function(struct tt_str name, char ret_object[TT_FUNCTION_NAME_SIZE]);
/* Returns the ARN of the state machine or activity named `title`, in the arena. `kind` is
 * "stateMachine" or "activity". */
struct tt_str tt_workflow_arn(struct tt_arena *arena, const char *kind, struct tt_str title);
/* Returns the ARN of the execution named `title` of the state machine named `machine`, in the
 * arena. A title that contains ':', as in "daily:<uuid>", gives an "express" ARN instead of an
 * "execution" ARN. */
struct tt_str tt_execution_arn(struct tt_arena *arena, struct tt_str machine, struct tt_str title);
/* Returns the Step Functions execution name in an Execution's title: the part before the first ':',
 * or all of it. Express executions may share a name; all but the first have a suffix, as in
 * "daily:<uuid>". */
struct tt_str tt_workflow_execution_name(struct tt_str title);

/* A state machine with an optional qualifier, as it follows "stateMachine:" in an ARN: "Orders",
 * "Orders:3" or "Orders:prod". */
struct tt_workflow_target {
    struct tt_str title; /* of the StateMachine */
    int64_t version;     /* 0: no version */
    struct tt_str alias; /* "": no alias */
};
/* Splits NAME[:QUALIFIER] into parts that borrow from `text`. A qualifier that is a positive
 * integer is a version; any other is an alias, which is not validated. A trailing ':' without a
 * qualifier stays in the title. */
struct tt_workflow_target tt_workflow_target(struct tt_str text);
/* Reports whether text is a valid name for a Step Functions state machine alias: 1 to 80 letters,
 * digits, '-', '_' and '.', and not only digits. */
bool tt_workflow_is_alias(struct tt_str text);
/* Returns "<machine>.<version>", the object name of a version of the StateMachine object named
 * `machine`, in the arena. */
struct tt_str tt_workflow_version_name(struct tt_arena *arena, struct tt_str machine,
                                       int64_t version);
/* Returns "<machine>.<alias>", the object name of an alias of the StateMachine object named
 * `machine`, in the arena. The alias is first converted with tt_workflow_object_name. */
struct tt_str tt_workflow_alias_name(struct tt_arena *arena, struct tt_str machine,
                                     struct tt_str alias);
/* Returns the ARN of a version of the state machine named `title`, or "" for version 0. */
struct tt_str tt_workflow_version_arn(struct tt_arena *arena, struct tt_str title, int64_t version);
/* Returns the ARN of an alias of the state machine named `title`, or "" for an empty alias. */
struct tt_str tt_workflow_alias_arn(struct tt_arena *arena, struct tt_str title,
                                    struct tt_str alias);
/* Returns a reference to the object that holds an Execution's definition: the StateMachine, or its
 * version if version > 0. */
struct tt_object_ref tt_workflow_machine(struct tt_arena *arena, struct tt_str ns,
                                         struct tt_str machine, int64_t version);
/* Reports whether the version or alias `stored` belongs to the StateMachine `machine`, and not to
 * an earlier one with the same name. Both arguments are stored JSON; the test is a text search for
 * the machine's uid, as an owner reference contains it. */
bool tt_workflow_is_owned_by(struct tt_str stored, struct tt_str machine);
/* Returns the store revision at which the StateMachine's current spec was written:
 * status.specRevision if status.specGeneration is the current generation, otherwise `revision`,
 * which is the revision of the stored StateMachine. */
uint64_t tt_workflow_spec_revision(yyjson_val *machine, uint64_t revision);

#endif
