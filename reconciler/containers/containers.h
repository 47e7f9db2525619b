/* The container controllers: workloads, the scheduler, volumes, node lifecycle and networking.
 *
 * Each *_controller.c reconciles from one store version (reconciler/engine/pass.h). README.md
 * describes each controller and its golden tests.
 *
 * Ownership: the caller owns a controller until tt_controller_free.
 * Thread: the engine's loop.
 * Errors: the engine logs them and retries the key. */
#ifndef RECONCILER_CONTAINERS_CONTAINERS_H
#define RECONCILER_CONTAINERS_CONTAINERS_H

#include "base/cidr.h"
#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_containers_domain; /* defined in domain.c */

struct tt_controller *tt_deployment_controller_new(void);
struct tt_controller *tt_replicaset_controller_new(void);
/* Creates the controller that maintains the pods of ReplicationControllers. */
struct tt_controller *tt_replication_controller_new(void);
struct tt_controller *tt_daemonset_controller_new(void);
struct tt_controller *tt_statefulset_controller_new(void);
/* Creates the controller that computes the status of PodDisruptionBudgets. */
struct tt_controller *tt_disruption_controller_new(void);
struct tt_controller *tt_job_controller_new(void);
/* Creates the controller that starts the Jobs of CronJobs. It reads the host's time zones. */
struct tt_controller *tt_cronjob_controller_new(void);
struct tt_controller *tt_scheduler_controller_new(void);
/* Creates the controller that binds PersistentVolumeClaims to volumes, and provisions and reclaims
 * PersistentVolumes. */
struct tt_controller *tt_volume_controller_new(void);
/* Creates the controller that creates the claims of pods' generic ephemeral volumes. */
struct tt_controller *tt_ephemeral_controller_new(void);
/* Creates the controller that gives unbound claims without a class the default StorageClass. */
struct tt_controller *tt_default_class_controller_new(void);

/* Creates the controller that taints unreachable and not-ready nodes, and evicts the pods that do
 * not tolerate a node's NoExecute taints. */
struct tt_controller *tt_node_controller_new(void);
struct tt_controller *tt_endpoint_controller_new(void);
/* Creates the controller that maintains the Service default/kubernetes and its endpoints, through
 * which pods reach the servers. Borrows `cluster`, the source of the server addresses, until the
 * controller is freed. */
struct tt_controller *tt_api_service_controller_new(struct tt_cluster *cluster);
/* Creates the controller that assigns external addresses to Services of type LoadBalancer without a
 * loadBalancerClass: an address of their namespace's AddressPool, or else the nodes' addresses. */
struct tt_controller *tt_service_balancer_controller_new(void);
/* Creates the controller that resolves Ingresses to VirtualHosts and sets their addresses. */
struct tt_controller *tt_ingress_controller_new(const struct tt_domain_env *env);
/* Creates the controller that resolves NetworkPolicies to addresses in NetworkIsolation objects. */
struct tt_controller *tt_isolation_controller_new(void);
/* Creates the controller that writes an Activator for each Service whose workloads start on demand,
 * and keeps them running with ScalingBounds while nodes report client connections. */
struct tt_controller *tt_activator_controller_new(void);
/* Creates the controller that assigns a free /24 of `all` to each Node without a spec.podCIDR, or
 * records a warning Event if none is free. `all` is the cluster's pod CIDR and must be /8 to
 * /24. */
struct tt_controller *tt_pod_cidr_controller_new(struct tt_cidr all);

#endif
