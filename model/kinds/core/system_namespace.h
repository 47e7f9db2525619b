/* The namespaces that are reserved for the cluster's administrators. Only they are exempt from the
 * default Pod Security level and may use the system's priorities and reserved cluster IPs.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_SYSTEM_NAMESPACE_H
#define MODEL_KINDS_CORE_SYSTEM_NAMESPACE_H

#include "base/str.h"

#define TT_SYSTEM_NAMESPACE "kube-system"
/* On the Namespace kube-system, sets the Pod Security level of namespaces without an enforce
 * label. A cluster without the annotation enforces no level by default. */
#define TT_DEFAULT_POD_SECURITY_ANNOTATION "tutti.dev/default-pod-security"
/* On any other Namespace, "true" records that it has had tenants, and "false" that its users are
 * trusted (ADR 0566). */
#define TT_TENANTS_ANNOTATION "tutti.dev/tenants"
/* On a Namespace, lists the labels that the nodes of its new pods must have. Source: Kubernetes,
 * "Admission Control", PodNodeSelector. */
#define TT_NODE_SELECTOR_ANNOTATION "scheduler.alpha.kubernetes.io/node-selector"

static inline bool tt_namespace_is_system(struct tt_str ns)
{
    return tt_str_eq_c(ns, TT_SYSTEM_NAMESPACE) || tt_str_eq_c(ns, "kube-public") ||
           tt_str_eq_c(ns, "kube-node-lease");
}

#endif
