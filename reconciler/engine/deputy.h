/* Lets a controller act with the permissions of an identity (api/admission/deputy.h), and checks
 * the deletions that it performs for others.
 *
 * Ownership: results are in the pass's arena. The controller owns its RBAC index.
 * Thread: the engine's loop.
 * Errors: as documented per function. */
#ifndef RECONCILER_ENGINE_DEPUTY_H
#define RECONCILER_ENGINE_DEPUTY_H

#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/protection.h"
#include "api/admission/seal.h"
#include "reconciler/engine/controller.h"

#define TT_REASON_PAUSED "Paused"
enum { TT_PAUSED_POLL_MS = 2000 }; /* how often a paused object is authorized again */

/* The identity of one Stack, StateMachine or Placement during a pass. */
struct tt_identity {
    const struct tt_deputy *deputy; /* NULL: none was recorded, so nothing is restricted */
    struct tt_admission admission;  /* authorizes as the identity */
    yyjson_val *author;             /* its stored record; NULL for a named ServiceAccount */
    uint64_t account_revision;      /* at which its ServiceAccount was created; otherwise 0 */
    bool is_restricted;             /* the caller must authorize its actions with `admission` */
    bool needs_takeover;            /* it is invalid, whatever permissions it is granted */
};
/* Finds the identity that `object`, a stored object in the namespace `ns`, acts as: its
 * spec.serviceAccountName, else that of the Stack that still specifies it, else its author. Returns
 * TT_EFORBIDDEN for a missing ServiceAccount, an author whose namespace was recreated, a revoked
 * user or too deeply nested Stacks. Does not set pass->deputy. *rbac is the controller's RBAC
 * index, initially NULL, which this function replaces when it is needed and stale. */
int tt_pass_identity(struct tt_pass *pass, struct tt_rbac **rbac, struct tt_str ns,
                     yyjson_val *object, struct tt_identity *ret_identity,
                     struct tt_err *err) TT_MUST_USE;
/* Finds the identity in `author`, a record like status.author or NULL, as tt_pass_identity does. */
int tt_pass_author(struct tt_pass *pass, struct tt_rbac **rbac, yyjson_val *author,
                   struct tt_identity *ret_identity, struct tt_err *err) TT_MUST_USE;
/* Builds the record of `identity`, which must have a deputy, for tt_pass_author. Returns NULL if
 * the document is full. */
yyjson_mut_val *tt_deputy_author(const struct tt_identity *identity, yyjson_mut_doc *doc);
/* Returns the condition message for an object that is paused because `identity` is not authorized
 * (`cause`), and requeues the key after TT_PAUSED_POLL_MS. The caller sets the condition. */
struct tt_str tt_pass_pause(struct tt_pass *pass, const struct tt_identity *identity,
                            const struct tt_err *cause);
/* Acts like tt_pass_pause for an object that cannot be taken over. `advice` is the alternative to
 * granting the permission. */
struct tt_str tt_pass_pause_with_advice(struct tt_pass *pass, const struct tt_identity *identity,
                                        const struct tt_err *cause, const char *advice);
/* Sets the condition Paused in `object`, the edited copy of `view`, and records an Event. Removes
 * the condition if `message` is "". Sets *ret_changed to true if that changes the object, which the
 * caller still writes. Returns false if the arena is full. */
bool tt_pass_set_paused(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                        struct tt_str message, bool *ret_changed) TT_MUST_USE;

/* Filters watched changes: returns true for every update or deletion of a ClusterRole or a
 * ClusterRoleBinding, because it may revoke a permission. */
bool tt_predicate_revokes(const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer);
/* Filters watched changes as tt_predicate_revokes does, but for Roles and RoleBindings. */
bool tt_predicate_revokes_locally(const struct tt_change *change, const struct tt_object_ref *ref,
                                  struct tt_observer *observer);
/* Filters watched changes: returns true for the deletion of a ServiceAccount. */
bool tt_predicate_account_deleted(const struct tt_change *change, const struct tt_object_ref *ref,
                                  struct tt_observer *observer);
/* The `watches` entries of a controller whose objects may have to pause. Any tenant can delete a
 * ServiceAccount or change a RoleBinding, so that enqueues only its namespace; other objects pause
 * in their next pass. */
#define TT_WATCH_REVOCATIONS                                                                       \
    {.plural = TT_ANY_RESOURCE,                                                                    \
     .enqueue = TT_ENQUEUE_ALL,                                                                    \
     .delay_ms = TT_PAUSED_POLL_MS / 2,                                                            \
     .predicate = tt_predicate_revokes},                                                           \
        {.plural = TT_ANY_RESOURCE,                                                                \
         .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,                                                   \
         .delay_ms = TT_PAUSED_POLL_MS / 2,                                                        \
         .predicate = tt_predicate_revokes_locally},                                               \
    {                                                                                              \
        .plural = "serviceaccounts", .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,                       \
        .delay_ms = TT_PAUSED_POLL_MS / 2, .predicate = tt_predicate_account_deleted               \
    }

/* Acts like tt_pass_update_admitted, and tells admission that pass->deputy applies `manifest`,
 * which may be NULL. Admission then distinguishes the fields that the update only preserves. */
int tt_pass_apply(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                  yyjson_mut_val *manifest, struct tt_err *err) TT_MUST_USE;
/* Returns the cache for tt_protection_check, which the pass owns. */
struct tt_map *tt_pass_protection_cache(struct tt_pass *pass);
/* Returns TT_ECONFLICT and the reason if deleting the object would delete a protected object
 * (api/admission/protection.h). Returns TT_OK for an object that is already being deleted. */
int tt_pass_check_protection(struct tt_pass *pass, const struct tt_view *view,
                             struct tt_err *err) TT_MUST_USE;
/* Deletes an object like tt_pass_delete, but defaults to foreground propagation. */
int tt_pass_delete_foreground(struct tt_pass *pass, const struct tt_view *view,
                              struct tt_err *err) TT_MUST_USE;
/* Submits the deletion of an existing object to the admission policies and webhooks as a request of
 * `deputy`, or of the control plane if that is NULL. Returns TT_ECONFLICT and the reason for a
 * denial, and TT_EBUSY if the pass must commit first. If a webhook must be called, returns TT_OK
 * and marks the pass as pending. */
int tt_pass_review_delete(struct tt_pass *pass, const struct tt_view *view,
                          const struct tt_deputy *deputy, struct tt_err *err) TT_MUST_USE;

#endif
