/* What the volumes of a pod mean for where it can go: a volume is on one node, and one that is not
 * made yet will be on the node of the first pod that is placed with its claim.
 *
 * Ownership: texts and lists lie in the pass's arena. Thread: the plan's. Errors: TT_EBUSY: this
 * pass wrote to a claim of the pod already, so the next one decides. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_CLAIMS_H
#define RECONCILER_CONTAINERS_SCHEDULER_CLAIMS_H

#include "reconciler/engine/pass.h"

struct claims {
    struct tt_view *items; /* each claim once, in the arena */
    size_t count;          /* of items */
    struct tt_str node;    /* the only one it can go to; "": any */
    const char *trouble;   /* why it can go nowhere yet; NULL: nothing */
};
int claims_of_pod(struct tt_pass *pass, const struct tt_view *pod, struct claims *ret_claims,
                  struct tt_err *err) TT_MUST_USE;
/* The pod goes to this node, and with it the volumes that are not made yet. */
int claims_settle(struct tt_pass *pass, const struct claims *claims, struct tt_str node,
                  struct tt_err *err) TT_MUST_USE;

#endif
