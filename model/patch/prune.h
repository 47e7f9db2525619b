/* Prunes the stored fields of an object that its kind does not define.
 *
 * Ownership: modifies the object in place.
 * Thread: the arena's.
 * Errors: none. */
#ifndef MODEL_PATCH_PRUNE_H
#define MODEL_PATCH_PRUNE_H

#include "model/object/object.h"

/* Prunes a loaded, and therefore converted, object before a patch or a manifest is merged into it,
 * so that strict validation reports only the new unknown fields. Of a built-in kind, prunes only a
 * status that is a subresource, which an update of the object restores from the stored one. */
void tt_object_prune(struct tt_object *object);

#endif
