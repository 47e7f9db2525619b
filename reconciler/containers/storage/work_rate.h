/* Limits the rate at which a namespace with tenants causes work for the volume controller, whose
 * CPU account all namespaces share (ADR 0573). Work is measured in bytes read or compared.
 *
 * Ownership: the caller frees the token buckets with tt_map_free.
 * Thread: the controller's.
 * Errors: none. If too many namespaces have charges, further ones are not charged. */
#ifndef RECONCILER_CONTAINERS_STORAGE_WORK_RATE_H
#define RECONCILER_CONTAINERS_STORAGE_WORK_RATE_H

#include "base/map.h"
#include "reconciler/engine/pass.h"

struct tt_map *work_rate_new(void);
/* Removes the buckets that are full again. */
void work_rate_expire(struct tt_map *buckets, const struct tt_pass *pass);
/* Drains the bucket of `ns` by `size` bytes, if the namespace has tenants. */
void work_rate_charge(struct tt_map *buckets, const struct tt_pass *pass, struct tt_str ns,
                      uint64_t size);
/* Empties the bucket of `ns` for 5 seconds, and requeues the key for the other namespaces. Use it
 * when the namespace's denied volumes have spent the pass's budget for admission. */
void work_rate_suspend(struct tt_map *buckets, struct tt_pass *pass, struct tt_str ns);
/* Reports whether the bucket of `ns` is empty, and then requeues the key for when it is full. */
bool work_rate_defer(const struct tt_map *buckets, struct tt_pass *pass, struct tt_str ns);

#endif
