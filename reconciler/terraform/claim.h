/* Keeps an object from taking over a resource that another object has created with the same ID
 * after the object's own resource was deleted (ADR 0833).
 *
 *   create succeeds → the controller stores a claim
 *   any later read  → the effector compares the resource with those of newer claims for its ID
 *   a match         → the operation fails without a result, and the object is superseded
 *
 * Ownership: arguments are borrowed.
 * Thread: resource_ functions on the pass's; tf_claim_ functions on the dispatcher's loop.
 * Errors: as documented. */
#ifndef RECONCILER_TERRAFORM_CLAIM_H
#define RECONCILER_TERRAFORM_CLAIM_H

#include "base/json.h"
#include "base/queue.h"
#include "reconciler/terraform/operation.h"
#include "reconciler/terraform/resource.h"

/* The error of an operation that has read another object's resource. No other failure has it. */
#define TF_ECLAIMED TT_EEXPIRED

/* Replaces the object's claim if the last run has created or renamed a resource. */
int resource_store_claim(const struct resource_pass *res, struct tt_err *err) TT_MUST_USE;
/* Removes the claim of the object `ref`, if it has one. The object need not exist. */
int resource_remove_claim(struct tt_pass *pass, const struct tt_object_ref *ref,
                          struct tt_err *err) TT_MUST_USE;
/* Adds the member `ownership`, which follows from the last run, to the next `request`. Returns
 * false if the arena is full. */
bool resource_carry_ownership(const struct resource_pass *res, yyjson_mut_val *request) TT_MUST_USE;
/* Reports whether the state in `run` refers to a resource that another object has created. This
 * lasts until the object creates or imports a resource. */
bool resource_is_superseded(const struct tt_effect_row *run);
/* Returns the explanation for TF_ECLAIMED. It does not identify the other object. */
struct tt_str resource_conflict_message(const struct resource_pass *res);

struct tf_claim_check {
    struct tt_list link;               /* in `creates` if the call creates a resource */
    struct tt_list *creates;           /* borrowed; the effector's running creates */
    const struct tt_effect_call *call; /* borrowed */
    uint64_t revision;                 /* of the store before the operation */
    struct tt_str read_id;             /* in the operation's arena; "" before the read */
};
/* Prepares the check for an operation that is about to start. The caller removes check->link from
 * its list when the call ends. */
void tf_claim_begin(struct tf_claim_check *check, struct tt_list *creates,
                    const struct tt_effect_call *call);
/* Checks the resource that `op` has just read with the state `prior`. Returns TF_ECLAIMED if
 * another object has created it, or TT_EUNAVAILABLE if another object may be creating it. */
int tf_claim_check(struct tf_claim_check *check, const struct tf_operation *op,
                   yyjson_mut_val *prior, struct tt_err *err) TT_MUST_USE;
/* Writes the member `checked` of a result that has a state, and `claim` if the operation has
 * created the resource or changed its ID. */
void tf_claim_write(const struct tf_claim_check *check, const struct tf_operation *op,
                    struct tt_json_writer *w);

#endif
