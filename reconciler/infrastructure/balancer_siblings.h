/* Counts the servers of a LoadBalancer's siblings: the other LoadBalancers with the same
 * spec.server. They configure one HAProxy process, and so share its sockets.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_INFRASTRUCTURE_BALANCER_SIBLINGS_H
#define RECONCILER_INFRASTRUCTURE_BALANCER_SIBLINGS_H

#include "base/map.h"
#include "reconciler/engine/pass.h"
#include "reconciler/infrastructure/balancer_decide.h"

struct balancer_siblings {
    struct tt_map *by_ns; /* owned; namespace -> size_t, its servers */
    size_t total;         /* the servers of all namespaces */
};

/* Counts the servers that the siblings of the LoadBalancer `view` last observed. An AWS target
 * group has no siblings. Ends the validity of temporary views. The caller frees
 * ret_siblings->by_ns, also after an error. */
int balancer_count_siblings(struct tt_pass *pass, const struct tt_view *view,
                            struct balancer_siblings *ret_siblings, struct tt_err *err) TT_MUST_USE;
/* Adds the siblings' servers to the counts of `usage`, which belongs to the namespace `ns`. */
void balancer_add_siblings(const struct balancer_siblings *siblings, struct tt_str ns,
                           struct balancer_usage *usage);

#endif
