/* Orders and paces the deletion of the content of a namespace or CustomResourceDefinition.
 *
 * Ownership: the pass is borrowed.
 * Thread: the engine's.
 * Errors: those of a pass. */
#ifndef RECONCILER_CORE_DELETION_H
#define RECONCILER_CORE_DELETION_H

#include "reconciler/engine/pass.h"

/* Returns the delay until the next pass: 1 s, plus 1 s for each 8 MiB that `pass` has scanned. All
 * deletions of a controller share one CPU account, which a blocked deletion must not use up. */
static inline uint64_t deletion_poll_ms(const struct tt_pass *pass)
{
    return 1000 * (1 + pass->scanned_size / (8 << 20));
}

/* Reports whether the objects of a resource restrict other objects of their namespace, and must
 * outlive them when the namespace is deleted. */
static inline bool deletion_is_restriction(struct tt_str group, struct tt_str resource)
{
    static const char *const restrictions[][2] = {
        {"", "limitranges"},
        {"", "resourcequotas"},
        {"cost.tutti.dev", "budgets"},
        {"cost.tutti.dev", "scalingbounds"},
        {"infra.tutti.dev", "firewallrules"},
        {"network.tutti.dev", "networkisolations"},
        {"networking.k8s.io", "networkpolicies"},
    };
    for (size_t i = 0; i < sizeof restrictions / sizeof restrictions[0]; i++) {
        if (tt_str_eq_c(group, restrictions[i][0]) && tt_str_eq_c(resource, restrictions[i][1])) {
            return true;
        }
    }
    return false;
}

/* Reports whether the namespace has pods, including terminating ones. */
bool deletion_has_pods(const struct tt_version *version, struct tt_str ns);
/* Reports whether the object's kind is the paramKind of an admission policy, and its namespace
 * still has pods that the policy may restrict. */
bool deletion_awaits_pods(struct tt_pass *pass, const struct tt_object_ref *ref);
/* Returns TT_ECONFLICT if the object must not be deleted with its owner or namespace: it is
 * protected, or is a Server that its pool may have to retain (ADR 0657). */
int deletion_check_cascade(struct tt_pass *pass, const struct tt_view *view,
                           struct tt_err *err) TT_MUST_USE;
/* Reports whether `dependent` is a ScalingBound that only the controller of `owner` can end, so
 * that an orphan deletion must not keep it. Returns false for a Safety bound (ADR 0742). */
bool deletion_is_derived_bound(const struct tt_view *dependent, const struct tt_view *owner);

#endif
