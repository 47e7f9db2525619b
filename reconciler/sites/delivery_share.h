/* Divides the Deliveries that a site's agent can hold among the hub's namespaces (base/share.h).
 *
 * Ownership: borrows its arguments.
 * Thread: the pass's.
 * Errors: none. */
#ifndef RECONCILER_SITES_DELIVERY_SHARE_H
#define RECONCILER_SITES_DELIVERY_SHARE_H

#include "reconciler/engine/engine.h"

/* Reports whether a new Delivery with the store key `key` fits in the share that the Placement's
 * namespace has at the site; the pass's earlier writes count as Deliveries. If not, schedules a
 * retry, records an Event on `placement` unless *is_reported is set, and sets *is_reported. Returns
 * true for an invalid key. */
bool delivery_share_admit(struct tt_pass *pass, struct tt_str key, const struct tt_view *placement,
                          bool *is_reported);

#endif
