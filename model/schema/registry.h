/* The registry of kinds, published as immutable snapshots that API threads read without locks.
 *
 * tt_registry_get takes a reference to the current snapshot, and a request uses that one snapshot
 * throughout. A snapshot stays valid until its last reference is released, even after
 * tt_registry_free. tt_registry_define builds and publishes the next snapshot from the built-in
 * kinds and the CRDs, sharing whatever is unchanged.
 *
 * Ownership: kinds, types and documents belong to snapshots.
 * Thread: any for get, ref and unref; one writer at a time for define.
 * Errors: tt_kinds_defined reports why a definition cannot be served. */
#ifndef MODEL_SCHEMA_REGISTRY_H
#define MODEL_SCHEMA_REGISTRY_H

#include "base/map.h"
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
/* Publishes a new registry snapshot with the built-in kinds and exactly these CRDs, given oldest
 * first, unless their names, revisions and order are unchanged. A CRD that is invalid, exceeds the
 * limits or loses a name conflict (ADR 0748) is not served (tt_kinds_defined). Always records
 * `revision`, the store revision at which they were read. Borrows `definitions` only for the
 * call. */
void tt_registry_define(struct tt_registry *registry, const struct tt_definition *definitions,
                        size_t count, uint64_t revision);
/* Returns the store revision passed to the latest tt_registry_define, or 0, without locking. A
 * snapshot taken afterwards is at least as new. */
uint64_t tt_registry_revision(const struct tt_registry *registry);

/* Returns a new reference to the current immutable snapshot of all kinds. The caller releases it
 * with tt_kinds_unref. */
struct tt_kinds *tt_registry_get(struct tt_registry *registry);
/* Returns the generation of the registry's current snapshot, a counter that increases whenever a
 * CRD is added, removed or written, even if the kinds stay the same. Takes no lock. */
uint64_t tt_registry_generation(const struct tt_registry *registry);
struct tt_kinds *tt_kinds_ref(struct tt_kinds *kinds);
void tt_kinds_unref(struct tt_kinds *kinds); /* accepts NULL */
/* Locks and returns a map that all snapshots of the registry share, and that frees its values with
 * tt_free. One module defines its content (api/admission/network/allocations.h). */
struct tt_map *tt_kinds_lock_cache(const struct tt_kinds *kinds);
void tt_kinds_unlock_cache(const struct tt_kinds *kinds);
/* Releases one reference to the snapshot, like tt_kinds_unref. It exists for TT_AUTO. */
void tt_kinds_free(struct tt_kinds *kinds);
TT_DEFINE_AUTO(tt_kinds)
/* Returns the snapshot's generation, a counter that starts at 1 and increases with each snapshot
 * that the registry publishes. */
uint64_t tt_kinds_generation(const struct tt_kinds *kinds);

/* Reports whether the snapshot has a CRD of this name ("crontabs.stable.example.com"), served or
 * not. If so, *ret_problem receives the reason why it is not served, or "" if it is served. The
 * string is borrowed from the snapshot. */
bool tt_kinds_defined(const struct tt_kinds *kinds, struct tt_str name, const char **ret_problem);

/* Returns the kind served under this API group, version and plural resource name, borrowed from the
 * snapshot, or NULL if there is none. */
const struct tt_kind *tt_kinds_resource(const struct tt_kinds *kinds, struct tt_str group,
                                        struct tt_str version, struct tt_str plural);
/* Returns the kind for an object's apiVersion ("v1", "apps/v1") and kind, or NULL. */
const struct tt_kind *tt_kinds_kind(const struct tt_kinds *kinds, struct tt_str api_version,
                                    struct tt_str kind);
/* Returns the schema type with this full name, such as
 * "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions", or NULL if there is none. */
const struct tt_type *tt_kinds_type(const struct tt_kinds *kinds, struct tt_str name);
size_t tt_kinds_count(const struct tt_kinds *kinds);
/* Returns the kind at `index`, which must be less than tt_kinds_count. Kinds are ordered by group,
 * then version (stable before beta before alpha, newest first), then plural. */
const struct tt_kind *tt_kinds_at(const struct tt_kinds *kinds, size_t index);
bool tt_kinds_has_group_version(const struct tt_kinds *kinds, struct tt_str group,
                                struct tt_str version);

#endif
