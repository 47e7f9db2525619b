/* Accounts for MutatingAdmissionPolicies when a change is computed, so that their effect is neither
 * drift nor a reason to replace an object, and so that plans show it (ADR 0411).
 *
 * Ownership: results live in the documents of the change.
 * Thread: the arena's.
 * Errors: false if an arena is full. */
#ifndef MODEL_STACK_POLICY_MUTATED_H
#define MODEL_STACK_POLICY_MUTATED_H

#include "model/stack/change.h"

/* Sets *ret_admitted to change->desired, a prepared update of change->old, as the policies would
 * leave it; it stays unmutated if the change is trimmed, has unknown values or changes nothing.
 * Within a Stack, also resets a field of change->desired to its stored value if the policies
 * produce that value when `manifest` is created, and removes the unused node ports of a Service.
 * Returns false only on failure. */
bool tt_mutated_update(const struct tt_stack_world *world, struct tt_stack_change *change,
                       yyjson_mut_val *manifest, struct tt_object *ret_admitted) TT_MUST_USE;
/* Applies to the object `target` in `doc` the differences between the objects `before` and `after`.
 * Does not overwrite values of `target` that are known only after apply, but does remove them if
 * `after` drops the member. */
bool tt_mutated_overlay(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *before,
                        yyjson_mut_val *after) TT_MUST_USE;

#endif
