/* The registry of kinds: immutable snapshots that API threads read without locks.
 *
 * A registry holds the current snapshot; tt_registry_get takes a reference to it (any thread), a
 * request keeps one snapshot from start to end and must let go of it before the registry's owner
 * expects all memory back (late readers keep it alive safely). tt_registry_define builds the next
 * snapshot from the built-in kinds and those that users define, and publishes it; what has not
 * changed is shared. Ownership: kinds, types and documents belong to snapshots. Thread:
 * get/ref/unref any; define one writer at a time. Errors: a definition that cannot be served is
 * told by tt_kinds_problem. */
#ifndef MODEL_SCHEMA_REGISTRY_H
#define MODEL_SCHEMA_REGISTRY_H

#include "model/schema/schema.h"

struct tt_registry;
struct tt_kinds; /* one snapshot */

/* With the built-in kinds. */
int tt_registry_new(struct tt_registry **ret_registry, struct tt_err *err) TT_MUST_USE;
void tt_registry_free(struct tt_registry *registry);
TT_DEFINE_AUTO(tt_registry)
/* A CustomResourceDefinition as the store has it; borrowed. */
struct tt_definition {
    struct tt_str name; /* "crontabs.stable.example.com" */
    struct tt_str json; /* the whole object */
    uint64_t revision;  /* of its row: the same one is not read again */
};
/* All of them together; what comes later is not served. */
enum { TT_DEFINITIONS_MAX = 1024, TT_DEFINITIONS_SIZE_MAX = 32 << 20 };
/* Serves the built-in kinds and exactly these, oldest first: a name that two want is the older
 * one's. revision: of the store that they come from. The same on every member. */
void tt_registry_define(struct tt_registry *registry, const struct tt_definition *definitions,
                        size_t count, uint64_t revision);
/* Of the newest define, 0 before the first: told without the lock, any thread. A snapshot that is
 * taken afterwards is at least as new. */
uint64_t tt_registry_revision(const struct tt_registry *registry);

struct tt_kinds *tt_registry_get(struct tt_registry *registry); /* refs */
/* Of the snapshot that get would return; without the lock, any thread. */
uint64_t tt_registry_generation(const struct tt_registry *registry);
struct tt_kinds *tt_kinds_ref(struct tt_kinds *kinds);
void tt_kinds_unref(struct tt_kinds *kinds); /* NULL is fine */
void tt_kinds_free(struct tt_kinds *kinds);  /* = unref, for TT_AUTO */
TT_DEFINE_AUTO(tt_kinds)
uint64_t tt_kinds_generation(const struct tt_kinds *kinds); /* grows with each that differs */

/* Is the definition of this name known to the snapshot, and why is it not served ("": it is)? */
bool tt_kinds_defined(const struct tt_kinds *kinds, struct tt_str name, const char **ret_problem);

/* Borrowed from the snapshot; NULL when absent. */
const struct tt_kind *tt_kinds_resource(const struct tt_kinds *kinds, struct tt_str group,
                                        struct tt_str version, struct tt_str plural);
/* api_version as in an object: "v1", "apps/v1". */
const struct tt_kind *tt_kinds_kind(const struct tt_kinds *kinds, struct tt_str api_version,
                                    struct tt_str kind);
/* A shared type by its full name ("io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions"). */
const struct tt_type *tt_kinds_type(const struct tt_kinds *kinds, struct tt_str name);
size_t tt_kinds_count(const struct tt_kinds *kinds);
/* Ordered by group, version, plural. */
const struct tt_kind *tt_kinds_at(const struct tt_kinds *kinds, size_t index);
bool tt_kinds_has_group_version(const struct tt_kinds *kinds, struct tt_str group,
                                struct tt_str version);

#endif
