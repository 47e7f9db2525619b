/* Predicts from manifests alone what the change or withdrawal of a delivered object can destroy.
 * The hub and the site agent both hold such changes until a user confirms them.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none; an unknown kind counts as stateful. */
#ifndef MODEL_STACK_POLICY_DATA_LOSS_H
#define MODEL_STACK_POLICY_DATA_LOSS_H

#include "lib/json/json.h"
#include "model/schema/registry.h"

/* Reports whether updating the manifest of an object delivered to a site from `before` to `now`
 * would scale spec.replicas down to 0 or remove a name from a Stack's spec.resources, or may remove
 * instances of its loops and conditions. */
bool tt_manifest_is_destructive(yyjson_val *before, yyjson_mut_val *now);
/* Reports whether withdrawing the manifest may delete data that the hub cannot restore. */
bool tt_manifest_deletes_data(const struct tt_kinds *kinds, yyjson_val *manifest);
/* Reports whether updating a manifest from `before` to `now` may delete data by scaling down or
 * replacing something. In a Stack, it may if a stateful resource differs, or anything that the
 * resource references does. */
bool tt_manifest_changes_data(const struct tt_kinds *kinds, yyjson_val *before,
                              yyjson_mut_val *now);

#endif
