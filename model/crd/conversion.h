/* Storage of custom resources whose versions are converted by a webhook (spec.conversion of the
 * CRD). The webhook is called when an object is written, and its results for the other versions are
 * stored with the object, so that get, list and watch never call it.
 *   stored: {"kind", "apiVersion": V, "metadata", ...,
 *            "tutti.dev/versions": {W: {"metadata", ...}}}
 * An object without this member differs between versions only in apiVersion.
 *
 * Ownership: values are moved within the object's document.
 * Thread: the document's.
 * Errors: false if the arena is full. */
#ifndef MODEL_CRD_CONVERSION_H
#define MODEL_CRD_CONVERSION_H

#include "model/object/object.h"

#define TT_VERSIONS_MEMBER "tutti.dev/versions"

/* Reports whether stored JSON may contain TT_VERSIONS_MEMBER. False positives are possible. */
bool tt_versions_present(struct tt_str stored);
/* Parses stored JSON into the arena, converted to the version of kind, for use by selectors.
 * Returns the root, or NULL if the JSON cannot be parsed. */
yyjson_val *tt_versions_read(const struct tt_kind *kind, struct tt_arena *arena,
                             struct tt_str stored);
/* Moves TT_VERSIONS_MEMBER of a freshly parsed stored object into object->versions, and converts
 * the object to the version of object->kind. */
bool tt_versions_take(struct tt_object *object) TT_MUST_USE;
/* Adds other, the webhook's conversion of object to another version, to object->versions. Moves the
 * content out of other. */
bool tt_versions_put(struct tt_object *object, const struct tt_object *other) TT_MUST_USE;
/* Reports whether two objects are equal, ignoring kind, apiVersion and all metadata except labels
 * and annotations. */
bool tt_versions_equal(const struct tt_object *a, const struct tt_object *b);

#endif
