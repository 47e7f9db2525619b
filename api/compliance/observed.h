/* Expresses the observed state of an external resource as a spec, so that a policy that was written
 * for the desired state also checks what exists.
 *
 * Ownership: the object is changed in place.
 * Thread: any.
 * Errors: none; a field for which the arena has no room keeps its desired value. */
#ifndef API_COMPLIANCE_OBSERVED_H
#define API_COMPLIANCE_OBSERVED_H

#include "model/object/object.h"

/* Replaces fields of the object's spec with the values that its status reports. Returns false, and
 * leaves the spec unchanged, if the status reports none. */
bool compliance_observe(struct tt_object *object);

#endif
