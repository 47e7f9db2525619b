/* Records the final state of a Stack's Job or Execution when it expires, in the row
 * t/stack-expired/<namespace>.<stack>.<resource type>.<object's namespace>.<object's name>.
 *
 * The row commits no later than the deletion. It stands in for the object, so that the Stack does
 * not run it again and references to it keep their values. The Stack removes the row when it
 * creates the object again or stops managing it.
 *
 * Ownership: results borrow from the version.
 * Thread: any.
 * Errors: those of reading an inventory. */
#ifndef MODEL_STACK_EXPIRED_H
#define MODEL_STACK_EXPIRED_H

#include "model/stack/inventory.h"

#define TT_EXPIRED_TABLE "stack-expired"

/* Appends to `id` the ID of the row for the Stack's object `ref`. */
void tt_expired_id(const struct tt_stack_id *stack, const struct tt_object_ref *ref,
                   struct tt_buf *id);
/* Returns the row that holds the final state of the Stack's expired object `ref`, or NULL if there
 * is no such row. */
const struct tt_item *tt_expired_get(const struct tt_version *version,
                                     const struct tt_stack_id *stack,
                                     const struct tt_object_ref *ref);
/* Sets *ret_stack to the Stack that manages `object`, whose identity is `ref`: the Stack that its
 * annotation names, provided that Stack's inventory lists `ref`. Otherwise the name is empty. The
 * result borrows from `object`. Adds the bytes of the inventory to *scanned_size. */
int tt_expired_find_stack(struct tt_version *version, const struct tt_object_ref *ref,
                          yyjson_val *object, uint64_t *scanned_size, struct tt_stack_id *ret_stack,
                          struct tt_err *err) TT_MUST_USE;

#endif
