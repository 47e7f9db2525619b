/* Helpers shared by the workflow commands: requests for one namespaced object, and timeline output.
 *
 * Ownership: a call borrows its session.
 * Thread: one at a time.
 * Errors: those of the session. */
#ifndef CTL_WORKFLOW_WORKFLOW_H
#define CTL_WORKFLOW_WORKFLOW_H

#include "ctl/common/workflow_name.h"

#define CTL_WORKFLOW_API "workflow.tutti.dev/v1"

struct ctl_call {
    struct ctl_session *session; /* borrowed */
    const char *name;            /* name of the object */
    char resolved[256];          /* storage of `name` after ctl_call_resolve */
};
/* Returns the command's session paired with the object name in its first positional argument, for
 * use with the ctl_call_* request helpers. */
struct ctl_call ctl_call_of(const struct ctl_args *args);
/* Replaces call->name (NAME, TYPE/NAME, a Step Functions name or an ARN) with the metadata.name of
 * that object in the workflow collection `plural`; may query the server (ctl_workflow_name).
 * Succeeds even if no such object exists. Returns TT_EBADREQUEST if the name is ambiguous. */
int ctl_call_resolve(struct ctl_call *call, const char *plural, struct tt_err *err) TT_MUST_USE;
/* Initialises `path` with the API path of the object named call->name in `plural`. */
void ctl_call_object_path(const struct ctl_call *call, const char *plural, struct tt_buf *path);
/* Appends a JSON patch that sets a Task's status.phase to Succeeded and its status.output to the
 * JSON text `output`, which is not validated. A merge patch would drop the output's null
 * members. */
void ctl_task_success_write(struct tt_buf *body, struct tt_str output);
/* Initialises `path` with the API path of the workflow collection `plural`, such as "executions",
 * in the session's namespace. The caller frees it with tt_buf_fini. */
void ctl_call_path(const struct ctl_call *call, const char *plural, struct tt_buf *path);
/* Sends `body` as a merge patch, or as a JSON patch if it is an array, to the object named
 * call->name in the workflow collection `plural`. `subresource` is "/status" or "". */
int ctl_call_patch(struct ctl_call *call, const char *plural, const char *subresource,
                   struct tt_str body, struct tt_err *err) TT_MUST_USE;

/* Fetches the history of the Execution named call->name, starting at event ID `from` (at least 1),
 * and passes each page's array of events to `each`. */
int ctl_call_history(struct ctl_call *call, uint64_t from,
                     void (*each)(void *ctx, yyjson_val *events), void *ctx,
                     struct tt_err *err) TT_MUST_USE;

/* Prints one timeline line to standard output: `seconds` (the event's time since the start of the
 * execution), the event's ID and type, and `details`, truncated if it is long. */
void ctl_print_history_event(double seconds, uint64_t id, const char *type, struct tt_str details);
/* Prints "ERROR: CAUSE" to standard output, with '?' for each control character except the
 * newlines of `cause`. */
void ctl_print_failure(struct tt_str error, struct tt_str cause);

#endif
