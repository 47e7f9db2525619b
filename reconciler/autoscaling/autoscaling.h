/* The controllers that scale workloads with demand.
 *
 * Ownership: the caller owns a new controller, which borrows the services in `env`.
 * Thread: constructors run on any thread, and controllers on their engine's loop.
 * Errors: none. */
#ifndef RECONCILER_AUTOSCALING_AUTOSCALING_H
#define RECONCILER_AUTOSCALING_AUTOSCALING_H

#include "reconciler/engine/domain.h"

extern const struct tt_domain tt_autoscaling_domain; /* defined in domain.c */

struct tt_controller *tt_hpa_controller_new(const struct tt_domain_env *env);
/* Creates that controller with another limit on the replicas that it caches, for tests. */
struct tt_controller *tt_hpa_controller_new_with_cache(const struct tt_domain_env *env,
                                                       size_t cache_size_max);
/* Returns the size of the replicas that the controller has cached. */
size_t tt_hpa_cache_size(const struct tt_controller *controller);
struct tt_controller *tt_metric_source_controller_new(const struct tt_domain_env *env);
struct tt_controller *tt_vpa_controller_new(const struct tt_domain_env *env);

#endif
