/* The registry of kinds, published as immutable snapshots that API threads read without locks.
 *
 * tt_registry_get takes a reference to the current snapshot. A request uses one snapshot throughout
 * and must release it before the registry's owner expects all memory to be freed (a late reader
 * keeps it alive safely). tt_registry_define builds and publishes the next snapshot from the
 * built-in kinds and the CRDs, sharing whatever is unchanged.
 *
 * Ownership: kinds, types and documents belong to snapshots.
 * Thread: any for get, ref and unref; one writer at a time for define.
 * Errors: tt_kinds_defined reports why a definition cannot be served. */
#ifndef MODEL_SCHEMA_REGISTRY_H
#define MODEL_SCHEMA_REGISTRY_H

#include "model/schema/schema.h"

struct tt_registry;
struct tt_kinds; /* one snapshot */

/* Creates a registry with the built-in kinds. */
int tt_registry_new(struct tt_registry **ret_registry, struct tt_err *err) TT_MUST_USE;
void tt_registry_free(struct tt_registry *registry);
TT_DEFINE_AUTO(tt_registry)
/* A stored CustomResourceDefinition; borrowed. */
struct tt_definition {
    struct tt_str name; /* "crontabs.stable.example.com" */
    struct tt_str json; /* the whole object */
    uint64_t revision;  /* an unchanged revision is not parsed again */
};
/* Limits for all definitions together. Definitions beyond them are not served. */
enum { TT_DEFINITIONS_MAX = 1024, TT_DEFINITIONS_SIZE_MAX = 32 << 20 };
/* Serves the built-in kinds and exactly these definitions, given oldest first. The older definition
 * wins a name conflict. `revision` is their store revision. The result is the same on every
 * member. */
void tt_registry_define(struct tt_registry *registry, const struct tt_definition *definitions,
                        size_t count, uint64_t revision);
/* Returns the revision of the latest tt_registry_define, or 0. Lock-free. A snapshot taken
 * afterwards is at least as new. */
uint64_t tt_registry_revision(const struct tt_registry *registry);

struct tt_kinds *tt_registry_get(struct tt_registry *registry); /* returns a reference */
/* Returns the generation of the current snapshot. Lock-free. */
uint64_t tt_registry_generation(const struct tt_registry *registry);
struct tt_kinds *tt_kinds_ref(struct tt_kinds *kinds);
void tt_kinds_unref(struct tt_kinds *kinds); /* accepts NULL */
void tt_kinds_free(struct tt_kinds *kinds);  /* tt_kinds_unref, for TT_AUTO */
/* Increases with each change. */
TT_DEFINE_AUTO(tt_kinds)
uint64_t tt_kinds_generation(const struct tt_kinds *kinds);

/* Reports whether the snapshot has a definition of this name. If so, *ret_problem is the reason why
 * it is not served, or "". */
bool tt_kinds_defined(const struct tt_kinds *kinds, struct tt_str name, const char **ret_problem);

/* Returns the kind of a resource, borrowed from the snapshot, or NULL. */
const struct tt_kind *tt_kinds_resource(const struct tt_kinds *kinds, struct tt_str group,
                                        struct tt_str version, struct tt_str plural);
/* Returns the kind for an object's apiVersion ("v1", "apps/v1") and kind, or NULL. */
const struct tt_kind *tt_kinds_kind(const struct tt_kinds *kinds, struct tt_str api_version,
                                    struct tt_str kind);
/* Returns a shared type by its full name ("io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions"). */
const struct tt_type *tt_kinds_type(const struct tt_kinds *kinds, struct tt_str name);
size_t tt_kinds_count(const struct tt_kinds *kinds);
/* Returns the kind at `index`. Kinds are ordered by group, version and plural. */
const struct tt_kind *tt_kinds_at(const struct tt_kinds *kinds, size_t index);
bool tt_kinds_has_group_version(const struct tt_kinds *kinds, struct tt_str group,
                                struct tt_str version);

#endif
