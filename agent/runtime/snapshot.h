/* A snapshot of the runtime's sandboxes and containers, sorted by pod UID.
 *
 * Ownership: a snapshot owns all of its memory, and is immutable once its driver has built it.
 * Thread: the agent's loop.
 * Errors: TT_ETOOLARGE if the runtime has more than RT_SNAPSHOT_COUNT_MAX of either. */
#ifndef AGENT_RUNTIME_SNAPSHOT_H
#define AGENT_RUNTIME_SNAPSHOT_H

#include "base/mem.h"
#include "base/str.h"

enum { RT_ID_SIZE = 128, RT_SNAPSHOT_COUNT_MAX = 16384 };

enum rt_state { RT_CREATED, RT_RUNNING, RT_EXITED, RT_UNKNOWN }; /* CRI's ContainerState */

struct rt_container {
    const char *id;         /* runtime ID */
    const char *sandbox_id; /* its sandbox, which may have been removed */
    const char *pod_uid;    /* from its label; no string here is NULL */
    const char *name;       /* as in the pod's spec */
    uint32_t attempt;       /* starts at 0 */
    enum rt_state state;    /* at the time of the list */
    int64_t started_ms;     /* Unix time; 0 = not started or unknown */
    int64_t finished_ms;    /* Unix time; 0 = not exited or unknown */
    uint64_t backoff_ms;    /* delay before its restart */
    int32_t exit_code;      /* RT_EXITED only; 128 + signal if killed */
    bool is_restarting;     /* RT_EXITED only; the agent stopped it in order to restart it */
    const char *reason;     /* e.g. "Completed" or "OOMKilled"; may be "" */
    const char *message;    /* may be "" */
    const char *image_ref;  /* image ID or digest */
};
struct rt_sandbox {
    const char *id;      /* runtime ID */
    const char *pod_uid; /* from its label; no string here is NULL */
    uint32_t attempt;    /* starts at 0 */
    bool ready;          /* PodSandboxState is READY */
    uint64_t grace_s;    /* the pod's grace period, used for orphans */
    const char *ip;      /* "" with hostNetwork, and after RT_STOP_SANDBOX */
};
struct rt_snapshot {
    struct tt_arena *arena;          /* owned; holds all strings */
    struct rt_sandbox *sandboxes;    /* by uid, newest attempt first */
    size_t sandbox_count;            /* at most RT_SNAPSHOT_COUNT_MAX */
    struct rt_container *containers; /* by uid, then name, newest attempt first */
    size_t container_count;          /* at most RT_SNAPSHOT_COUNT_MAX */
};
/* A borrowed view of the part of a snapshot that belongs to one pod. */
struct rt_pod {
    const struct rt_sandbox *sandboxes; /* newest first */
    size_t sandbox_count;
    const struct rt_container *containers; /* by name, newest first */
    size_t container_count;                /* counts instances, not names */
};

/* Creates an empty snapshot of the container runtime with capacity for the given numbers of
 * sandboxes and containers. Fill its arrays and counts, allocating strings in its arena, then call
 * rt_snapshot_sort. Returns NULL with TT_ETOOLARGE in `err` if either number exceeds
 * RT_SNAPSHOT_COUNT_MAX. */
struct rt_snapshot *rt_snapshot_new(size_t sandbox_count, size_t container_count,
                                    struct tt_err *err);
void rt_snapshot_sort(struct rt_snapshot *snapshot);
void rt_snapshot_free(struct rt_snapshot *snapshot);
/* Returns a borrowed view of the sandboxes and containers of the pod `uid`. `snapshot` must be
 * sorted. The view is empty if `snapshot` is NULL or has no such pod. */
struct rt_pod rt_snapshot_pod(const struct rt_snapshot *snapshot, struct tt_str uid);
/* Returns an instance of the named container, or NULL. `age` 0 is the newest, 1 the previous
 * one. */
const struct rt_container *rt_pod_container(const struct rt_pod *pod, struct tt_str name,
                                            size_t age);
TT_DEFINE_AUTO(rt_snapshot)

#endif
