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
#include "reconciler/containers/scheduler/headroom.h"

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
/* Sets *ret_fits to whether a pending pod and the bound pods of its namespace fit the limits on
 * devices and huge pages, which admission cannot apply before a node has the resource. `node` is
 * the node that the pod would run on. Does not use the prices of `scaler`. */
int default_quotas_check(struct default_quotas *quotas, const struct autoscaler *scaler,
                         const struct pod_info *pod, const struct node_info *node, bool *ret_fits,
                         struct tt_err *err) TT_MUST_USE;
/* Sets *ret_is_enabled to whether the namespace `ns` needs a default quota. */
int default_quotas_check_enabled(struct tt_pass *pass, struct tt_str ns, bool *ret_is_enabled,
                                 struct tt_err *err) TT_MUST_USE;
/* Measures the headroom for `ns`, including the nodes that shared pools can add. The result borrows
 * `ns`. Does not use the prices of `scaler`. Invalidates the view of the last tt_pass_peek. */
int default_quotas_load_headroom(struct default_quotas *quotas, const struct autoscaler *scaler,
                                 struct tt_str ns, struct headroom *ret_headroom,
                                 struct tt_err *err) TT_MUST_USE;
/* Records that a pod is pending because of the headroom. */
void default_quotas_set_blocked(struct default_quotas *quotas, struct tt_pass *pass);
/* Retries such pods periodically, because the expiry of a grace period causes no change. Call it at
 * the start of each scheduling pass. */
void default_quotas_retry_blocked(struct default_quotas *quotas, struct sched_cache *cache,
                                  struct tt_pass *pass);
/* Reports whether a default quota has kept a pod pending since the previous call. */
bool default_quotas_take_blocked(struct default_quotas *quotas);

#endif
