/* What the files of sync share.
 *
 * Ownership, thread, errors: as in sync.h. */
#ifndef AGENT_POD_SYNC_INTERNAL_H
#define AGENT_POD_SYNC_INTERNAL_H

#include "agent/network/network.h"
#include "agent/pod/plan.h"
#include "agent/pod/status.h"
#include "agent/pod/sync.h"
#include "agent/volumes/files.h"
#include "agent/volumes/volumes.h"
#include "base/clock.h"
#include "base/map.h"

#define SYNC_REASON_CONFIG "CreateContainerConfigError"
#define SYNC_REASON_MOUNT  "FailedMount"
enum { SYNC_HEAVY_MAX = 6 }; /* heavy steps at a time: more only adds latency */

enum sync_check_kind { SYNC_CHECK_STARTUP, SYNC_CHECK_LIVENESS, SYNC_CHECK_READINESS };
enum { SYNC_CHECKS = 3 };
struct step; /* of sync_step.c */
struct sync_check {
    bool running;       /* one of this kind is under way */
    uint64_t due_ms;    /* monotonic */
    uint64_t successes; /* in a row */
    uint64_t failures;  /* in a row */
};
/* The sandbox or one container of a pod. */
struct sync_slot {
    bool running;               /* a step runs */
    struct step *hook;          /* it is in its postStart hook; NULL: none, or it was let go */
    uint64_t visible_seq;       /* free when a snapshot of this number or a later one is there */
    uint32_t fails;             /* failed starts in a row */
    uint64_t retry_ms;          /* wall time of the next start; 0: none waits */
    uint64_t end_retry_ms;      /* monotonic; no stop or removal before this: the last one failed */
    bool is_early;              /* what it needs was not known yet: a token, say */
    uint64_t early_ms;          /* monotonic; since when it is so; 0: it is not */
    bool is_hopeless;           /* the pod is too large: no other object changes that */
    char reason[32];            /* of the last failure; "" */
    char message[256];          /* goes with reason; "" */
    char instance[RT_ID_SIZE];  /* whose checks these are; "": none runs */
    unsigned reached;           /* by that instance: MILESTONE_…, as it is kept */
    char hooked_id[RT_ID_SIZE]; /* instance whose postStart hook ended in this run; "" */
    struct sync_check checks[SYNC_CHECKS]; /* of that instance, by sync_check_kind */
    bool ready;                            /* passes its readiness check, or has none */
    bool started;                          /* passed its start-up check, or has none */
    char unhealthy_id[RT_ID_SIZE];         /* instance whose liveness or start-up failed; "" */
    uint64_t unhealthy_grace_s;            /* to stop that instance with */
    char backoff_id[RT_ID_SIZE];           /* ended instance whose back-off was told; "" */
};
struct sync_pod {
    struct sync *sync;            /* owner of this entry */
    char uid[64];                 /* key in sync->pods; never changes */
    struct pod *pod;              /* NULL: not wanted (any more) */
    struct sync_slot sandbox;     /* of steps on the whole pod */
    struct sync_slot *containers; /* one per container of the pod */
    size_t container_count;       /* never shrinks: at least pod's */
    size_t steps;                 /* running: the pod lives at least as long */
    size_t check_count;           /* of them, checks */
    uint64_t look_ms;             /* monotonic: a pass is about it from then on; 0: none is due */
    bool is_cached;               /* the servers have not told it yet */
    bool is_deleted;              /* the servers told that it is gone */
    bool has_files;               /* it may have directories: they go at the end */
    bool is_cleaning;             /* its files are being removed */
    uint64_t clean_retry_ms;      /* monotonic; not before this */
    uint64_t object_changes;      /* how often something that it names may have changed */
    bool volumes_stale;           /* an object changed, or its files failed: project again */
    uint64_t volumes_retry_ms;    /* monotonic; not before this */
    bool is_admitted;             /* looked at: it fits or it was refused */
    char refused_reason[32];      /* "OutOfcpu", …; "": it fits */
    char refused_message[160];    /* goes with refused_reason */
    uint64_t start_ms;            /* wall time, when the entry was made */
    uint64_t pod_changes;         /* how often pod was replaced */
    /* status */
    uint64_t told;            /* what `sent` was written from, by sync_report; 0: anything */
    struct tt_buf sent;       /* newest status that was written, or is being */
    struct tt_arena *arena;   /* of `previous` */
    yyjson_val *previous;     /* sent, parsed */
    bool sending;             /* a status PATCH is under way */
    bool deleting;            /* a DELETE is under way */
    uint64_t status_retry_ms; /* monotonic */
};
struct sync {
    struct sync_config config;    /* as given; its strings are copied below */
    char root[VOLUMES_PATH_SIZE]; /* the data directory, absolute */
    char node_name[256];          /* copied */
    char *host_ip;                /* owned, a name of any length; also of pods in its network */
    struct files files;           /* jobs of steps, volumes and logs */
    struct tt_map *pods;          /* uid → struct sync_pod */
    struct rt_snapshot *snapshot; /* owned; the newest picture; NULL: none yet */
    uint64_t snapshot_seq;        /* of the snapshot; 0: none yet */
    uint64_t list_seq;            /* of the newest begun */
    struct rt_call list;          /* RT_RECOVER; at most one runs */
    uint64_t list_began_ms;       /* monotonic */
    uint64_t list_due_ms;         /* monotonic; the next one does not begin before */
    bool list_running;            /* list is under way */
    bool list_wanted;             /* a picture is due, after the running one if any */
    bool is_complete;             /* all wanted pods are known */
    bool is_blind;                /* one of them could not be read: nobody is an orphan */
    bool refs_stale;              /* pods changed: what they name may have */
    struct tt_timer pass;         /* the next pass */
    struct tt_timer resync;       /* a slow look at the runtime */
    struct tt_timer settle;       /* looks again after something happened */
    size_t settle_step;           /* looks since then */
    uint64_t pass_due_ms;         /* monotonic, of `pass`; 0: not set */
    bool looks_at_all;            /* the next pass is about all pods */
    uint64_t pass_work;           /* spent in this pass to plan volumes */
    struct tt_list checks;        /* running */
    struct tt_list hooks;         /* running; of steps */
    size_t steps;                 /* running */
    size_t heavy_steps;           /* of them, that load the runtime: at most SYNC_HEAVY_MAX */
    size_t requests;              /* running: to servers, checks, file work of no step */
    bool closing;                 /* no step begins; frees itself when all has ended */
    int timers_open;              /* timers not yet closed */
    void (*closed)(void *ctx);    /* of close; called when nothing runs any more */
    void *closed_ctx;             /* passed to closed */
};

