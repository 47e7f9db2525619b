/* What one namespace wants at which site; internal to this folder.
 *
 * Ownership: borrows all. Thread: the engine's. Errors: told by the engine, which plans again. */
#ifndef RECONCILER_SITES_PLACEMENT_RECONCILE_H
#define RECONCILER_SITES_PLACEMENT_RECONCILE_H

#include "reconciler/engine/engine.h"
#include "reconciler/sites/settled.h"

/* What a leader remembers between plans; begun anew by each. */
struct placement_memory {
    uint64_t since_ms; /* Unix time from which on it has listened to sites; 0: it has not yet */
    struct settled *settled; /* owned by the controller */
};
/* key: a namespace. */
int placement_reconcile(struct placement_memory *memory, struct tt_pass *pass, struct tt_str key,
                        struct tt_err *err);

#endif
