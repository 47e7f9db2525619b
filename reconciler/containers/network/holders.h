/* Remembers which namespace holds each address and port of the load balancers. After a release, it
 * stays reserved for that namespace for 10 minutes, so that a tenant's waiting Service cannot take
 * it from a Service that is being recreated (ADR 0442).
 *
 * The holders are in memory, and the reservations are also in a row, for the next leader. A release
 * that no leader observes leaves no reservation.
 *
 * Ownership: returned strings are valid until the next update, or holders_trim.
 * Thread: the controller's.
 * Errors: those of the pass. Holders and reservations beyond the limits are not recorded. */
#ifndef RECONCILER_CONTAINERS_NETWORK_HOLDERS_H
#define RECONCILER_CONTAINERS_NETWORK_HOLDERS_H

#include "base/map.h"
#include "reconciler/engine/pass.h"

struct holders;
struct holders *holders_new(void);
void holders_free(struct holders *holders);
/* Records the holders in `held`, which maps each address or port to its stored Service. Reserves
 * those that are no longer held, and requeues the pass for the next expiry. */
int holders_update(struct holders *holders, struct tt_pass *pass, const struct tt_map *held,
                   struct tt_err *err) TT_MUST_USE;
/* Adds a write of the reservations to the pass, unless they are stored already. Omits those in
 * `held`, which now includes the assignments of the pass. */
int holders_save(const struct holders *holders, struct tt_pass *pass, const struct tt_map *held,
                 struct tt_err *err) TT_MUST_USE;
/* Returns the namespace for which `key` is reserved, or "". */
struct tt_str holders_reserved_for(const struct holders *holders, struct tt_str key);
/* Selects the reservations of a namespace that the current pass has not assigned again. */
struct reservation_filter {
    struct tt_str ns;
    yyjson_val *pool;          /* the spec of the addresses' AddressPool; NULL selects ports */
    const struct tt_map *held; /* as for holders_save */
};
/* Ends the oldest selected reservation if there are more than `kept_max`. */
void holders_trim(struct holders *holders, const struct reservation_filter *filter,
                  size_t kept_max);
/* Returns the lowest selected address, or "". */
struct tt_str holders_lowest(const struct holders *holders,
                             const struct reservation_filter *filter);
/* Stores the next reservation, or returns false at the end. *cursor starts at 0. */
bool holders_next_reservation(const struct holders *holders, size_t *cursor, struct tt_str *ret_key,
                              struct tt_str *ret_ns);

#endif
