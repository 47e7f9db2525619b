/* State and functions shared by the files of the CRI driver.
 *
 * Ownership: as in runtime.h.
 * Thread: the loop thread.
 * Errors: as in runtime.h. */
#ifndef AGENT_RUNTIME_CRI_DRIVER_INTERNAL_H
#define AGENT_RUNTIME_CRI_DRIVER_INTERNAL_H

#include "agent/devices/devices.h"
#include "agent/runtime/cri.h"
#include "agent/runtime/cri_config.h"
#include "agent/runtime/cri_driver.h"
#include "agent/runtime/cri_prune.h"
#include "agent/runtime/pids_limit.h"
#include "agent/runtime/pod_cgroup.h"
#include "agent/runtime/pull_records.h"
#include "agent/volumes/files.h"
#include "base/map.h"
#include "base/share.h"

struct cri_driver {
    struct rt_driver base;                       /* the public handle */
    struct tt_loop *loop;                        /* borrowed */
    struct tt_http_client *client;               /* owned; for calls that pods cannot prolong */
    struct tt_http_client *long_client;          /* owned; for calls that hold a share */
    struct tt_share_pool *execs, *stops, *pulls; /* owned; one unit per running call */
    struct tt_http_client *event_client;         /* for the event stream and the health poll */
    struct tt_map *pull_pauses;                  /* owned; by namespace (cri_storage.c) */
    struct pull_records *records;                /* owned */
    struct cri_pruner *pruner;                   /* owned */
    struct devices *devices;                     /* borrowed; may be NULL */
    char pids_limit[TT_U64_DIGITS_MAX + 1];      /* decimal; "" = unlimited */
    bool is_unified;                             /* the runtime applies pids_limit */
    bool has_pids_warning;                       /* a failure to apply it was logged */
    bool has_cgroup_warning;                     /* a failure to limit a namespace was logged */
    struct tt_map *systemd_handlers;             /* set; "" is the default handler; may be NULL */
    bool has_used_systemd;                       /* a pod has used one of them */
    bool has_systemd_warning;                    /* that use was reported */
    char limits_socket[108];                     /* the runtime's socket; "" = keep its rlimits */
    bool has_limits_warning;                     /* a failure to raise them was logged */
    bool has_kubelet_warning;                    /* a running pod of a kubelet was logged */
    struct tt_map *details;                      /* cached statuses by ID (cri_recover.c) */
    struct tt_map *unloaded;                     /* owned; struct cri_unloaded by ID */
    uint64_t round;                              /* recover counter, for evicting details */
    struct tt_map *image_uses;                   /* by image ID (cri_storage.c) */
    struct tt_map *inspected;                    /* IDs of images that passed the check, or NULL */
    struct files checks, deletions;              /* run the jobs of cri_op_run */
    uint64_t image_round;                        /* counts image collections */
    char sandbox_image[320];                     /* as last reported by the runtime, or "" */
    char state_dir[512];                         /* of containerd's CRI plugin, or "" */
    struct rt_events events;                     /* all NULL until watch is called */
    struct tt_unary version_call;                /* health poll; one at a time */
    struct tt_unary event_call;                  /* event stream; only its grpc field is used */
    struct tt_timer poll;                        /* health poll timer */
    char version[96];                            /* "NAME://VERSION"; "" until the first response */
    struct rt_network_dirs network_dirs;         /* as last reported by the runtime */
    bool version_running;                        /* version_call is in flight */
    bool events_running;                         /* the event stream is open */
    bool events_native;        /* no GetContainerEvents; use containerd's stream */
    bool ready;                /* last reported; valid if has_reported */
    bool has_dirs;             /* the runtime has responded to Status */
    bool has_reported;         /* the condition callback has been called */
    bool closing;              /* no new calls are started */
    bool poll_open;            /* the poll timer is open */
    int parts_open;            /* running jobs, and clients and timer still closing */
    void (*closed)(void *ctx); /* called once closing is complete */
    void *closed_ctx;
};

enum { CRI_NAME_SIZE = 640 };
/* The state of cri_name_image. */
struct cri_naming {
    char requested[CRI_NAME_SIZE];
    char tag[CRI_NAME_SIZE];           /* REPOSITORY:TAG of the new name */
    char media_type[256], digest[160]; /* of its manifest or index */
    int64_t size;                      /* likewise; bytes */
    struct cri_op *op;                 /* borrowed */
    struct tt_timer delay;             /* open between two polls */
    unsigned poll_count;
    struct tt_err failure; /* kept while the affected sandbox stops */
    void (*done)(struct cri_op *op, const struct tt_err *err);
};

