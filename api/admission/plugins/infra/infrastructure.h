/* The parts of the Infrastructure plugin that related plugins share.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: none. */
#ifndef API_ADMISSION_PLUGINS_INFRA_INFRASTRUCTURE_H
#define API_ADMISSION_PLUGINS_INFRA_INFRASTRUCTURE_H

#include "api/admission/context.h"

/* Reports whether the specs are equal, apart from `replicas`, which needs no grant. */
bool admission_keeps_infra_spec(const struct tt_object *object, const struct tt_object *old);

#endif
