/* Converts deprecated and shorthand fields to their stored form: a Secret's stringData to data, and
 * a pod's serviceAccount to serviceAccountName. Code that compares two versions of an object
 * (apply, diff) must normalize both first; otherwise a removed field appears to remain.
 *
 * Ownership: modifies the tree in place; new values are allocated in doc's arena.
 * Thread: that of the arena.
 * Errors: false if the arena is full. */
#ifndef MODEL_KINDS_CORE_NORMALIZE_H
#define MODEL_KINDS_CORE_NORMALIZE_H

#include "lib/json/json.h"
#include "model/schema/registry.h"

/* Converts, in place, a Secret's stringData to data, and serviceAccount to serviceAccountName in a
 * Pod or a pod template. Leaves custom resources unchanged. root may be NULL, partial or
 * unvalidated; malformed fields are left for the server to reject. Returns false if the arena is
 * full. */
bool tt_object_normalize(const struct tt_kind *kind, yyjson_mut_doc *doc, yyjson_mut_val *root);

/* Merges a Secret's stringData, base64-encoded, into its data and removes stringData. For a key in
 * both, stringData wins. Does nothing if either field is malformed. Returns false if the arena is
 * full. */
bool kinds_normalize_secret(yyjson_mut_doc *doc, yyjson_mut_val *secret);
/* Moves a Pod's deprecated serviceAccount field to serviceAccountName, or drops it if
 * serviceAccountName is already present. Returns false if the arena is full. */
bool kinds_normalize_pod(yyjson_mut_doc *doc, yyjson_mut_val *pod);

/* Returns a new array with copies of the tolerations in `list` that `others` lacks, ignoring
 * tolerationSeconds. Either list may be NULL. Returns NULL if the arena is full. */
yyjson_mut_val *tt_tolerations_without(yyjson_mut_doc *doc, yyjson_mut_val *list,
                                       yyjson_mut_val *others);

/* Sets each missing request in a container's `resources`, which may be NULL, to its limit. Returns
 * false if the arena is full. */
bool kinds_default_requests(yyjson_mut_doc *doc, yyjson_mut_val *resources);
/* Sets enableServiceLinks in a pod's `spec` to true if it is absent. Returns false if the arena is
 * full. */
bool kinds_default_service_links(yyjson_mut_doc *doc, yyjson_mut_val *spec);
/* Fills in a pod template's schema defaults and removes its empty members, in place. Also adds the
 * requests and enableServiceLinks that its pods get by default. Templates that are then equal
 * produce the same pods. Returns false if the arena is full. */
bool tt_pod_template_complete(const struct tt_kinds *kinds, yyjson_mut_doc *doc,
                              yyjson_mut_val *template) TT_MUST_USE;
/* Reports whether two objects of `kind` are equal or, for Kubernetes' own types, become equal with
 * defaults filled in and empty members removed. Modifies neither. Returns false if the arena is
 * full. */
bool tt_object_equivalent(const struct tt_kind *kind, struct tt_arena *arena, yyjson_mut_val *a,
                          yyjson_mut_val *b);

#endif
