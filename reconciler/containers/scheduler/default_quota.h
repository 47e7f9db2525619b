/* Maintains the default ResourceQuota of each namespace that has tenants, so that one namespace
 * cannot reserve all CPU, memory, storage and devices of the nodes (ADR 0565). It runs in the
 * scheduler's controller, because it reads the reservations from the scheduler's cache.
 *
 * Ownership: the caller owns the struct. It borrows the cache during a call.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_DEFAULT_QUOTA_H
#define RECONCILER_CONTAINERS_SCHEDULER_DEFAULT_QUOTA_H

#include "reconciler/containers/autoscaler/autoscaler.h"

struct default_quotas;

struct default_quotas *default_quotas_new(void);
void default_quotas_free(struct default_quotas *quotas); /* accepts NULL */
/* Enqueues the namespaces whose default quota the change may affect. Changes of pods, nodes and
 * pools are batched for at least a second. */
void default_quotas_observe(struct default_quotas *quotas, const struct sched_cache *cache,
                            const struct tt_change *change, const struct tt_object_ref *ref,
                            struct tt_observer *observer);
/* Reports whether default_quotas_observe enqueued `key`. */
bool default_quotas_is_key(struct tt_str key);
/* Creates, updates or deletes the default quota of the pass's namespace. */
int default_quotas_reconcile(struct default_quotas *quotas, const struct autoscaler *scaler,
                             struct tt_err *err) TT_MUST_USE;

#endif
