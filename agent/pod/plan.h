/* Computes the next actions for one pod, like the kubelet's computePodActions. It is a pure,
 * level-triggered function of the desired state, the runtime's state and recorded failures.
 *
 * For a pod that should run: create the sandbox, run the init containers one by one, start the
 * containers, and restart those that exit according to restartPolicy.
 * For a deleted, rejected or unknown pod, as far as each applies: stop the containers (sidecars
 * last), remove the sandboxes, remove the files, and delete the object.
 *
 * Ownership: actions borrow from the pod and the snapshot.
 * Thread: any.
 * Errors: none. */
#ifndef AGENT_POD_PLAN_H
#define AGENT_POD_PLAN_H

#include "agent/pod/pod.h"
#include "agent/runtime/snapshot.h"

enum { PLAN_ACTIONS_MAX = 4 * POD_CONTAINERS_MAX };
enum { PLAN_KEEP_INSTANCES = 2 }; /* of each container */
enum {
    PLAN_BACKOFF_MS_MIN = 10000,    /* second restart; the first is immediate */
    PLAN_BACKOFF_MS_MAX = 300000,   /* cap of the doubling delay */
    PLAN_BACKOFF_RESET_MS = 600000, /* running this long resets the backoff */
};

enum plan_verb {
    PLAN_PREPARE,          /* uses attempt */
    PLAN_START,            /* uses index, attempt, backoff_ms, id (sandbox) */
    PLAN_STOP,             /* uses id, index (if known), grace_s */
    PLAN_REMOVE_CONTAINER, /* uses id, index (if known), attempt */
    PLAN_STOP_SANDBOX,     /* uses id */
    PLAN_REMOVE_SANDBOX,   /* uses id */
    PLAN_CLEAN,            /* remove the pod's files */
    PLAN_DELETE,           /* delete the API object; always last */
};
const char *plan_verb_name(enum plan_verb verb);

struct plan_action {
    enum plan_verb verb; /* determines which other fields apply */
    const char *id;      /* borrowed from the snapshot; NULL = none */
    size_t index;        /* container index; SIZE_MAX = none or not in spec */
    uint32_t attempt;    /* of the instance to create or remove */
    uint64_t backoff_ms; /* delay before the next restart */
    uint64_t grace_s;    /* PLAN_STOP: time from SIGTERM to SIGKILL */
    bool keeps_cgroup; /* PLAN_STOP_SANDBOX: the pod runs on, and its memory volumes stay charged */
};
/* The agent's own state for one container. */
struct plan_record {
    bool busy;                  /* a step is running or not yet observed */
    bool started;               /* the startup probe passed, or there is none */
    uint64_t retry_ms;          /* monotonic time of the next start attempt; 0 = now */
    const char *backoff_id;     /* terminated instance whose restart is delayed, or NULL */
    uint64_t backoff_end_ms;    /* monotonic time at which that delay ends */
    const char *unhealthy;      /* instance that failed liveness or startup, or NULL */
    uint64_t unhealthy_grace_s; /* grace period for stopping that instance */
};
enum plan_eviction { PLAN_NOT_EVICTED, PLAN_EVICTING, PLAN_PURGING };
struct plan_input {
    const struct pod *pod;             /* NULL = orphaned */
    struct rt_pod observed;            /* the runtime's state */
    const struct plan_record *records; /* one per container of the pod */
    bool sandbox_busy;                 /* a pod-level step is running; start nothing */
    uint64_t sandbox_retry_ms;         /* like retry_ms, for the sandbox */
    bool rejected;                     /* the node rejected the pod, so it has failed */
    enum plan_eviction eviction;       /* if evicted, `records` is not read */
    bool has_files;                    /* the pod may have directories to remove */
    uint64_t now_ms;                   /* wall time */
    uint64_t mono_ms;                  /* monotonic time */
    uint64_t grace_end_ms;             /* monotonic; end of a deleted pod's grace period */
    bool is_overdue;                   /* the pod's time to terminate has expired */
};
struct plan {
    struct plan_action actions[PLAN_ACTIONS_MAX]; /* to start now, if their slots are free */
    size_t count;                                 /* overflow is deferred to the next plan */
    uint64_t wake_ms;                             /* monotonic; next plan; 0 = only on change */
};
void plan_pod(const struct plan_input *input, struct plan *ret_plan);

/* Reports whether the newest sandbox is ready, or any container is running or in an unknown
 * state. */
bool plan_is_running(const struct rt_pod *observed);
/* Reports whether the terminated instance `ended` is to be restarted, now or after a backoff,
 * according to restartPolicy and its exit code. OnFailure also restarts a regular container with
 * ended->is_restarting. Sidecars always restart; ephemeral containers and successful init
 * containers never do. Does not consider whether the pod is being deleted. */
bool plan_restarts(const struct pod *pod, const struct pod_container *container,
                   const struct rt_container *ended);
/* Returns the backoff between the exit of the instance `ended` and its restart: its backoff_ms, or
 * 0 if it ran for at least PLAN_BACKOFF_RESET_MS or was lost in a restart of the node. */
uint64_t plan_restart_delay_ms(const struct rt_container *ended);
/* Returns how much of that backoff remains at the wall time `now_ms`, at most all of it. */
uint64_t plan_restart_remaining_ms(const struct rt_container *ended, uint64_t now_ms);
/* The outcome of a pod, which determines its phase: active until all regular containers have exited
 * with no restart pending, or an init container has failed with none pending. */
enum plan_outcome { PLAN_ACTIVE, PLAN_SUCCEEDED, PLAN_FAILED };
enum plan_outcome plan_outcome_of(const struct pod *pod, const struct rt_pod *observed);

#endif
