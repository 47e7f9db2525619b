/* Finds the instances that Schedules list: EC2 and RDS instances, which have no object, and the
 * resources of providers.
 *
 * Ownership: an instance owns the response that its other fields borrow from.
 * Thread: one at a time.
 * Errors: those of the session; TT_ENOTFOUND if no Schedule lists the instance; TT_EBADREQUEST if
 * its name is ambiguous. */
#ifndef CTL_COST_INSTANCES_H
#define CTL_COST_INSTANCES_H

#include "ctl/common/session.h"
#include "model/cost/instances.h"

struct ctl_instance {
    struct ctl_response response; /* release it with ctl_response_fini, even on failure */
    yyjson_val *schedule, *entry; /* the deciding Schedule, and the entry in its status */
    struct tt_instance_ref ref;
};
/* Parses "ec2instance/ID" or "rdsinstance/ID", ignoring the case of the type. Returns false for any
 * other word. */
bool ctl_instance_parse(const char *word, struct tt_instance_ref *ret_ref);
/* Finds an instance by kind and name in status.instances of the Schedules in the session's
 * namespace. The name of an AWS instance may end in ".REGION". If several Schedules list the
 * instance, returns the first whose entry has the desiredState Running, or else the last. */
int ctl_instance_find(struct ctl_session *session, struct tt_str kind, struct tt_str name,
                      struct ctl_instance *ret_instance, struct tt_err *err) TT_MUST_USE;

#endif