/* A running rt_call, executed as a chain of CRI calls. */
struct cri_op {
    struct tt_unary cri;        /* the current CRI call */
    struct cri_driver *driver;  /* borrowed; closing it ends the op */
    struct tt_share *share;     /* held during a call on long_client, or NULL */
    struct allocation *devices; /* owned; of the container that starts, or NULL */
    struct cri_pull *pull;      /* cri_pull_end is due unless NULL */
    struct cri_naming *naming;  /* owned; may be NULL */
    struct cri_task_exec *exec; /* owned; if set, `share` is held until the end */
    char *checked_layers;       /* owned; their directories, or NULL */
    struct tt_map *digests;     /* owned; the expected manifest by name, or NULL */
    bool has_intent;            /* pull_records_end is due */
    bool is_settled;            /* the pull has left no unrecorded image */
    bool is_preloaded;          /* the agent did not pull the image */
    uint64_t deadline_ms;       /* of `cri`; monotonic */
    struct files_job job;       /* see cri_op_run */
    struct rt_call *call;       /* the caller's; completed by cri_op_end */
    void (*next)(struct cri_op *op, const struct tt_err *err); /* continuation */
    int (*resume)(struct cri_op *op, struct tt_err *err);      /* see cri_unloaded_stop */
    uint32_t signal;                                           /* the last one that it sent */
    size_t cursor;                                             /* counts layers or containers */
    struct rt_layer *layer;           /* borrowed; the one that containerd is describing */
    char id[RT_ID_SIZE];              /* copy of call->id, or "" */
    char pod_cgroup[POD_CGROUP_SIZE]; /* of the pod that starts, or "" */
};

static inline bool cri_is_containerd(const struct cri_driver *driver)
{
    return strcmp(driver->base.name, "containerd") == 0;
}

static inline const char *cri_op_namespace(const struct cri_op *op)
{
    return op->call->namespace != NULL ? op->call->namespace : "";
}

/* Passes the result of op->cri to op->next. A late error of an exec or a stop is TT_ETIMEOUT. */
void cri_op_continue(struct cri_op *op, const struct tt_err *err);
/* Returns the header that containerd's native services require. */
const struct tt_http_header *cri_namespace_header(void);
/* Takes a unit of `pool` for the next CRI call, whose duration the pod decides. Returns TT_EBUSY,
 * with `what` in the message, if the namespace has used its share. */
int cri_op_take_share(struct cri_op *op, struct tt_share_pool *pool, const char *what,
                      struct tt_err *err) TT_MUST_USE;
/* Sends the first CRI gRPC call of the runtime operation `op`; op->next handles the reply. `path`
 * is the gRPC method. On failure, op->next is not called and the caller still owns `op`. */
int cri_op_first(struct cri_op *op, const char *path, const ProtobufCMessage *request,
                 const ProtobufCMessageDescriptor *reply_type, uint64_t timeout_ms,
                 struct tt_err *err) TT_MUST_USE;
/* Sends a further CRI gRPC call of the runtime operation `op`; op->next handles the reply. Ends
 * `op` with the error if the call cannot be sent. */
void cri_op_send(struct cri_op *op, const char *path, const ProtobufCMessage *request,
                 const ProtobufCMessageDescriptor *reply_type, uint64_t timeout_ms);
/* Runs `work` on the thread pool with `op` as job->ctx, and passes its result to op->next. `work`
 * may read op->id and the last response. */
void cri_op_run(struct cri_op *op, int (*work)(struct files_job *job, struct tt_err *err));
/* Frees `op` and calls the `done` callback of its rt_call with `err`, which is NULL on success. */
void cri_op_end(struct cri_op *op, const struct tt_err *err);

/* Records which runtime handlers use the systemd cgroup driver in containerd's CRI `config`. */
void cri_read_cgroup_drivers(struct cri_driver *driver, yyjson_val *config);
/* Sets the parent cgroup in `config`. With the cgroupfs driver, also creates the cgroups of the pod
 * and its namespace, and applies their limits. */
void cri_set_cgroup_parent(struct cri_op *op, const struct pod *pod,
                           Tutti__Cri__PodSandboxConfig *config);

/* Starts listing the runtime's sandboxes and containers, to complete the RT_RECOVER `call` with a
 * snapshot. */
int cri_recover_start(struct cri_driver *driver, struct rt_call *call,
                      struct tt_err *err) TT_MUST_USE;
