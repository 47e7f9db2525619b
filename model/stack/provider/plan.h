/* Refines the change of a managed resource (an object that represents a Terraform provider's
 * resource) with the provider's plan, because only the provider knows whether a change forces a
 * replacement and which attributes it affects. A provider's plan is JSON; all members are optional:
 *
 *   {"action": "replace", "why": the fields that force it,
 *    "blocked": true (a replacement is required, but spec.replace is Never),
 *    "attributes": the attributes that change, with TT_UNKNOWN for values known after apply}
 *
 * `tuttictl plan` obtains it from a preview. The Stack controller writes TT_PLAN_REQUEST on the
 * object, whose controller responds in TT_PLAN_RESPONSE.
 *
 * Ownership: results are allocated in the world's arena.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_PROVIDER_PLAN_H
#define MODEL_STACK_PROVIDER_PLAN_H

#include "model/stack/change.h"

#define TT_MANAGED_GROUP "terraform.tutti.dev"
/* The last user who chose a part of the destination of a resource's Secrets. Its member
 * TT_SECRETS_EARLIER lists the other users whose choices may remain (ADR 0899). */
#define TT_SECRETS_AUTHOR  "status.secretsAuthor"
#define TT_SECRETS_EARLIER "earlier"
/* Annotations of a managed resource. The first two hold JSON. */
#define TT_PLAN_REQUEST  "terraform.tutti.dev/plan-request"  /* {id, arguments, mayReplace} */
#define TT_PLAN_RESPONSE "terraform.tutti.dev/plan-response" /* {id, time, plan or error} */
/* Carry state from a replaced object to its replacement. */
#define TT_APPLY_COUNT "terraform.tutti.dev/consecutive-applies"
#define TT_IMPORTED    "terraform.tutti.dev/imported"
/* The reason in the Ready condition of an object that waits for its Stack to replace it. */
#define TT_REASON_REPLACEMENT_PENDING "ReplacementPending"

/* Reports whether the kind represents a provider's resource. A data source does not. */
bool tt_kind_is_managed(const struct tt_kind *kind);
/* Returns the value of the object's annotation `name`, or "". */
struct tt_str tt_managed_annotation(yyjson_val *object, const char *name);
/* Reports whether the stored object, which may be NULL, waits for its Stack to replace it: its
 * Ready condition has the reason ReplacementPending, and status.observedGeneration is current. */
bool tt_managed_awaits_replacement(yyjson_val *stored);
/* Reports whether two objects are equal in the fields that decide where their Secrets are sent. */
bool tt_managed_is_same_destination(yyjson_mut_val *a, yyjson_mut_val *b);
/* Reports whether the JSON `manifest` specifies the whole destination of the Secrets of `object`,
 * including `imported`, its status.imported. Returns false if the arena is full. */
bool tt_managed_specifies_destination(struct tt_arena *arena, struct tt_str manifest,
                                      yyjson_mut_val *object, struct tt_str imported);
/* Reports whether the change depends on a provider's plan: it creates or updates a managed
 * resource, or the resource waits for its replacement. */
bool tt_stack_change_needs_provider(const struct tt_stack_change *change);
/* Applies the provider's `plan`, which may be NULL, to the change. The change may become a REPLACE,
 * or REJECTED if it may not be one. Sets status.attributes in change->desired to the values that
 * references will find after apply, so the result must not be written to the store. Does nothing
 * for kinds outside TT_MANAGED_GROUP. */
int tt_stack_change_refine(const struct tt_stack_world *world, struct tt_stack_change *change,
                           yyjson_val *plan, struct tt_err *err) TT_MUST_USE;
/* Makes the change a REPLACE, with a successor's name for CreateFirst, or REJECTED if the object is
 * protected, is being adopted or is outside a Stack. During a rollback, a protected resource with
 * dependencies, references or computed values becomes UNCHANGED with is_kept instead, as does
 * one that tt_rollback_keeps selects. `fields` names the fields that force the replacement.
 * Defined in change.c. */
int tt_stack_change_replace(const struct tt_stack_world *world, struct tt_stack_change *change,
                            struct tt_str fields, struct tt_err *err) TT_MUST_USE;
/* Reports whether the change replaces a managed resource by deleting it first. */
bool tt_stack_change_deletes_first(const struct tt_stack_change *change);
/* Rejects the change if it replaces a managed resource with CreateFirst and has values known only
 * after apply. Call it if a dependency is deleted first, which happens only across Stacks, where
 * CreateFirst does not extend. */
void tt_stack_change_check_order(struct tt_stack_change *change);
/* Extends CreateFirst from each managed resource to the managed resources that it depends on,
 * directly or not, because they cannot be deleted while its old resource exists. Returns false if
 * the graph's arena is full. */
bool tt_graph_propagate_create_first(struct tt_graph *graph) TT_MUST_USE;

#endif
