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

extern const struct tt_domain tt_infrastructure_domain; /* defined in domain.c */

struct tt_controller *tt_record_controller_new(void);   /* DNSRecordSet */
struct tt_controller *tt_server_controller_new(void);   /* Server */
struct tt_controller *tt_stack_controller_new(void);    /* Stack */
struct tt_controller *tt_software_controller_new(void); /* Software */
struct tt_controller *tt_pool_controller_new(void);     /* ServerPool */
struct tt_controller *tt_firewall_controller_new(void); /* FirewallRule */
struct tt_controller *tt_balancer_controller_new(void); /* LoadBalancer and its backends */
struct tt_controller *tt_bucket_controller_new(void);   /* S3Bucket */

#endif
