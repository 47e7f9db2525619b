/* Writes the digest of the applied manifest to inventory rows (model/stack/policy/drift.h).
 *
 * The members "applied" and "revision" precede all others. Rollbacks and the order of deletions
 * depend on when the other members were written, so "revision" preserves that revision when only
 * the digest changes.
 *
 * Ownership: arguments are borrowed.
 * Thread: the reconciling thread.
 * Errors: a digest that cannot be encrypted is omitted. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_DIGEST_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_DIGEST_H

#include "reconciler/infrastructure/stack/stack.h"

/* Returns the text of an existing row without its opening brace, "applied" and "revision". */
struct tt_str stack_row_members(const struct tt_inventory_entry *entry);
/* Adds the digest of change->manifest to `json`, the row that follows `old`, if `flags` (enum
 * tt_inventory_flag) or `change` show that the Stack has applied that manifest. Otherwise keeps the
 * digest that `old` has for the same object. Also records the UID of a Server. With
 * TT_INVENTORY_CREATED, the last write of the pass must be that of the object. */
void stack_add_digest(struct stack_pass *stack, const struct tt_stack_change *change,
                      const struct tt_inventory_entry *old, unsigned flags, struct tt_buf *json);
/* Returns the UID that the Stack has recorded for the Server `ref`, under any resource name. The
 * result is "" if an earlier version wrote the row, and matches no object if there is no row. */
struct tt_str stack_server_uid(struct stack_pass *stack, const struct tt_object_ref *ref);

#endif
