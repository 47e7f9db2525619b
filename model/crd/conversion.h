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

/* Reports whether a stored custom resource may contain TT_VERSIONS_MEMBER, the saved webhook
 * conversions to its other API versions. False positives are possible. */
bool tt_versions_present(struct tt_str stored);
/* Parses stored JSON into the arena, for use by selectors. A custom resource with saved webhook
 * conversions is first converted to the version of `kind`; other objects are parsed as stored.
 * Returns the root, or NULL if the JSON cannot be parsed or the arena is full. */
yyjson_val *tt_versions_read(const struct tt_kind *kind, struct tt_arena *arena,
                             struct tt_str stored);
/* Moves the saved conversions (TT_VERSIONS_MEMBER) of a freshly parsed stored custom resource into
 * object->versions. If one is for the API version of object->kind, swaps it with the object's
 * content; otherwise the content is unchanged. Returns false if the arena is full. */
bool tt_versions_take(struct tt_object *object) TT_MUST_USE;
/* Saves `other`, the conversion webhook's result for another API version of `object`, in
 * object->versions. Moves labels, annotations and all members except kind, apiVersion and metadata
 * out of `other` without copying, so its document must outlive `object`. Returns false if the arena
 * is full. */
bool tt_versions_put(struct tt_object *object, const struct tt_object *other) TT_MUST_USE;
/* Reports whether two objects are equal, ignoring kind, apiVersion and all metadata except labels
 * and annotations. */
bool tt_versions_equal(const struct tt_object *a, const struct tt_object *b);

#endif
