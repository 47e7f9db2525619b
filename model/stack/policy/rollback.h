/* Finds the data that predates a failed update, which an automatic rollback must not delete
 * (ADR 0707). Compares store revisions with world->ready_revision and world->update_revision.
 *
 * Ownership: arguments are borrowed.
 * Thread: that of the world's arena.
 * Errors: an object that cannot be read counts as such data. */
#ifndef MODEL_STACK_POLICY_ROLLBACK_H
#define MODEL_STACK_POLICY_ROLLBACK_H

#include "model/stack/change.h"

/* Reports whether an update of the object must rewrite its inventory row, whose revision then shows
 * a rollback that the object was updated. */
bool tt_rollback_tracks(const struct tt_stack_world *world, const struct tt_stack_change *change);
/* Reports whether a rollback must not replace the object: it is stateful or retained, and the
 * failed update changed it in place or gave it an existing volume. An object that a finished
 * rollback has reverted can be replaced again. */
bool tt_rollback_keeps(const struct tt_stack_world *world, const struct tt_stack_change *change);
/* Reports whether deleting the object `ref` would delete a claim or a volume that predates the
 * failed update. */
bool tt_rollback_loses_volume(const struct tt_stack_world *world, const struct tt_object_ref *ref);
/* Reports whether tt_rollback_retain_claims may read claims for the resource. */
bool tt_rollback_reads_claims(const struct tt_stack_world *world,
                              const struct tt_stack_resource *resource);
/* Sets whenScaled to Retain in the desired StatefulSet if a rollback removes a replica whose claim
 * predates the failed update. Returns false if the document is full. */
bool tt_rollback_retain_claims(const struct tt_stack_world *world,
                               const struct tt_stack_change *change) TT_MUST_USE;

#endif
