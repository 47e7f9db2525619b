/* The container reconcilers: Deployment → ReplicaSet → Pod, the scheduler, node lifecycle,
 * and the addresses of pods.
 *
 * Each *_plan.c is a pure function of one store version (reconciler/engine/pass.h); README.md says
 * what each decides and on which goldens it is tested.
 * Ownership: controllers are the caller's until tt_controller_free. Thread: the engine's loop.
 * Errors: told by the engine, which plans again. */
#ifndef RECONCILER_CONTAINERS_CONTAINERS_H
#define RECONCILER_CONTAINERS_CONTAINERS_H

#include "base/cidr.h"
#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_containers_domain; /* defined in domain.c */

struct tt_controller *tt_deployment_controller_new(void);
struct tt_controller *tt_replicaset_controller_new(void);
struct tt_controller *tt_replication_controller_new(void); /* the older form of the same */
struct tt_controller *tt_daemonset_controller_new(void);
struct tt_controller *tt_statefulset_controller_new(void);
struct tt_controller *tt_disruption_controller_new(void); /* how many pods may be evicted */
struct tt_controller *tt_job_controller_new(void);
struct tt_controller *tt_cronjob_controller_new(void); /* reads the machine's time zones */
struct tt_controller *tt_scheduler_controller_new(void);
struct tt_controller *tt_volume_controller_new(void); /* and their claims */

struct tt_controller *tt_node_controller_new(void);
struct tt_controller *tt_endpoint_controller_new(void);
/* The service `kubernetes`: how programs find the servers. cluster: kept. */
struct tt_controller *tt_api_service_controller_new(struct tt_cluster *cluster);
struct tt_controller *tt_isolation_controller_new(void); /* what NetworkPolicies amount to */
/* all: where the addresses of pods come from; /8 to /24, and each node gets a /24 of it. */
struct tt_controller *tt_pod_cidr_controller_new(struct tt_cidr all);

#endif
