/* The hooks of built-in kinds: the behaviour that a schema cannot express.
 *
 * Each folder model/kinds/AREA defines one struct tt_area in its hooks.c, and area.c lists the
 * areas. Generic code finds per-kind behaviour only through these tables. A kind that needs no hook
 * needs no row, and custom resources never have one.
 *
 * Ownership: all tables are static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_AREA_H
#define MODEL_KINDS_AREA_H

#include "model/object/ready.h"
#include "model/object/storage_alias.h"
#include "model/object/strategy.h"
#include "model/object/warnings.h"
#include "model/render/table_cells.h"
#include "model/schema/validation.h"

/* The hooks of one kind, for all of its versions. Only the three names are required. */
struct tt_kind_hooks {
    struct tt_str group, kind, resource; /* set with TT_KIND */
    struct tt_strategy strategy;
    struct tt_readiness readiness;
    /* Fields that are accepted but not fully supported. Ends with a NULL path. */
    const struct tt_field_warning *warnings;
    /* Adds the warnings that the table above cannot express. */
    void (*warn)(struct tt_issues *issues, yyjson_mut_val *root);
    /* Set if one version of this kind is stored as another group or version. */
    const struct tt_storage_alias *storage_alias;
    /* Why a Stack cannot manage objects of this kind, for the error message. NULL: it can. */
    const char *stack_rejection;
};
/* Starts a row. The arguments are string literals: the schema's group, kind and plural. */
#define TT_KIND(group_, kind_, resource_)                                                          \
    .group = {group_, sizeof(group_) - 1}, .kind = {kind_, sizeof(kind_) - 1},                     \
    .resource = {resource_, sizeof(resource_) - 1}

struct tt_area {
    const struct tt_kind_hooks *kinds;
    size_t kind_count;
    /* Defaulting and validation functions, which a type selects by name in its "rules". Each source
     * file has one table, which ends with a NULL name. The list ends with NULL. */
    const struct tt_rule *const *validators;
    /* Computed table cells, which a column selects with "#name". Ends with a NULL name. May be
     * NULL. */
    const struct cell_rendering *cells;
};

extern const struct tt_area kinds_area_core;
extern const struct tt_area kinds_area_workloads;
extern const struct tt_area kinds_area_autoscaling;
extern const struct tt_area kinds_area_network;
extern const struct tt_area kinds_area_storage;
extern const struct tt_area kinds_area_auth;
extern const struct tt_area kinds_area_extensions;
extern const struct tt_area kinds_area_infra;
extern const struct tt_area kinds_area_workflow;
extern const struct tt_area kinds_area_site;
extern const struct tt_area kinds_area_cost;
extern const struct tt_area kinds_area_kpi;
extern const struct tt_area kinds_area_secrets;
extern const struct tt_area kinds_area_gitops;
extern const struct tt_area kinds_area_policy;
extern const struct tt_area kinds_area_events;

/* All areas. Ends with NULL. */
extern const struct tt_area *const kinds_areas[];

/* Returns the hooks (kind-specific behaviour) of `kind` in constant time, or empty hooks if it has
 * none; never NULL. */
const struct tt_kind_hooks *tt_kind_hooks(const struct tt_kind *kind);
/* Searches for the hooks (kind-specific behaviour) of a built-in kind by API group and kind name.
 * Returns empty hooks if there are none; never NULL. */
const struct tt_kind_hooks *tt_hooks_by_kind(struct tt_str group, struct tt_str kind);
/* Searches for the hooks (kind-specific behaviour) of a built-in kind by API group and plural
 * resource name. Returns empty hooks if there are none; never NULL. */
const struct tt_kind_hooks *tt_hooks_by_resource(struct tt_str group, struct tt_str resource);

#endif
