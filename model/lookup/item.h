/* Finds an object in a version of the store by its reference.
 *
 * Ownership: the result borrows from the version.
 * Thread: any.
 * Errors: none; a reference that is not a valid key names no object. */
#ifndef MODEL_LOOKUP_ITEM_H
#define MODEL_LOOKUP_ITEM_H

#include "model/object/keys.h"
#include "store/version.h"

/* Returns the stored item of the object `ref`, or NULL if the object does not exist or `ref` is
 * invalid, for example without a name. The value of an encrypted kind is not decrypted. */
const struct tt_item *tt_object_item(const struct tt_version *version,
                                     const struct tt_object_ref *ref);

#endif
