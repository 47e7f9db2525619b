/* The permissions that a WorkflowSchedule needs. Its controller checks them again in each pass.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_EVENTS_WORKFLOW_SCHEDULE_H
#define API_ADMISSION_PLUGINS_EVENTS_WORKFLOW_SCHEDULE_H

#include "api/admission/object.h"

/* Checks that admission->subject, if any, has the permission that spec.target requires in a
 * Subscription (tt_authorize_subscription), such as create executions for a workflow. If
 * spec.overlap is Replace, the subject must also be allowed to patch all Executions in `ns`. */
int tt_authorize_workflow_schedule(struct tt_admission *admission, struct tt_str ns,
                                   yyjson_val *spec, struct tt_err *err) TT_MUST_USE;

#endif