void cri_details_free(void *detail);
/* The execs that containerd holds for a container. Zeroed for a sandbox. */
struct cri_execs {
    char namespace[64], pod[254];
    size_t count;
    size_t leaked_count; /* processes that cri_task_exec.c has failed to delete */
    uint64_t expire_ms;  /* of the cached count */
};
struct cri_execs *cri_details_execs(void *detail);
/* Omits the sandbox's address from later snapshots, even if its state does not change. */
void cri_details_set_stopped(struct cri_driver *driver, const char *sandbox_id);
/* Returns TT_EBUSY if containerd holds too many execs for the namespace of the container op->id. */
int cri_check_execs(const struct cri_op *op, bool has_priority, struct tt_err *err) TT_MUST_USE;
/* Reports whether containerd may buffer the output of the RT_EXEC operation `op`. */
bool cri_may_buffer_output(const struct cri_op *op);
bool cri_task_exec_is_supported(const struct cri_op *op);
/* Starts the RT_EXEC operation `op` without capturing its output. */
int cri_task_exec_start(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Ends `op` with TT_ETIMEOUT if the runtime responds, and otherwise with TT_EUNAVAILABLE. */
void cri_confirm_exec_timeout(struct cri_op *op);
/* Starts the CRI Exec, Attach or PortForward call that obtains the streaming URL for op->call. */
int cri_session_start(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Starts the RT_IMAGE operation `op`, which pulls the image if its policy requires that. */
int cri_image_start(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Pulls the image of the RT_IMAGE operation `op`, and then checks it. */
int cri_image_pull(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Starts the RT_STORAGE operation `op`, which fills in op->call->storage: the mount point of the
 * image file system and the requested layers. A layer can remain unknown even on success. */
int cri_storage_start(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Starts the RT_COLLECT_IMAGE operation `op`, which removes the least recently used image that the
 * agent pulled. Skips images that are pinned, have a container or were resolved within
 * op->call->image_age_ms, and the sandbox image. If none is left and that age is 0, removes a
 * redundant name instead. Ends `op` with TT_ENOTFOUND if there is nothing to remove. */
int cri_collect_image_start(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Continues RT_COLLECT_IMAGE after op's response from ListImages, by removing one name that holds
 * only redundant data. Ends `op` with TT_ENOTFOUND if there is none. */
void cri_collect_alias(struct cri_op *op);
/* Reports whether the result of op's ImageStatus call shows metadata so large that a few such
 * images would make ListImages fail, and with it the collection of images. If `err` is set, reports
 * whether op's last call failed because of the size of its response. */
bool cri_image_is_oversized(const struct cri_op *op, const struct tt_err *err);
/* Removes the oversized image op->id that `op` has pulled, pauses the pulls of its namespace, and
 * ends `op` with an error. */
void cri_reject_image(struct cri_op *op);
void cri_pause_pulls(struct cri_driver *driver, const char *ns, uint64_t pause_ms);
/* Returns TT_EBUSY while cri_pause_pulls has paused the pulls of op's namespace. */
int cri_check_pull_pause(const struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Returns the value of the mount option that starts with `prefix`, such as "upperdir=", in op's
 * response from Snapshots.Mounts or View. Returns the source of a bind mount instead, or "". */
const char *cri_mounted_path(const struct cri_op *op, const char *prefix);
/* Returns the directory in op's response from ImageFsInfo, or "". */
const char *cri_image_fs(const struct cri_op *op);
/* Sends ImageStatus for `name` like cri_op_first. */
int cri_send_image_status(struct cri_op *op, const char *name, struct tt_err *err) TT_MUST_USE;
/* Reports whether the image name has both a tag and a digest. */
bool cri_name_is_immutable(const char *name);
/* Reports whether containerd would use such a name for `image`, which may be NULL. */
bool cri_has_immutable_name(const Tutti__Cri__Image *image);
/* Gives the image `id`, or `name` if `id` is NULL, such a name, preferably in the repository of
 * `name`. Then calls `done`, or ends `op` if a call cannot be sent. Overwrites op->id. */
void cri_name_image(struct cri_op *op, const char *name, const char *id,
                    void (*done)(struct cri_op *op, const struct tt_err *err));
/* Gives the sandbox image an immutable name if containerd reports which image it is, and pulls it
 * if necessary. Then calls cri_run_sandbox. Fails like cri_op_first. */
int cri_prepare_sandbox_image(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Sends RunPodSandbox like cri_op_first. */
int cri_run_sandbox(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Gives the image of containerd's sandbox op->call->new_id an immutable name, and ends `op`. Stops
 * the sandbox if that fails. */
void cri_protect_sandbox_image(struct cri_op *op);
/* Checks that containerd can safely use the image op->call->found, and ends `op`. */
void cri_inspect_image(struct cri_op *op);
/* Starts the RT_STOP_SANDBOX or RT_REMOVE_SANDBOX operation `op`. */
int cri_stop_sandbox_start(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Starts the RT_REMOVE_CONTAINER operation `op`. */
int cri_remove_container_start(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Continues the RT_REMOVE_SANDBOX operation `op` with the result of its last call. */
void cri_remove_stopped_sandbox(struct cri_op *op, const struct tt_err *err);
/* Verifies the image of containerd's container op->call->new_id, adjusts its seccomp profile,
 * records its layer and calls cri_start_created. Ends `op` on failure. */
void cri_confine(struct cri_op *op);
/* Starts the container op->call->new_id, and ends `op`. */
void cri_start_created(struct cri_op *op);
/* Records that a container is about to use the image `id`, which defers its removal. */
void cri_image_resolved(struct cri_driver *driver, const char *id);
/* Prunes the pull records of removed images. `present` lists the node's images, or is NULL. */
void cri_prune_records(struct cri_driver *driver, const Tutti__Cri__ListImagesResponse *present);
/* Starts monitoring the container runtime, and reports changes of its state and health to `events`.
 * Call at most once. */
void cri_watch(struct rt_driver *base, const struct rt_events *events);
void cri_watch_close(struct cri_driver *driver);
/* Records that a job has ended, or that an HTTP client or the timer has closed. After the last one
 * of a closing driver, frees the driver and calls its `closed` callback. */
void cri_driver_part_closed(struct cri_driver *driver);

#endif
