/* What the commands about workloads have in common: a session, the objects that were named, one
 * after the other.
 *
 * Ownership: a workload owns its buffers and borrows the session.
 * Thread: one.
 * Errors: those of requests. */
#ifndef CTL_COMMON_WORKLOAD_H
#define CTL_COMMON_WORKLOAD_H

#include "ctl/common/targets.h"

struct ctl_workload {
    struct ctl_session *session;     /* borrowed */
    struct ctl_resources *resources; /* owned; NULL until loaded */
    struct ctl_targets targets;      /* what the words name */
    struct tt_buf label;             /* "deployment.apps/web": of the one at hand */
};
struct ctl_workload *ctl_workload_new(void);
void ctl_workload_free(struct ctl_workload *workload);
/* Resolves the positional arguments to objects. */
int ctl_workload_open(struct ctl_workload *workload, const struct ctl_args *args,
                      struct tt_err *err) TT_MUST_USE;
/* Each named object in turn, until one fails. */
int ctl_workload_each(struct ctl_workload *workload, void *ctx,
                      int (*act)(void *ctx, const struct ctl_target *target, struct tt_err *err),
                      struct tt_err *err) TT_MUST_USE;
/* An error for types whose pods nobody replaces by those of a new template. */
int ctl_workload_check_rolls(const struct ctl_workload *workload, const struct ctl_target *target,
                             struct tt_err *err) TT_MUST_USE;
/* Initialises path with that of the object. */
void ctl_workload_path(const struct ctl_workload *workload, const struct ctl_target *target,
                       struct tt_buf *path);
int ctl_workload_patch(struct ctl_workload *workload, struct tt_str path, const char *content_type,
                       struct tt_str body, struct tt_err *err) TT_MUST_USE;

#endif