/* In the next pass, which comes at once or when that time has come. */
void sync_look_in(struct sync_pod *sp, uint64_t delay_ms);
void sync_look_at_all(struct sync *sync);
struct rt_pod sync_seen(const struct sync *sync, const struct sync_pod *sp);
bool sync_slot_busy(const struct sync *sync, const struct sync_slot *slot);
void sync_want_list(struct sync *sync);
void sync_free_when_done(struct sync *sync);
uint64_t sync_wall_ms(const struct sync *sync);
uint64_t sync_mono_ms(const struct sync *sync);
struct env_context sync_env_context(const struct sync_pod *sp);

/* sync_slot.c: a start failed; returns after how long it is tried again. */
uint64_t sync_slot_fail(struct sync_slot *slot, const char *reason, const struct tt_err *err,
                        uint64_t mono_ms);
void sync_slot_succeed(struct sync_slot *slot);
/* Before sync_slot_fail: is this for people to hear? */
bool sync_slot_is_news(const struct sync_slot *slot, const struct tt_err *err, uint64_t mono_ms);
/* sync_step.c: starts the step an action asks for, unless it is heavy and too many of them run. */
void sync_step(struct sync_pod *sp, const struct plan_action *action);
/* Runs the postStart hook of a container that an earlier agent started and did not see through. */
void sync_resume_hook(struct sync_pod *sp, size_t index, const char *id);
/* Ends those that wait for the network or for a time. */
void sync_hooks_cancel(struct sync *sync);
/* Frees the slots whose postStart hook still runs, of a pod that is being deleted. */
void sync_let_hooks_go(struct sync_pod *sp);
/* sync_files.c: work on a pod's files, off the loop. The pod's entry stays until done. */
void sync_project_again(struct sync_pod *sp);
/* volumes_plan, and what it cost is counted for this pass of the loop. */
int sync_plan_volumes(struct sync_pod *sp, const struct env_context *context,
                      struct volumes **ret_volumes, struct tt_err *err) TT_MUST_USE;
/* This pass did enough: the loop has other work, the rest is for the next one. */
bool sync_is_tired(const struct sync *sync);
void sync_clean(struct sync_pod *sp);
/* sync_services.c: false: this node's containers are told of none, and done is not called. */
bool sync_ask_services(const struct sync_pod *sp, const struct pod *pod,
                       struct network_question *question,
                       void (*done)(struct network_question *question));
/* Whether a container may start with the answer. TT_EBUSY: ask again. */
int sync_services_told(const struct sync_pod *sp, const struct network_question *question,
                       struct tt_err *err) TT_MUST_USE;
/* False: no service leads to such a pod; else done when none does any more, or after some seconds.
 */
bool sync_ask_left(const struct sync_pod *sp, const struct pod *pod,
                   struct network_question *question,
                   void (*done)(struct network_question *question));
/* sync_check.c: begins the checks of running containers that are due. */
void sync_check_pod(struct sync_pod *sp);
/* Its postStart hook ended well. */
void sync_hook_done(struct sync_pod *sp, size_t index, const char *id);
void sync_checks_cancel(struct sync *sync);
/* sync_rotate.c: container logs that grew too large. */
void sync_rotate_logs(struct sync *sync);
/* sync_report.c: the status if it changed; the deletion of the object. */
void sync_report(struct sync_pod *sp);
void sync_delete_object(struct sync_pod *sp);

#endif
