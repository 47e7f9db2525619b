/* Controllers that reconcile external infrastructure with its desired state. README.md describes
 * each one; reconciler/provider/README.md explains how to add one.
 *
 * Ownership: the caller frees a controller with tt_controller_free.
 * Thread: the engine's loop.
 * Errors: reported and retried by the engine. */
#ifndef RECONCILER_INFRASTRUCTURE_INFRASTRUCTURE_H
#define RECONCILER_INFRASTRUCTURE_INFRASTRUCTURE_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

/* On a LoadBalancer, and on a LoadBalancerBackend whose server may be registered. */
#define TT_BALANCER_FINALIZER "infra.tutti.dev/loadbalancer"

extern const struct tt_domain tt_infrastructure_domain; /* defined in domain.c */

/* Creates the controller that syncs DNSRecordSets to their DNS providers. */
struct tt_controller *tt_record_controller_new(void);
/* Creates the controller that provisions and deletes the machines of Server objects. */
struct tt_controller *tt_server_controller_new(void);
/* Creates the controller that applies and prunes the resources of Stacks. */
struct tt_controller *tt_stack_controller_new(void);
/* Creates the controller that installs Software objects on their Servers. */
struct tt_controller *tt_software_controller_new(void);
/* Creates the controller that creates and replaces the Servers of ServerPools. */
struct tt_controller *tt_pool_controller_new(void);
/* Creates the controller that reports in each FirewallRule's status whether the selected Servers
 * enforce it. The Server controller applies the rules. */
struct tt_controller *tt_firewall_controller_new(void);
/* Creates the controller that registers LoadBalancerBackends with their LoadBalancer's HAProxy
 * backend or AWS target group, and drains and removes deleted ones. */
struct tt_controller *tt_balancer_controller_new(void);
/* Creates the controller that reports and releases the backends of missing LoadBalancers. */
struct tt_controller *tt_backend_controller_new(void);
/* Creates the controller that manages the buckets of S3Bucket objects. */
struct tt_controller *tt_bucket_controller_new(void);

#endif
