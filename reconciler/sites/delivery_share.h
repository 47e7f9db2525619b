/* Divides the Deliveries that a site's agent can hold among the hub's namespaces (base/share.h).
 *
 * Ownership: borrows its arguments.
 * Thread: the pass's.
 * Errors: none. */
#ifndef RECONCILER_SITES_DELIVERY_SHARE_H
#define RECONCILER_SITES_DELIVERY_SHARE_H

#include "reconciler/engine/engine.h"

/* Reports whether the pass may create the Delivery with the store key `key`. Otherwise schedules a
 * retry and records an Event on `placement`, unless *is_reported is set, and sets it. */
bool delivery_share_admit(struct tt_pass *pass, struct tt_str key, const struct tt_view *placement,
                          bool *is_reported);

#endif
