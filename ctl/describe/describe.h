/* Formats an object as a human-readable page. Performs no I/O.
 *
 * Deployments, ReplicaSets, Pods and Nodes have their own layouts, with kubectl's labels. Other
 * kinds show their stored fields as YAML; for Secret values, only the size is shown.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: none; missing data is shown as missing. */
#ifndef CTL_DESCRIBE_DESCRIBE_H
#define CTL_DESCRIBE_DESCRIBE_H

#include <yyjson.h>

#include "ctl/describe/page.h"

struct ctl_description {
    struct ctl_page *page; /* borrowed; receives the output */
    yyjson_val *object;    /* borrowed */
    yyjson_val *related;   /* borrowed; see ctl_describe_related; NULL: unknown */
    uint64_t now_ms;       /* wall clock, for ages */
};
/* Appends to `path` the API path that lists the objects related to `object`: the ReplicaSets of a
 * Deployment, the non-terminated Pods of a Node, or the Pods of a ReplicaSet, StatefulSet,
 * DaemonSet or Job. Appends nothing for other kinds. */
void ctl_describe_related(yyjson_val *object, struct tt_buf *path);
void ctl_describe(const struct ctl_description *d);

#endif
