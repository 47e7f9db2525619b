/* Chooses the action for a Software object from its desired state and its last run. The function is
 * pure; golden cases are in tests/unit/reconciler/infrastructure.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_SOFTWARE_DECIDE_H
#define RECONCILER_INFRASTRUCTURE_SOFTWARE_DECIDE_H

#include <stdbool.h>

struct software_state {
    bool is_deleting;
    bool is_running;        /* its provider is running */
    bool is_applied;        /* the last run was for this spec and machine */
    bool is_recent;         /* the last run is not stale yet */
    bool is_server_ready;   /* the Server accepts logins */
    bool is_server_stopped; /* the Server is stopping, stopped or starting */
    bool is_server_busy;    /* other Software is being installed on it */
};

enum software_action {
    SOFTWARE_RUN,       /* install unless already installed */
    SOFTWARE_REPORT,    /* only report the last run's result */
    SOFTWARE_WAIT,      /* wait for its own run or another one to end */
    SOFTWARE_NO_SERVER, /* report that the Server is not ready */
    SOFTWARE_SUSPEND,   /* cancel the run until the Server starts again */
    SOFTWARE_RELEASE,   /* remove the finalizer; nothing is uninstalled */
};
enum software_action software_decide(const struct software_state *state);

#endif
