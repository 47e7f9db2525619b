/* Keeps a rollback from destroying the external resources that the failed spec imported. The
 * rollback undoes an import by deleting the object with deletionPolicy: Retain (ADR 0704).
 *
 * Ownership: borrows its arguments.
 * Thread: the pass's.
 * Errors: TT_ETOOLARGE. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_IMPORT_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_IMPORT_H

#include "reconciler/infrastructure/stack/stack.h"

/* Reports whether the stored object may manage an external resource that it did not create. */
bool stack_is_import(const struct tt_object_ref *ref, yyjson_val *object);
/* Reports whether the object is an import that a rollback must keep, because a quota would block
 * its deletion with Retain (ADR 0587). Returns true if such an object cannot be read. */
bool stack_is_counted_import(const struct stack_pass *stack, const struct tt_object_ref *ref);
/* Prepares `object`, the copy of `view` that is marked for deletion. Passes the rollback state to a
 * nested Stack or GitRepository. In a rollback, sets the deletion policy of an import to Retain. */
int stack_prepare_deletion(const struct stack_pass *stack, const struct tt_view *view,
                           struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Reports whether a Terraform resource that a rollback could not revert may use the object. */
bool stack_may_be_used(const struct stack_pass *stack, const struct tt_object_ref *ref);
/* Sets TT_INVENTORY_KEPT in the row of an object that a rollback does not prune, unless the object
 * is new and remains only for stack_may_be_used. */
int stack_mark_kept(struct stack_pass *stack, const struct tt_inventory_entry *entry,
                    struct tt_err *err) TT_MUST_USE;

#endif
