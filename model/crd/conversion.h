/* Storage of custom resources whose versions are converted by a webhook (spec.conversion of the
 * CRD). An object is stored in the version that was the storage version when it was written, its
 * source. Its forms in the other versions are cached with it, until the CRD's generation changes:
 *   stored: {"kind", "apiVersion": V, "metadata", ...,
 *            "tutti.dev/versions": {W: {"metadata", ...}, "generation": N}}
 * A reader of any other version must call the webhook (api/admission/convert.h); tt_object_stored
 * and tt_object_text fail rather than return unconverted fields.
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
 * Returns the root, or NULL if those conversions have no valid one for `kind`, the JSON cannot be
 * parsed or the arena is full. */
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
/* Returns the stored object `root` in the API version `kind`: `root` itself, or a copy in `arena`.
 * Returns NULL if the conversion needs a webhook or the arena is full. */
yyjson_val *tt_versions_view(const struct tt_kind *kind, struct tt_arena *arena, yyjson_val *root);
/* Adds to a CRD's spec.conversion.webhook, in `doc`, what decides whether cached conversions are
 * valid: the CRD's generation and the names of its versions. Returns false if the arena is full. */
bool tt_versions_define(yyjson_mut_doc *doc, yyjson_mut_val *spec, int64_t generation) TT_MUST_USE;
/* Reports whether the stored object can be read as `kind` without calling a conversion webhook: the
 * CRD has none, the object is stored in that version, or it has a valid cached conversion. */
bool tt_versions_available(const struct tt_kind *kind, struct tt_str stored);
/* Reports whether a freshly parsed stored object can be read as object->kind without calling a
 * conversion webhook, as tt_versions_available does for text. Call it before tt_versions_take. */
bool tt_versions_contain(const struct tt_object *object);
/* Returns the version of `kind` from which a stored object is converted: the one in which it is
 * stored, or a cached one if the CRD no longer has that version. The result for a version that is
 * neither served nor the storage version is allocated in the arena and has no defaults. Returns
 * NULL if the arena is full. */
const struct tt_kind *tt_versions_source(const struct tt_kind *kind, struct tt_arena *arena,
                                         struct tt_str stored);
/* Returns the storage version of a custom resource kind. It may not be served. */
const struct tt_kind *tt_versions_storage(const struct tt_kind *kind);
/* Returns the apiVersion in which an object is stored. */
struct tt_str tt_versions_stored_as(struct tt_str stored);
/* Reports whether a stored object has a cached conversion to `api_version`, even an expired one. */
bool tt_versions_is_cached(struct tt_str stored, struct tt_str api_version);
/* Changes a custom resource that is about to be encoded to its storage version, unless that needs a
 * conversion that object->versions lacks. Replaces the object's trees instead of modifying them.
 * Returns false if the arena is full. */
bool tt_versions_to_storage(struct tt_object *object) TT_MUST_USE;

#endif
