/* Detects withdrawals that a mistake in a Site's labels, or in a Placement's spec.sites, may have
 * caused (ADR 0612).
 *
 * Ownership: arguments are borrowed.
 * Thread: the reconciling thread.
 * Errors: none; a site counts as excluded if a limit is exceeded. */
#ifndef RECONCILER_SITES_EXCLUDED_H
#define RECONCILER_SITES_EXCLUDED_H

#include "reconciler/sites/placement_pass.h"

/* The state of one pass. Initialize only `run`. */
struct excluded {
    struct placement_pass *run; /* borrowed */
    struct tt_map *workloads;   /* owned; by Delivery name; NULL until it is needed */
    size_t steps;               /* the work so far */
};
/* Reports whether a Placement might still deliver the object of an obsolete Delivery if its
 * spec.sites matched the labels of `site`. Resets run->scratch. */
bool excluded_by_labels(struct excluded *excluded, const struct tt_view *site,
                        const struct tt_view *delivery);
void excluded_fini(struct excluded *excluded);

#endif
