/* Rejects the node ports that the type of a Service does not use.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EINVALID. */
#ifndef API_ADMISSION_NETWORK_UNUSED_PORTS_H
#define API_ADMISSION_NETWORK_UNUSED_PORTS_H

#include "api/admission/object.h"

/* Fails if a client sets a nodePort or healthCheckNodePort that `service` cannot have, unless the
 * stored Service `old`, which may be NULL, has it. Accepts the writes of controllers, because a
 * stored template, such as a Stack, may contain such a port. The caller removes accepted ports. */
int admission_check_unused_ports(const struct tt_admission *admission,
                                 const struct tt_object *service, yyjson_mut_val *old,
                                 struct tt_err *err) TT_MUST_USE;

#endif
