/* Reads hourly usage summaries (model/metrics/usage.h) in a reconcile pass.
 *
 * Ownership: results are in the caller's array.
 * Thread: the pass's.
 * Errors: those of tt_pass_row. */
#ifndef RECONCILER_ENGINE_PASS_USAGE_H
#define RECONCILER_ENGINE_PASS_USAGE_H

#include "model/metrics/usage.h"
#include "reconciler/engine/pass.h"

/* As the container of a query, selects the summaries of all containers but not of whole pods. */
#define TT_USAGE_ALL_CONTAINERS "*"

struct tt_usage_query {
    /* The top-level controller of the pods: a Deployment or CronJob rather than its ReplicaSets or
     * Jobs. A pod without a controller has the kind "Pod", and a node the kind "Node". */
    struct tt_workload_ref workload;
    struct tt_str container; /* "": whole pods, including their network traffic */
    uint64_t from_hour;      /* the first hour to return; 0: all that are retained */
};
/* Copies the matching summaries to `ret_hours`, oldest first. Unknown hours are absent. Omits the
 * hours before the workload's namespace was created. */
int tt_pass_usage(struct tt_pass *pass, const struct tt_usage_query *query,
                  struct tt_usage_hour ret_hours[TT_USAGE_HOURS_MAX], size_t *ret_count,
                  struct tt_err *err) TT_MUST_USE;

#endif
