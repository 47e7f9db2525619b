/* Server-side apply: tracks field ownership (metadata.managedFields) and merges a manager's applied
 * configuration into an object.
 *   applied configuration ─┐
 *   stored object ─────────┼─▶ tt_managed_apply ─▶ merged object and owners, or conflicts
 *   manager, force ────────┘
 * Ownership is tracked only after an object's first apply. From then on, every client write updates
 * it (tt_managed_update); other objects cost nothing. Status is tracked only after its own first
 * apply. Fields written by the control plane have no owner (ADR 0170, ADR 0441).
 * Source: Kubernetes' documentation of server-side apply. field_set.h describes the notation.
 *
 * Ownership: everything lives in the objects' arena.
 * Thread: the arena's.
 * Errors: TT_ECONFLICT with causes; TT_EBADREQUEST for a configuration that cannot be applied;
 * TT_ETOOLARGE if a limit is exceeded. */
#ifndef MODEL_PATCH_SERVER_SIDE_APPLY_H
#define MODEL_PATCH_SERVER_SIDE_APPLY_H

#include "model/object/object.h"

enum {
    TT_MANAGER_SIZE_MAX = 128,    /* bytes in a manager's name */
    TT_MANAGED_APPLIERS_MAX = 32, /* Apply managers per object */
    TT_MANAGED_UPDATERS_MAX = 10, /* Update managers; further ones share an entry */
};

struct tt_manager {
    struct tt_str name;        /* the client's fieldManager; not empty */
    uint64_t now_ms;           /* wall clock, for the entry's time */
    bool force;                /* apply takes ownership instead of conflicting */
    struct tt_str subresource; /* through which it writes, or "" */
};

/* Returns metadata.managedFields, borrowed, or NULL if there is none. */
yyjson_mut_val *tt_managed_get(const struct tt_object *object);
/* Sets metadata.managedFields to managed, which must belong to the object's document and is moved.
 * NULL or an empty list removes the field. */
int tt_managed_set(struct tt_object *object, yyjson_mut_val *managed,
                   struct tt_err *err) TT_MUST_USE;
/* Reports whether two objects have equal metadata.managedFields, or both have none. */
bool tt_managed_equal(const struct tt_object *a, const struct tt_object *b);

/* Performs a server-side apply: merges the decoded `config` into `object`, a copy of the stored
 * object, removes the fields that only this manager owned and config now omits, and updates
 * managedFields. The first apply assigns the existing fields to "before-first-apply" or
 * "kubectl-client-side-apply". Removes from config the fields that manager->subresource cannot
 * write. Returns TT_ECONFLICT and fills ret_conflicts if other managers own changed fields and
 * manager->force is not set; `object` is then already modified. The manager "kubectl" takes over
 * the fields of a client-side apply without conflict, and updates its annotation; a manager named
 * in the label app.kubernetes.io/managed-by takes over those of "before-first-apply". Returns
 * TT_EINVALID beyond TT_MANAGED_APPLIERS_MAX managers, and TT_EBADREQUEST if config has
 * managedFields or a list key is missing or duplicated. */
int tt_managed_apply(struct tt_object *object, struct tt_object *config,
                     const struct tt_manager *manager, struct tt_issues *ret_conflicts,
                     struct tt_err *err) TT_MUST_USE;
/* Records `manager` as the owner of the fields of `config` in its managedFields, for a server-side
 * apply that creates the object. Removes status from config if it is a subresource. Returns
 * TT_EBADREQUEST if config already has managedFields, or a list key is missing or duplicated. */
int tt_managed_create(struct tt_object *config, const struct tt_manager *manager,
                      struct tt_err *err) TT_MUST_USE;
/* Makes `manager` the owner of the fields that a write other than apply added or changed from `old`
 * to `object`, and releases removed fields. Call it after tt_object_prepare_update. Does nothing if
 * `old` has no managedFields, or for a status write if no status field has an owner. Except for a
 * subresource, `claimed`, the managedFields sent by the client or NULL, replaces the stored entries
 * first; [] or [{}] stops the tracking. Returns TT_EINVALID if it is malformed. */
int tt_managed_update(struct tt_object *object, const struct tt_object *old,
                      yyjson_mut_val *claimed, const struct tt_manager *manager,
                      struct tt_err *err) TT_MUST_USE;

#endif
