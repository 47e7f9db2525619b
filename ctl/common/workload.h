/* Shared state and helpers of the commands that act on each named workload in turn.
 *
 * Ownership: a workload owns its buffers and borrows the session.
 * Thread: one at a time.
 * Errors: those of the requests. */
#ifndef CTL_COMMON_WORKLOAD_H
#define CTL_COMMON_WORKLOAD_H

#include "ctl/common/targets.h"

struct ctl_workload {
    struct ctl_session *session;     /* borrowed */
    struct ctl_resources *resources; /* owned; NULL until loaded */
    struct ctl_targets targets;      /* parsed from the arguments */
    struct tt_buf label;             /* current object, such as "deployment.apps/web" */
};
struct ctl_workload *ctl_workload_new(void);
void ctl_workload_free(struct ctl_workload *workload);
/* Loads the cluster's API resource types and parses the command's positional arguments, such as
 * "deployment/web", into workload->targets. Borrows args->session, which must be open. */
int ctl_workload_open(struct ctl_workload *workload, const struct ctl_args *args,
                      struct tt_err *err) TT_MUST_USE;
/* Calls `act` with `ctx` for each object in workload->targets, after setting workload->label to the
 * object's label. Stops at the first error and returns it; a target without a name is
 * TT_EBADREQUEST. */
int ctl_workload_each(struct ctl_workload *workload, void *ctx,
                      int (*act)(void *ctx, const struct ctl_target *target, struct tt_err *err),
                      struct tt_err *err) TT_MUST_USE;
/* Returns TT_EBADREQUEST unless the target is a Deployment, StatefulSet or DaemonSet of the apps
 * group. Call it from within ctl_workload_each, because the message uses workload->label. */
int ctl_workload_check_rollout(const struct ctl_workload *workload, const struct ctl_target *target,
                               struct tt_err *err) TT_MUST_USE;
/* Initialises `path` with the API path of the target in the session's namespace. The caller frees
 * it with tt_buf_fini. */
void ctl_workload_path(const struct ctl_workload *workload, const struct ctl_target *target,
                       struct tt_buf *path);
int ctl_workload_patch(struct ctl_workload *workload, struct tt_str path, const char *content_type,
                       struct tt_str body, struct tt_err *err) TT_MUST_USE;

#endif
