/* Records retention and protection when a resource is removed from a Stack.
 *
 * Inventory rows (inventory.h) hold these settings as of the last spec that the controller applied.
 * A user may set them in one edit and remove the resource in the next before the controller runs,
 * or set them in a spec that failed. The edit that removes a resource therefore records the
 * settings that its row lacks in an annotation on the Stack: "retain" or "protect", and the
 * object's reference.
 *
 * A Stack that is being deleted can also have "release" records. They name objects of the Stack or
 * its nested Stacks that the requester of the deletion may not delete (ADR 0877).
 *
 * Ownership: everything is allocated in the given arenas.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE, TT_EFORBIDDEN. */
#ifndef MODEL_STACK_RETENTION_H
#define MODEL_STACK_RETENTION_H

#include "base/map.h"
#include "model/stack/inventory.h"

#define TT_STACK_RETAINED "infra.tutti.dev/retained"

enum { TT_RETENTION_RELEASES_SIZE_MAX = 32 << 10 }; /* of the release records of one deletion */

/* An edit of a Stack. */
struct tt_retention_edit {
    struct tt_version *version;    /* borrowed */
    struct tt_arena *arena;        /* borrowed; for temporary data */
    struct tt_stack_id stack;      /* borrowed */
    const struct tt_graph *before; /* of the old spec; borrowed; zeroed if it is unreadable */
    bool is_by_user;               /* a user's edit cannot remove protected resources */
    const struct tt_graph *after;  /* of the new spec; borrowed; empty for a deletion */
};
/* Rewrites the TT_STACK_RETAINED annotation of `object`, the Stack after an edit, with the retain
 * and protect settings of removed resources that their inventory rows lack. Keeps earlier records
 * while their objects remain to be pruned. `old` is the Stack before the edit and may be the same
 * object. A nested Stack is recorded as protected if its manifest retains protected resources.
 * Returns TT_EFORBIDDEN if a user's edit removes a protected resource that has a row. */
int tt_retention_record(const struct tt_retention_edit *edit, const struct tt_object *old,
                        struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Copies the TT_STACK_RETAINED annotation (retain and protect settings of removed resources) from
 * the Stack `old` to `object`, or removes it from `object` if `old` has none. Use it for an edit
 * that does not change the spec, and with a NULL `old` for a new Stack. */
int tt_retention_keep(const struct tt_object *old, struct tt_object *object,
                      struct tt_err *err) TT_MUST_USE;
/* Updates the TT_STACK_RETAINED annotation of a Stack that is being deleted, as tt_retention_record
 * does for an edit that removes all resources. Protected resources do not cause an error. Nor
 * does an unreadable spec, whose settings apply by resource name. */
int tt_retention_record_deletion(struct tt_version *version, const struct tt_kinds *kinds,
                                 struct tt_object *stack, struct tt_err *err) TT_MUST_USE;
/* Appends a release record for `ref` to `releases`. */
void tt_retention_add_release(struct tt_buf *releases, const struct tt_object_ref *ref);
bool tt_retention_has_release(const struct tt_buf *releases, const struct tt_object_ref *ref);
/* Appends the release records of the stored Stack `stack` to `releases`. */
void tt_retention_get_releases(yyjson_val *stack, struct tt_buf *releases);
/* Adds `releases` to the TT_STACK_RETAINED annotation of a Stack that is being deleted. */
int tt_retention_record_releases(struct tt_object *stack, const struct tt_buf *releases,
                                 struct tt_err *err) TT_MUST_USE;
/* Indexes the Stack's TT_STACK_RETAINED annotation. Returns NULL if the Stack has none. The caller
 * frees the result with tt_map_free. */
struct tt_map *tt_retention_index(yyjson_val *stack);
/* Sets entry->is_retained and entry->is_protected if `index`, a result of tt_retention_index,
 * records those settings for the entry's object. A release counts as retention. */
void tt_retention_apply(const struct tt_map *index, struct tt_inventory_entry *entry);
/* Reports whether the Stack manifest `stack`, or one nested in it at any depth, has a resource with
 * `protect: true`. With `only_deleted`, skips the Stacks whose deletion retains their objects. */
bool tt_retention_protects(yyjson_val *stack, bool only_deleted);

#endif
