/* The controllers of the core object model: namespace and CRD deletion, garbage collection, Event
 * expiry, quotas and each namespace's default ServiceAccount and CA bundle ConfigMap.
 *
 * Ownership: the caller owns a controller until tt_controller_free.
 * Thread: the engine's loop.
 * Errors: the engine logs them and retries the key. */
#ifndef RECONCILER_CORE_CORE_H
#define RECONCILER_CORE_CORE_H

#include "base/cell.h"
#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_core_domain; /* defined in domain.c */

/* Creates the controller that deletes all objects of a terminating namespace, then the
 * namespace. */
struct tt_controller *tt_namespace_controller_new(void);
/* Creates the controller that writes the status of CustomResourceDefinitions and deletes the custom
 * objects of a definition that is being deleted. */
struct tt_controller *tt_definition_controller_new(void);
/* The usual owners_max, which limits the indexed owners and the dependents per owner. Beyond it,
 * foreground deletion and orphaning scan every object. */
enum { TT_GC_OWNERS_MAX = 1 << 20 };
/* Creates the garbage collector, which deletes objects whose owners no longer exist and performs
 * foreground and orphan deletion. owners_max limits the size of its owner index. */
struct tt_controller *tt_gc_controller_new(size_t owners_max);
/* Creates the controller that deletes each Event TT_EVENT_TTL_MS after its last occurrence. */
struct tt_controller *tt_event_controller_new(void);
/* Creates the controller that computes the usage of each ResourceQuota. */
struct tt_controller *tt_quota_controller_new(void);
/* Creates the controller that annotates the namespaces that have tenants. */
struct tt_controller *tt_tenant_controller_new(void);
/* Creates the controller that writes a non-expiring token, the CA bundle and the namespace to each
 * Secret of the type kubernetes.io/service-account-token, and deletes the Secret when its
 * ServiceAccount is deleted. */
struct tt_controller *tt_token_controller_new(void);
/* Creates the controller that rewrites stored objects which clients cannot decode. */
struct tt_controller *tt_repair_controller_new(void);
/* Creates the controller that copies the hourly resource usage summaries from `metrics` to the
 * store and deletes expired ones. Borrows `metrics`; if it is NULL, the controller only deletes. */
struct tt_controller *tt_usage_controller_new(struct tt_metric_store *metrics);
/* The CA bundle that verifies the servers' certificates. */
enum { TT_CA_BUNDLE_SIZE_MAX = 16 << 10 }; /* bytes: about ten certificates */
struct tt_ca_bundle {
    size_t size;                      /* of `text`; 0: unknown */
    char text[TT_CA_BUNDLE_SIZE_MAX]; /* concatenated PEM certificates */
};
/* Creates the controller that ensures that every namespace that is not terminating has the
 * ServiceAccount `default` and, once the servers' CA bundle is known, the ConfigMap
 * `kube-root-ca.crt` with that bundle. Borrows `ca_bundle`, a cell that holds a struct
 * tt_ca_bundle, until the controller is freed. Other threads may write the cell; the controller
 * polls it and updates the ConfigMaps. */
struct tt_controller *tt_account_controller_new(struct tt_cell *ca_bundle);

#endif
