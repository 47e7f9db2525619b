/* Relates Nodes to the machines of a namespace.
 *
 * Ownership: results borrow from the pass's store version.
 * Thread: the engine's loop.
 * Errors: a failed lookup counts as no owner. */
#ifndef RECONCILER_ENGINE_COST_MACHINE_H
#define RECONCILER_ENGINE_COST_MACHINE_H

#include "reconciler/engine/pass.h"

/* Returns the namespace whose join token admitted the node, or "". If that namespace was deleted,
 * the result matches no namespace; see tt_deleted_owner. */
struct tt_str tt_node_owner(struct tt_pass *pass, struct tt_str name);
/* Reports whether `node` exists and runs on the machine of the same name in `ns`, whose address is
 * `address`. The name alone proves nothing, because any tenant can choose it. */
bool tt_node_is_machine(struct tt_pass *pass, const struct tt_view *node, struct tt_str ns,
                        struct tt_str address);

#endif
