/* Chooses the action for one server of a load balancer from its desired and actual state. Golden
 * cases are in tests/unit/reconciler/infrastructure.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_BALANCER_DECIDE_H
#define RECONCILER_INFRASTRUCTURE_BALANCER_DECIDE_H

#include "reconciler/engine/drift.h"

struct balancer_situation {
    bool is_leaving;            /* the server must be removed */
    bool is_late;               /* its drain deadline has passed */
    bool is_there;              /* it is registered in the balancer */
    bool is_changed;            /* its address or weight differs */
    bool is_out;                /* it was disabled and gets no requests */
    bool is_busy;               /* it is disabled but still has connections */
    bool is_applied;            /* the current desired state was applied before */
    enum tt_drift_policy drift;
};
/* Returns the drift action for a server. A server that is being removed has no drift. */
enum tt_drift_action balancer_judge(const struct balancer_situation *is);

enum balancer_action {
    BALANCER_NOTHING,
    BALANCER_ADD,
    BALANCER_SET,   /* address and weight */
    BALANCER_ENTER, /* enable it again */
    BALANCER_LEAVE, /* drain it, then remove it */
    BALANCER_CUT,   /* close its connections and remove it */
};
enum balancer_action balancer_decide(const struct balancer_situation *is);
/* Returns the command name of an action, or NULL for BALANCER_NOTHING. */
const char *balancer_order(enum balancer_action action);

#endif
