/* What the commands about executions share: one object of a namespace, and a line of its history.
 *
 * Ownership: a call borrows its session.
 * Thread: one.
 * Errors: those of sessions. */
#ifndef CTL_WORKFLOW_WORKFLOW_H
#define CTL_WORKFLOW_WORKFLOW_H

#include "ctl/common/session.h"

#define CTL_WORKFLOW_API "workflow.tutti.dev/v1"

struct ctl_call {
    struct ctl_session *session; /* borrowed */
    const char *name;            /* what it is about: the word behind the command */
};
/* Returns a call for the object that the first positional argument names. */
struct ctl_call ctl_call_of(const struct ctl_args *args);
/* The collection's path, into a buffer that it makes. */
void ctl_call_path(const struct ctl_call *call, const char *plural, struct tt_buf *path);
/* part: "/status" or "". */
int ctl_call_patch(struct ctl_call *call, const char *plural, const char *part, struct tt_str body,
                   struct tt_err *err) TT_MUST_USE;

/* The history of the execution that the call is about, page by page, from the event `from` on. */
int ctl_call_history(struct ctl_call *call, uint64_t from,
                     void (*each)(void *ctx, yyjson_val *events), void *ctx,
                     struct tt_err *err) TT_MUST_USE;

/* A line of a timeline: seconds since its beginning, what happened, and the start of its details.
 */
void ctl_print_happening(double seconds, uint64_t id, const char *type, struct tt_str details);

#endif
