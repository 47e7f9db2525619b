/* From a CustomResourceDefinition to kinds: one for each version that is served.
 *
 * Types are built from its structural schema, so that defaults, unknown fields, patches and
 * discovery treat it as they treat our own; the schema itself stays, for checks of values and for
 * OpenAPI. Ownership: a unit of its own (load.h) with the parsed definition in it. Thread: one
 * while loading, then read-only. Errors: TT_EINVALID for what admission would refuse, TT_ETOOLARGE.
 */
#ifndef MODEL_CRD_CRD_H
#define MODEL_CRD_CRD_H

#include "model/schema/load.h"
#include "model/schema/registry.h"

#define TT_DEFINITION_GROUP    "apiextensions.k8s.io"
#define TT_DEFINITION_RESOURCE "customresourcedefinitions"
#define TT_DEFINITIONS_PREFIX                                                                      \
    "o/" TT_DEFINITION_GROUP "/" TT_DEFINITION_RESOURCE                                            \
    "/" /* of keys                             \
                                                             */
/* Keeps one until its objects are gone. */
#define TT_DEFINITION_FINALIZER "customresourcecleanup.apiextensions.k8s.io"

/* metadata: the type of every object's, which outlives the unit. */
int kinds_unit_define(const struct tt_definition *definition, const struct tt_type *metadata,
                      struct kinds_unit **ret_unit, struct tt_err *err) TT_MUST_USE;

#endif
