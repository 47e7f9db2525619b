/* Adds the pending changes and rollbacks of Stacks to the plan of a paused cluster.
 *
 * Ownership: borrows.
 * Thread: one at a time.
 * Errors: those of the session. */
#ifndef CTL_CLUSTER_RESUME_STACKS_H
#define CTL_CLUSTER_RESUME_STACKS_H

#include "base/map.h"
#include "ctl/common/session.h"
#include "ctl/common/table.h"

/* The tables have four columns: indentation, namespace, object and detail. */
struct ctl_resume_stacks {
    struct ctl_session *session;
    struct ctl_table *deletions, *changes, *rollbacks, *unplanned, *withheld;
    struct tt_map *listed; /* the changes that have a row */
    char *ns;              /* owned; the namespace being planned; initially NULL */
    uint64_t ns_start_ms;  /* monotonic */
    size_t ns_change_count;
};
/* Records a change for the table `section`. Returns false if it was already recorded. `named` has
 * the object's name and namespace. */
bool ctl_resume_record(struct tt_map *listed, const char *section, struct tt_str kind,
                       yyjson_val *named);
/* Records the manifest, which may be NULL, of an object that has a Delivery. Its pending changes
 * then get a row in `withheld`, and so do the Stacks of its namespace that cannot be planned. */
void ctl_resume_record_delivered(struct tt_map *listed, yyjson_val *manifest);
/* Plans every Stack that is not ready. A Stack that cannot be planned gets a row in `unplanned` and
 * is not an error, because its owner could otherwise prevent the resume. */
int ctl_resume_add_stacks(struct ctl_resume_stacks *plan, struct tt_err *err) TT_MUST_USE;

#endif
