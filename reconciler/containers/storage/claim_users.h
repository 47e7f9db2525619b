/* Finds the scheduled, unfinished pods that use PersistentVolumeClaims. The map `users` has an
 * entry for each claim of interest: from NAMESPACE/NAME to the create_revision (uint64_t) of its
 * oldest pod, or UINT64_MAX.
 *
 * Ownership: the caller owns the map; its values are in the given arena.
 * Thread: the controller's.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_STORAGE_CLAIM_USERS_H
#define RECONCILER_CONTAINERS_STORAGE_CLAIM_USERS_H

#include "base/map.h"
#include "reconciler/engine/controller.h"

/* Adds an entry for the claim `key`, unless it has one. */
int claim_users_track(struct tt_map *users, struct tt_arena *arena, struct tt_str key,
                      struct tt_err *err) TT_MUST_USE;
/* Reads the pods of `ns` and updates the entries of their claims. */
int claim_users_search(struct tt_map *users, struct tt_pass *pass, struct tt_str ns,
                       struct tt_err *err) TT_MUST_USE;
/* Returns the create_revision of the claim's oldest pod, or UINT64_MAX if none was found. */
uint64_t claim_users_oldest(const struct tt_map *users, struct tt_str ns, struct tt_str name);
/* Accepts a finished or deleted pod with a claim, which may have been the claim's last user. */
bool claim_users_has_ended(const struct tt_change *change, const struct tt_object_ref *ref,
                           struct tt_observer *observer);

#endif
