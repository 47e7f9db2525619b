/* Copies optional values from the result of a Server's effect to the Server's status.
 *
 * Ownership: arguments are borrowed; values are copied into the object's document.
 * Thread: that of the pass.
 * Errors: false if the size limit is exceeded. */
#ifndef RECONCILER_INFRASTRUCTURE_SERVER_STATUS_H
#define RECONCILER_INFRASTRUCTURE_SERVER_STATUS_H

#include "reconciler/engine/pass.h"

/* Sets status.machine, status.resizable and status.hostKeys from the result of an apply or a
 * refresh. */
bool server_status_set_machine(struct tt_object *object, yyjson_val *result);
/* Sets status.accountId and status.duplicateInstances if `result` describes an EC2 instance.
 * Records an Event when the duplicates change. */
bool server_status_set_aws(struct tt_pass *pass, const struct tt_view *view,
                           struct tt_object *object, yyjson_val *result);

#endif
