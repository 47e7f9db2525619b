/* Caches the dependencies (ConfigMaps, Secrets, Services) whose Delivery is up to date, until the
 * object or the Delivery changes. Each pass covers all of possibly thousands of them, and most are
 * unchanged.
 *
 * Ownership: copies its keys.
 * Thread: the engine's.
 * Errors: none; an entry that does not fit is checked in every pass. */
#ifndef RECONCILER_SITES_SETTLED_H
#define RECONCILER_SITES_SETTLED_H

#include "model/object/keys.h"
#include "store/version.h"

enum settled_state {
    SETTLED_NOT,  /* must be checked */
    SETTLED_SENT, /* the Delivery is current; the site has not confirmed */
    SETTLED_DONE, /* the site has applied it */
};
struct settled;
struct settled *settled_new(void);
void settled_free(struct settled *settled);
/* Caches `state`, the progress of delivering an object to a site, as observed in the store
 * snapshot `version`. `delivery` is the Delivery's store key, and `has_tenants` describes the
 * source namespace. */
void settled_record(struct settled *settled, struct tt_str delivery, enum settled_state state,
                    bool has_tenants, const struct tt_version *version);
/* Removes the cached state of a deleted Delivery, given its store key. */
void settled_remove(struct settled *settled, struct tt_str delivery);
/* Returns the cached state of the Delivery with this store key, or SETTLED_NOT if there is none
 * or the Delivery, its source object or `has_tenants` has changed since it was cached. `source`
 * is the hub object that the Delivery copies, and `version` the current store snapshot. */
enum settled_state settled_state(const struct settled *settled, struct tt_str delivery,
                                 const struct tt_object_ref *source, bool has_tenants,
                                 const struct tt_version *version);
/* Returns the position at which the namespace's last reconciliation stopped because its transaction
 * was full, or 0. */
size_t settled_cursor(const struct settled *settled, struct tt_str ns);
/* Saves the position that settled_cursor returns for the namespace; 0 clears it. */
void settled_set_cursor(struct settled *settled, struct tt_str ns, size_t cursor);

#endif
