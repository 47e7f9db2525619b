/* Recognizes the namespace names that are also DNS domains. Pods search svc.cluster.local first, so
 * the Service `example` in the namespace `com` hides example.com from all of them (ADR 0911).
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_NETWORK_NAMESPACE_DOMAIN_H
#define MODEL_KINDS_NETWORK_NAMESPACE_DOMAIN_H

#include "base/str.h"

/* Reports whether `ns` is the last label of many host names that pods resolve. */
bool tt_namespace_is_common_domain(struct tt_str ns);

#endif
