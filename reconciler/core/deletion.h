/* Paces the passes that wait for the content of a deleted namespace or CustomResourceDefinition.
 *
 * Ownership: the pass is borrowed.
 * Thread: the engine's.
 * Errors: none. */
#ifndef RECONCILER_CORE_DELETION_H
#define RECONCILER_CORE_DELETION_H

#include "reconciler/engine/pass.h"

/* Returns the delay until the next pass: 1 s, plus 1 s for each 8 MiB that `pass` has scanned. All
 * deletions of a controller share one CPU account, which a blocked deletion must not use up. */
static inline uint64_t deletion_poll_ms(const struct tt_pass *pass)
{
    return 1000 * (1 + pass->scanned_size / (8 << 20));
}

#endif
