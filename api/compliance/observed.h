/* Expresses the observed state of an external resource as a spec, so that a policy that was written
 * for the desired state also checks what exists.
 *
 * Ownership: the object is changed in place.
 * Thread: any.
 * Errors: none; a field for which the arena has no room keeps its desired value. */
#ifndef API_COMPLIANCE_OBSERVED_H
#define API_COMPLIANCE_OBSERVED_H

#include "model/object/object.h"

/* Replaces fields of the object's spec with observed values: a Terraform resource's spec.arguments
 * with its status.attributes (an argument without an attribute is kept), or the public access, tags
 * and firewall fields with the status.drift of an infra.tutti.dev object. Ignores other drift.
 * Returns whether it set or removed a field, even if the value was equal. */
bool compliance_observe(struct tt_object *object);

#endif
