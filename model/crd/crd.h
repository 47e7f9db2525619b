/* Builds kinds from a CustomResourceDefinition, one for each served version.
 * Types are derived from the structural schema, so that defaulting, pruning, patches and discovery
 * work as they do for built-in kinds. The schema itself is kept for value validation and OpenAPI.
 *
 * Ownership: the result is a separate unit (load.h) that contains the parsed CRD.
 * Thread: one while loading, then read-only.
 * Errors: those of parsing the JSON; TT_ETOOLARGE. */
#ifndef MODEL_CRD_CRD_H
#define MODEL_CRD_CRD_H

#include "model/schema/load.h"
#include "model/schema/registry.h"

#define TT_DEFINITION_GROUP    "apiextensions.k8s.io"
#define TT_DEFINITION_RESOURCE "customresourcedefinitions"
#define TT_DEFINITIONS_PREFIX  "o/" TT_DEFINITION_GROUP "/" TT_DEFINITION_RESOURCE "/"
/* Keeps a deleted CRD until all of its objects are deleted. */
#define TT_DEFINITION_FINALIZER "customresourcecleanup.apiextensions.k8s.io"

/* Builds the kinds of a CRD, one per served version, into a new unit (a set of types and kinds in
 * one arena). metadata is the ObjectMeta type and must outlive the unit. The CRD must already be
 * validated; this fails only for malformed JSON, or with TT_ETOOLARGE for a missing spec or an
 * exceeded limit. */
int kinds_unit_define(const struct tt_definition *definition, const struct tt_type *metadata,
                      struct kinds_unit **ret_unit, struct tt_err *err) TT_MUST_USE;
/* Checks that `definition`, the validated update of a definition in `kinds`, leaves all served
 * definitions served. Returns TT_EINVALID for a name conflict or an exceeded limit of the cluster,
 * or the error of kinds_unit_define. Any thread may call it. */
int tt_kinds_check_update(const struct tt_kinds *kinds, const struct tt_definition *definition,
                          struct tt_err *err) TT_MUST_USE;
/* Returns the name of a definition that shares a name with the definition `name` although both are
 * established, or NULL. The result is borrowed from the snapshot. */
const char *tt_kinds_name_conflict(const struct tt_kinds *kinds, struct tt_str name);
/* Returns a private snapshot with the kinds of `kinds` and of `definitions`, except those that are
 * invalid or have a name conflict. The caller releases it. Any thread may call it. */
struct tt_kinds *tt_kinds_extend(const struct tt_kinds *kinds,
                                 const struct tt_definition *definitions, size_t count);
/* Reports whether `kinds` serves `kind`, a custom kind of any snapshot, from the same CRD spec. */
bool tt_kinds_serves_unchanged(const struct tt_kinds *kinds, const struct tt_kind *kind);
/* Reports whether spec.versions of the CRD at `root` has the version `name`. */
bool tt_definition_has_version(yyjson_mut_val *root, struct tt_str name);
/* Reports whether status.storedVersions of the CRD at `root` lists the version `name`. */
bool tt_definition_lists_stored(yyjson_mut_val *root, struct tt_str name);

#endif
