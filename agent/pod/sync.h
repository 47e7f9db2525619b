/* The agent's sync loop, which reconciles the container runtime with the desired pods.
 *
 * A pod change, snapshot, finished step, object change or timer triggers a pass. For each pod, the
 * pass calls plan_pod, starts the steps whose slot is free and writes the status if it changed.
 *
 * A slot (the sandbox, or one container) runs at most one step at a time. It becomes free only when
 * a snapshot that was requested after the step has arrived, so a plan never uses state that
 * predates its own work.
 *
 * Ownership: owns its pods; borrows the driver, client and refs.
 * Thread: the loop thread.
 * Errors: a failed step is recorded in its slot (status, backoff) and retried. */
#ifndef AGENT_POD_SYNC_H
#define AGENT_POD_SYNC_H

#include "agent/events.h"
#include "agent/pod/refs.h"
#include "agent/runtime/runtime.h"
#include "agent/volumes/claims.h"
#include "base/loop.h"
#include "model/kinds/workloads/node_pressure.h"

struct sync;
struct network;
struct devices;
struct request;
struct sync_limits {   /* the node's allocatable resources */
    int64_t cpu_milli; /* millicores */
    int64_t memory;    /* bytes */
    int64_t pods;      /* maximum number of pods */
    int64_t storage;   /* size of the pods' file system, in bytes */
};
struct sync_config {
    struct tt_loop *loop;         /* borrowed */
    struct rt_driver *driver;     /* borrowed */
    struct tt_api_client *client; /* borrowed; NULL = no status updates (tests) */
    struct events *events;        /* borrowed; NULL = no Events (tests) */
    struct refs *refs;            /* borrowed; NULL = use source (tests) */
    struct ref_source source;
    struct tokens *tokens;         /* borrowed; NULL = no tokens (tests) */
    struct claims *claims;         /* borrowed; NULL = no claims (tests) */
    struct network *network;       /* borrowed; NULL = no Service variables */
    const struct tt_endpoint *api; /* borrowed; the client's endpoints, or NULL */
    const struct tt_clock *clock;  /* borrowed */
    const char *root;              /* data directory; copied, as are the next two */
    const char *node_name;
    const char *host_ip;        /* this node's advertised address */
    struct sync_limits limits;  /* new pods beyond these are rejected */
    const char *unsafe_sysctls; /* borrowed allowlist (guards.h); NULL = none */
    bool has_seccomp_default;   /* --seccomp-default */
    struct devices *devices;    /* borrowed; NULL = no extended resources (tests) */
    const char *log_dir;        /* borrowed; see log_links.h; NULL = no links */
    /* request_send, or a test double. Required with `client`. */
    int (*send)(struct tt_api_client *client, const struct request *request, struct tt_err *err);
};
struct sync *sync_new(const struct sync_config *config);
/* Stops the sync loop from starting operations, and cancels its probes and hooks, except those that
 * use exec. Containers keep running. Frees `sync` and calls `closed` once the running operations
 * have finished; closing the runtime driver cancels them. */
void sync_close(struct sync *sync, void (*closed)(void *ctx), void *ctx);

/* Sets a pod's desired state from the Pod object `json`, as received from the servers, and
 * schedules its sync. `json` is copied. Logs and ignores an invalid object, and a new pod that has
 * not started if its namespace has used its share of the node's pod entries. */
void sync_pod_changed(struct sync *sync, struct tt_str json);
/* Sets a pod's desired state from the on-disk cache, like sync_pod_changed. */
void sync_pod_cached(struct sync *sync, struct tt_str json);
void sync_pod_deleted(struct sync *sync, struct tt_str uid);
/* Stops syncing a pod that a list from the servers omits. The pod keeps its containers, files and
 * resources until sync_pods_complete, an eviction or a node shutdown. */
void sync_pod_unlisted(struct sync *sync, struct tt_str uid);
/* Signals the end of a list from the servers, and calls sync_pod_unlisted for each pod for which
 * `is_listed` returns false. Later calls also resend the statuses of the other pods. */
void sync_pods_listed(struct sync *sync, bool (*is_listed)(void *ctx, const struct pod *pod),
                      void *ctx);
/* Signals that the latest list contains all desired pods, and starts removing the unlisted ones.
 * Any other pod in the runtime is an orphan and is removed too, unless the servers have sent a pod
 * whose UID could not be read. */
void sync_pods_complete(struct sync *sync);
/* Appends the comma-separated names of the pods that sync_pods_complete would remove, or their UIDs
 * if the names are unknown. Truncates the list after about 4 KiB. */
void sync_write_orphans(const struct sync *sync, struct tt_buf *out);
/* Schedules a new list of the container runtime's sandboxes and containers, after which all pods
 * are synced. Call when the runtime reports a change. The list is repeated several times over 2.5
 * s, because it may lag behind the report. */
