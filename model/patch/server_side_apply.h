/* Server-side apply: who owns which fields of an object (metadata.managedFields), and what becomes
 * of it when a manager applies what it wants.
 *
 *   applied configuration ─┐
 *   stored object ─────────┼─▶ tt_managed_apply ─▶ merged object, its owners │ conflicts
 *   manager, force ────────┘
 * Ownership of fields is kept for objects that were applied this way once, and from then on every
 * write of a client changes it (tt_managed_update); all others have none and cost nothing. What the
 * control plane writes, and all of status, belongs to nobody (ADR 0170).
 * Source: Kubernetes' documentation of server-side apply; the notation is in field_set.h.
 * Ownership: everything lives in the objects' arena. Thread: the arena's. Errors: TT_ECONFLICT with
 * causes, TT_EBADREQUEST for a configuration that cannot be applied, TT_ETOOLARGE for bounds. */
#ifndef MODEL_PATCH_SERVER_SIDE_APPLY_H
#define MODEL_PATCH_SERVER_SIDE_APPLY_H

#include "model/object/object.h"

enum {
    TT_MANAGER_SIZE_MAX = 128,    /* bytes of a manager's name */
    TT_MANAGED_APPLIERS_MAX = 32, /* managers that apply one object */
    TT_MANAGED_UPDATERS_MAX = 10, /* that write otherwise; further ones count as one */
};

struct tt_manager {
    struct tt_str name; /* as the client calls itself; not empty */
    uint64_t now_ms;    /* wall clock: when it changes what it owns */
    bool force;         /* of applying: takes what others own, instead of a conflict */
};

/* metadata.managedFields, borrowed; NULL: there are none. */
yyjson_mut_val *tt_managed_get(const struct tt_object *object);
/* Sets them; NULL or an empty list: there are none. managed: of the object's document, taken. */
int tt_managed_set(struct tt_object *object, yyjson_mut_val *managed,
                   struct tt_err *err) TT_MUST_USE;
bool tt_managed_equal(const struct tt_object *a, const struct tt_object *b);

/* config: decoded; what no client applies (status that is a subresource) is taken out of it.
 * object: as stored, becomes the merged one, its managedFields included. */
int tt_managed_apply(struct tt_object *object, struct tt_object *config,
                     const struct tt_manager *manager, struct tt_issues *ret_conflicts,
                     struct tt_err *err) TT_MUST_USE;
/* The same for an object that is not there yet: config gets its managedFields. */
int tt_managed_create(struct tt_object *config, const struct tt_manager *manager,
                      struct tt_err *err) TT_MUST_USE;
/* Of any other write: object is prepared, and its managedFields become what they are now. claimed:
 * those the client sent, to correct them; an empty list, or one with an empty entry, ends the
 * keeping. NULL: as they were. TT_EINVALID when they cannot be read. */
int tt_managed_update(struct tt_object *object, const struct tt_object *old,
                      yyjson_mut_val *claimed, const struct tt_manager *manager,
                      struct tt_err *err) TT_MUST_USE;

#endif
