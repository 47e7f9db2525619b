/* Objects of users' kinds whose versions a webhook makes of each other (spec.conversion of their
 * definition). It is asked when an object is written: what it makes for the other versions is
 * stored beside the object, so that reading, listing and watching need nobody.
 *
 *   stored: {"kind", "apiVersion": V, "metadata", …, "tutti.dev/versions": {W: {"metadata", …}}}
 *
 * An object that has no such member differs between versions in apiVersion only.
 * Ownership: values move within the object's document. Thread: the document's. Errors: false: the
 * arena is full. */
#ifndef MODEL_CRD_CONVERSION_H
#define MODEL_CRD_CONVERSION_H

#include "model/object/object.h"

#define TT_VERSIONS_MEMBER "tutti.dev/versions"

/* May stored text have the member? */
bool tt_versions_in(struct tt_str stored);
/* The root of stored text as selectors see it, in the version of the kind; in the arena. NULL: it
 * cannot be read. */
yyjson_val *tt_versions_read(const struct tt_kind *kind, struct tt_arena *arena,
                             struct tt_str stored);
/* Of a stored object, just parsed: takes the member into object->versions, and the object becomes
 * what it is in the version of object->kind. */
bool tt_versions_take(struct tt_object *object) TT_MUST_USE;
/* other: the same object as a webhook made it for another version; its content moves. */
bool tt_versions_put(struct tt_object *object, const struct tt_object *other) TT_MUST_USE;
/* They say the same, but for what the system keeps in metadata. */
bool tt_versions_same(const struct tt_object *a, const struct tt_object *b);

#endif
