/* Prunes the stored fields of a custom resource that its schema no longer defines.
 *
 * Ownership: modifies the object in place.
 * Thread: the arena's.
 * Errors: none. */
#ifndef MODEL_CRD_PRUNE_H
#define MODEL_CRD_PRUNE_H

#include "model/object/object.h"

/* Prunes a loaded, and therefore converted, object before a manifest is merged into it, so that
 * strict validation reports only the manifest's unknown fields. Ignores built-in kinds. */
void tt_crd_prune(struct tt_object *object);

#endif
