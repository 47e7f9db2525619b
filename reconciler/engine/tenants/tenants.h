/* Finds out whether a namespace has users who can interfere with a Stack's objects (ADR 0560).
 *
 * Ownership: borrows.
 * Thread: the reconciling thread.
 * Errors: none; a namespace whose RoleBindings cannot be read has tenants. */
#ifndef RECONCILER_ENGINE_TENANTS_TENANTS_H
#define RECONCILER_ENGINE_TENANTS_TENANTS_H

#include "model/stack/inventory.h"
#include "reconciler/engine/deputy.h"

/* Reports whether a RoleBinding that a Stack defines admits a tenant: it binds a user or a group, or
 * a built-in role that can create pods, to others than the Stack's identity. The bindings of an
 * application's own ServiceAccounts do not. */
bool tt_binding_admits_tenant(yyjson_val *binding, const struct tt_identity *identity);
/* Reports whether `ns` has a RoleBinding that admits a tenant, or one for others than `identity`
 * that is not in the Stack's inventory `rows`. A tenant can create the latter with any role. Ends
 * the validity of peeked views. */
bool tt_pass_has_tenants(struct tt_pass *pass, struct tt_str ns, const struct tt_identity *identity,
                         struct tt_inventory_index *rows);

#endif
