/* Classifies controllers for Quarantines. These properties are not part of a controller's
 * declaration, because engines that do not run the controller need them too.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_QUARANTINE_POLICY_H
#define RECONCILER_ENGINE_QUARANTINE_POLICY_H

#include "base/str.h"

/* Reports whether the controller's work for one namespace reads the objects of other tenants, so
 * that its crash may be attributed to the wrong namespace. */
bool tt_quarantine_is_shared(struct tt_str controller);
/* Reports whether only the controller's own crashes may pause it, because it enforces a limit,
 * revokes access, deletes namespaces or routes the traffic of running pods. */
bool tt_quarantine_is_essential(struct tt_str controller);
/* Reports whether a pause of `paused` can make a deadline of `controller` expire. */
bool tt_quarantine_has_deadline_dependency(const char *controller, struct tt_str paused);
/* Reports whether the controller must observe all objects of a namespace to reconcile that
 * namespace, or any key without a namespace. */
bool tt_quarantine_needs_all_objects(struct tt_str controller);

#endif