void sync_runtime_changed(struct sync *sync);
/* Schedules the pods of the namespace `ns`, or all pods if it is "", to be synced because an object
 * that pods reference, such as a ConfigMap or Secret, changed. Also marks their volumes for a
 * refresh and clears the backoff of configuration and mount failures, except for pods that are too
 * large. */
void sync_refs_changed(struct sync *sync, const char *ns);
/* Requeues a pod because one of its service account tokens changed. Also marks its volumes for a
 * refresh and clears the backoff of its configuration and mount failures, unless it is too large.
 * Ignores an unknown pod. */
void sync_token_changed(struct sync *sync, struct tt_str pod_uid);

/* The location of a container instance's log, as returned by sync_find_log. */
struct sync_log {
    char directory[512]; /* ROOT/logs/NS_POD_UID, absolute */
    uint32_t attempt;    /* the file is CONTAINER/ATTEMPT.log */
    bool is_running;     /* the log may still grow */
};
struct sync_log_query {
    struct tt_str namespace; /* borrowed, as are the other strings */
    struct tt_str pod;       /* name, not UID */
    struct tt_str container; /* name; may be an init container */
    bool previous;           /* select the instance before the newest */
    struct tt_str uid;       /* of the pod; "" = any */
};
/* Finds the location of a container instance's log. Fails with TT_ENOTFOUND if the pod or container
 * is not on this node, or with TT_EBADREQUEST if the requested instance does not exist. */
int sync_find_log(const struct sync *sync, const struct sync_log_query *query,
                  struct sync_log *ret_log, struct tt_err *err) TT_MUST_USE;

/* A container or sandbox to look up with sync_find_running. */
struct sync_target {
    struct tt_str namespace; /* borrowed, as are the others */
    struct tt_str pod;       /* name */
    struct tt_str uid;       /* of the pod; "" = any */
    struct tt_str container; /* name; "" = the pod's sandbox */
};
struct sync_running {
    char id[RT_ID_SIZE]; /* runtime ID of the newest instance */
    bool has_tty;        /* the container's main process has a TTY */
    char address[64];    /* pod IP, or the node's; "" = none yet */
};
/* Looks up the runtime ID and address of a running container or pod sandbox. Fails with
 * TT_ENOTFOUND if the pod or container is not on this node, or TT_EBADREQUEST if it is not
 * running. */
int sync_find_running(const struct sync *sync, const struct sync_target *target,
                      struct sync_running *ret_running, struct tt_err *err) TT_MUST_USE;
/* Calls `each` for every desired pod whose newest sandbox is ready. Its arguments are valid only
 * during the call. */
void sync_each_running(const struct sync *sync,
                       void (*each)(void *ctx, const struct pod *pod,
                                    const struct rt_pod *observed),
                       void *ctx);
size_t sync_pod_count(const struct sync *sync);

/* Calls `each` for every desired pod that has a sandbox, a container or files on this node. */
void sync_each_present(const struct sync *sync,
                       void (*each)(void *ctx, struct pod *pod, const struct rt_pod *observed),
                       void *ctx);
/* Reports whether the pod has a sandbox, a container or files on this node. */
bool sync_is_present(const struct sync *sync, const char *uid);
/* Reports whether the pod's eviction has begun. */
bool sync_is_evicted(const struct sync *sync, const char *uid);
/* Schedules a pod to be killed, without hooks or a grace period, and its containers, volumes and
 * logs to be removed. Unless it has already finished or been rejected, it fails with the reason
 * Evicted and `message`. `is_disruption` means that the node, not a limit of the pod, is the cause.
 * Ignores an unknown pod and one that is already evicted. */
void sync_evict(struct sync *sync, const char *uid, const char *message, bool is_disruption);
/* Evicts the running pods whose objects are deleted or, after sync_pods_complete, unknown. Returns
 * true if it started an eviction. */
bool sync_evict_orphans(struct sync *sync);
/* Sets a pressure condition, which rejects new pods unless they are critical or tolerate its taint.
 * Memory pressure rejects only BestEffort pods. */
void sync_set_pressure(struct sync *sync, enum tt_pressure pressure, bool is_true);
enum { SYNC_BACKOFF_SIZE = 2048 };
/* Makes the new pods of the comma-separated `namespaces` (copied) wait, except critical ones. */
void sync_set_backoff(struct sync *sync, struct tt_str namespaces);

/* A stage of a node shutdown. */
struct sync_shutdown {
    uint64_t end_ms;        /* monotonic; containers are killed then; 0 = no shutdown */
    bool includes_critical; /* also terminates the pods of the system priority classes */
};
/* Rejects new pods and terminates the non-critical ones, or all with stage.includes_critical. Call
 * it repeatedly; the first call for a stage always returns false. Returns true once those pods'
 * containers have exited and no status update is in flight, except for retries of failed ones. */
bool sync_shut_down(struct sync *sync, struct sync_shutdown stage);

#endif
