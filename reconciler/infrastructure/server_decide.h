/* Chooses the action for a Server from its desired state and its provider's last run. The functions
 * are pure; golden cases are in tests/unit/reconciler/infrastructure.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_SERVER_DECIDE_H
#define RECONCILER_INFRASTRUCTURE_SERVER_DECIDE_H

#include "reconciler/engine/drift.h"

enum server_run {
    SERVER_RUN_NONE,
    SERVER_RUN_APPLY,
    SERVER_RUN_REFRESH,
    SERVER_RUN_DELETE,
    SERVER_RUN_STOP,
};

struct server_state {
    bool is_deleting;
    bool may_exist;             /* a machine exists, or may exist */
    enum server_run last;       /* the provider's last operation */
    bool has_succeeded;         /* the last run succeeded */
    bool is_recent;             /* the last run is not stale yet */
    bool is_applied;            /* the desired state was applied, or attempted */
    bool has_failed_update;     /* an apply of the running machine failed */
    bool can_refresh;           /* the provider has a read-only refresh */
    bool is_down;               /* found deleted or stopped after it had run */
    bool needs_repair;          /* some drift has the policy Repair */
    bool should_stop;           /* the desired power state is Stopped */
    bool can_stop;              /* a machine may exist, and its provider can stop it */
    enum tt_drift_policy drift; /* policy for an externally terminated machine */
};

enum server_action {
    SERVER_APPLY,   /* create the machine unless it exists, and start it */
    SERVER_REFRESH, /* read its state without changing it */
    SERVER_REPAIR,  /* apply, to repair drift */
    SERVER_DELETE,
    SERVER_STOP,
    SERVER_REPORT,  /* only report the last run's result */
    SERVER_RELEASE, /* remove the finalizer */
};
enum server_action server_decide(const struct server_state *state);

/* Reports whether a provider operation that failed with `code` leaves the state of a previously
 * running machine unknown. Returns false only for TT_EINVALID, and for TT_ETIMEOUT with
 * `is_certain`. That flag means that the provider itself reported the failure, and that no previous
 * leader had started the operation. */
bool server_is_in_doubt(int code, bool is_certain);
/* Returns the reason of the Ready condition after a failed apply, refresh or deletion. `is_update`
 * means that the operation was to change a running machine. */
const char *server_failure_reason(const struct server_state *state, bool is_in_doubt,
                                  bool is_update);
/* Reports whether the Server's status says that the provider rejected a change of the running
 * machine, such as a firewall rule or a tag. */
bool server_update_has_failed(const struct tt_view *server);

#endif
