/* Loads schema files into a unit, which holds the types and kinds of one or more files in one
 * arena.
 *
 * Ownership: a unit owns its arena, which holds its kinds and types. Types of a base unit are
 * borrowed, so a snapshot that holds a unit also holds its base.
 * Thread: one while loading, then read-only.
 * Errors: TT_EINVALID, naming the file and the type. */
#ifndef MODEL_SCHEMA_LOAD_H
#define MODEL_SCHEMA_LOAD_H

#include "model/schema/schema.h"

enum {
    UNIT_SIZE_MAX = 8 << 20, /* bytes of schemas per unit */
    UNIT_TYPES_MAX = 4096,
    UNIT_KINDS_MAX = 4096,
};

struct kinds_unit {
    uint32_t refs;          /* guarded by the registry's lock */
    struct tt_arena *arena; /* owned; holds the types and kinds */
    struct tt_type **types; /* owned array of named types; sorted once loaded */
    size_t type_count;
    struct tt_kind **kinds; /* owned array, in file order */
    size_t kind_count;
    const struct tt_kind *names; /* of a CRD: any version, even an unserved one; may be NULL */
};
struct kinds_source {
    const char *file;   /* for error messages */
    struct tt_str json; /* borrowed while loading */
};
/* Parses the schema files `sources` (at least one) into a new unit, a set of types and kinds, with
 * one reference. Type names are also resolved in `base`, which may be NULL and must outlive the
 * unit. Returns TT_EINVALID for an invalid schema, and TT_ETOOLARGE beyond the limits above. */
int kinds_unit_load(const struct kinds_source *sources, size_t count, const struct kinds_unit *base,
                    struct kinds_unit **ret_unit, struct tt_err *err) TT_MUST_USE;
/* Creates an empty unit (a set of schema types and kinds) with these capacities and one reference.
 * The caller fills it and then calls kinds_unit_sort. */
struct kinds_unit *kinds_unit_new(size_t type_max, size_t kind_max);
/* Sorts the unit's types by name, which kinds_unit_type requires for its lookup. */
void kinds_unit_sort(struct kinds_unit *unit);
/* Frees the unit with its types and kinds, regardless of `refs`. Accepts NULL. */
void kinds_unit_free(struct kinds_unit *unit);
/* Returns the FNV-1a hash of `text` seeded with the previous hash `before`, so that calls can be
 * chained over several texts. Pass 0 for the first text. The result differs from the hash of the
 * concatenated texts. */
uint64_t kinds_fingerprint(uint64_t before, struct tt_str text);
/* Builds, in the arena, the lookup table that tt_type_field needs. Call it after setting the type's
 * fields and field_count. Returns false if the arena is full. */
bool kinds_type_index(struct tt_arena *arena, struct tt_type *type) TT_MUST_USE;
/* Returns the unit's own type with this full name, or NULL. The unit must be sorted. */
const struct tt_type *kinds_unit_type(const struct kinds_unit *unit, struct tt_str name);

#endif
