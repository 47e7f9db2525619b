/* The container runtime driver interface.
 *
 * A driver executes whole operations (prepare a sandbox, start or stop a container) instead of
 * single protocol messages; see enum rt_verb. Everything that it creates is labelled with the pod's
 * UID, so that a snapshot alone identifies the owner after the agent or the runtime restarts.
 *
 * Ownership: the caller owns a call; it and what it points to must stay valid until `done`. The
 * command and namespace of RT_EXEC are read only by start. The caller takes ownership of the
 * snapshot from RT_RECOVER.
 * Thread: the loop thread. `done` is called exactly once, never from within start or close.
 * Errors: TT_ENOTFOUND if the object does not exist (stop and removal treat this as success);
 * TT_EUNAVAILABLE or TT_ECLOSED if the runtime is unreachable. */
#ifndef AGENT_RUNTIME_RUNTIME_H
#define AGENT_RUNTIME_RUNTIME_H

#include "agent/runtime/snapshot.h"
#include "base/buf.h"

struct pod;

/* The next types describe a fully resolved container. All pointers are borrowed until `done`. */
struct rt_mount {
    const char *host_path;      /* absolute; a directory or file on the node */
    const char *container_path; /* absolute */
    bool read_only;
    int propagation; /* CRI's MountPropagation */
};
struct rt_env {
    const char *name;  /* unique within its list */
    const char *value; /* expanded; may be "" */
};
/* The image that a name resolved to. */
struct rt_image {
    char id[RT_ID_SIZE]; /* content-addressed ID; "" while unknown */
    int64_t uid;         /* user to run as; 0 if unspecified */
    char user[64];       /* user name instead of uid, or "" */
};
struct rt_container_config {
    const struct pod *pod;         /* supplies the pod-level settings */
    size_t index;                  /* index into pod->containers */
    uint32_t attempt;              /* unique per pod uid and container name */
    uint64_t backoff_ms;           /* next restart delay; stored with the container */
    const char *sandbox_id;        /* a ready sandbox of this pod */
    const char *target_id;         /* container whose PID namespace it joins, or NULL */
    const char *log_directory;     /* the pod's; absolute */
    const char *image_id;          /* the checked image; NULL or "" = use the name */
    const char *seccomp_profile;   /* absolute path for Localhost; otherwise NULL */
    bool has_seccomp_default;      /* --seccomp-default */
    const char *message_path;      /* termination message file; NULL = none */
    const struct rt_mount *mounts; /* in spec order */
    size_t mount_count;
    const struct rt_env *env; /* in spec order */
    size_t env_count;
    const char *const *command; /* expanded; NULL = the image's entrypoint */
    size_t command_count;       /* 0 = use the image's */
    const char *const *args;    /* expanded */
    size_t arg_count;           /* 0 = use the image's */
};

/* Registry credentials for an image pull. */
struct rt_auth {
    const char *user;     /* NULL = anonymous */
    const char *password; /* secret */
};

/* A container's writable layer, as the runtime last measured it, or a layer of an image. */
struct rt_layer {
    int64_t bytes, inodes;
    uint64_t time_ms;        /* Unix time; 0 = not measured yet */
    char directory[32];      /* of a writable layer, relative to image_fs; "" = unknown */
    char parent[RT_ID_SIZE]; /* the image layer below it; "" = none or unknown */
    bool is_unknown;         /* the runtime has reported neither its usage nor its directory */
    size_t mark;             /* for the caller's use; initially 0 */
};
struct tt_map;
struct rt_storage {
    char image_fs[512]; /* a directory on the file system of images and layers, or "" */
    /* The caller adds an unknown struct rt_layer for each container ID, or passes NULL. A layer
     * receives its directory, which the caller measures, or else its usage. */
    struct tt_map *layers;
    /* Receives the containers' image layers by name, and requests `parent`. Stays empty unless the
     * runtime is containerd. NULL = not requested. */
    struct tt_map *image_layers;
    /* Required with image_layers. Receives by ID and digest a struct rt_layer for the blobs of each
     * image that RT_COLLECT_IMAGE may remove once it has no container. */
    struct tt_map *removable_images;
};

enum rt_verb {
    RT_RECOVER,          /* -> snapshot */
    RT_PREPARE,          /* pod, attempt, log_directory, handler -> new_id */
    RT_START,            /* container -> new_id; the image must be present */
    RT_STOP,             /* id, grace_s: SIGTERM, then SIGKILL */
    RT_REMOVE_CONTAINER, /* id: kills the container if it is running */
    RT_STOP_SANDBOX,     /* id: with its containers; keeps their status */
    RT_REMOVE_SANDBOX,   /* id: with its containers */
    RT_EXEC,             /* id, command, timeout_ms -> exit_code, output */
    RT_IMAGE,            /* image, policy: ensures that the image is present */
    RT_REOPEN_LOG,       /* id: after its log file was renamed */
    RT_RESIZE,           /* id, container (its pod and index): applies the allocated size */
    RT_SESSION,          /* id, session, command -> single-use url */
    RT_STORAGE,          /* -> storage */
    RT_COLLECT_IMAGE,    /* image_age_ms -> found.id: removes the longest unused image, if any */
};
/* The kind of a streaming session. The runtime opens only the requested streams. */
enum rt_session_kind {
    RT_SESSION_EXEC,   /* run a new process in a container */
    RT_SESSION_ATTACH, /* attach to a container's main process */
    RT_SESSION_PORTS,  /* forward ports of a sandbox */
};
enum { RT_SESSION_PORTS_MAX = 32 };
struct rt_session {
    enum rt_session_kind kind;
    bool has_stdin, has_stdout, has_tty;  /* EXEC, ATTACH */
    bool has_stderr;                      /* EXEC, ATTACH; never with a TTY */
    bool has_priority;                    /* EXEC: the client is an administrator */
    uint16_t ports[RT_SESSION_PORTS_MAX]; /* PORTS; for WebSocket channels */
    size_t port_count;
};
enum rt_image_policy { RT_IMAGE_NEVER, RT_IMAGE_IF_NOT_PRESENT, RT_IMAGE_ALWAYS };

struct rt_call {
    enum rt_verb verb;
    const char *id;                              /* sandbox or container ID */
    const char *pod_uid;                         /* RT_STOP_SANDBOX; NULL: keep its cgroup */
    const struct pod *pod;                       /* RT_PREPARE */
    uint32_t attempt;                            /* RT_PREPARE */
    const char *log_directory;                   /* RT_PREPARE */
    const char *handler;                         /* RT_PREPARE: runtime handler; "" = default */
    const struct rt_container_config *container; /* RT_START, RT_RESIZE */
    uint64_t grace_s;                            /* RT_STOP */
    const char *const *command;                  /* RT_EXEC, RT_SESSION */
    size_t command_count;
    struct rt_session session;   /* RT_SESSION */
    uint64_t timeout_ms;         /* RT_EXEC; other verbs have fixed timeouts */
    bool is_hook;                /* RT_EXEC: a lifecycle hook, not a probe */
    const char *image;           /* RT_IMAGE */
    enum rt_image_policy policy; /* RT_IMAGE */
    struct rt_auth auth;         /* RT_IMAGE */
    uint64_t image_age_ms;       /* RT_COLLECT_IMAGE: images resolved since are kept */
    struct rt_storage *storage;  /* RT_STORAGE: the caller's */
    /* RT_EXEC, RT_STOP, RT_IMAGE: the pod's namespace; NULL if unknown. Pods decide how long these
     * calls take, so they fail with TT_EBUSY beyond the namespace's share (ADR 0346). */
    const char *namespace;
    void (*pulling)(struct rt_call *call); /* RT_IMAGE: called when a pull begins; may be NULL */
    /* Called exactly once, last; may free the call. `err` is NULL if the results are valid. */
    void (*done)(struct rt_call *call, const struct tt_err *err);
    void *ctx;
    /* Results: */
    char new_id[RT_ID_SIZE];      /* RT_PREPARE, RT_START */
    struct rt_snapshot *snapshot; /* RT_RECOVER: owned by the caller */
    bool pulled;                  /* RT_IMAGE: this call pulled the image */
    struct rt_image found;        /* RT_IMAGE */
    int exit_code;                /* RT_EXEC */
    char url[512];                /* RT_SESSION: node-local HTTP URL */
    char output[512];             /* RT_EXEC: NUL-terminated tail of the output */
};

struct rt_events {
    void (*changed)(void *ctx); /* the runtime's state changed; relist */
    /* Called whenever the runtime's health changes. `reason` is "" if it is ready. */
    void (*condition)(void *ctx, bool ready, const char *reason);
    void *ctx;
};
/* The runtime's CNI plugin and configuration directories. */
struct rt_network_dirs {
    char plugins[512];       /* absolute */
    char configuration[512]; /* absolute */
};
struct rt_driver;
struct rt_driver_ops {
    /* Starts a call. If this function fails, `done` is not called. */
    int (*start)(struct rt_driver *driver, struct rt_call *call, struct tt_err *err) TT_MUST_USE;
    /* Starts reporting events. Call at most once. */
    void (*watch)(struct rt_driver *driver, const struct rt_events *events);
    /* Returns the borrowed version, e.g. "containerd://1.6.20", or "" while it is unknown. */
    const char *(*version)(const struct rt_driver *driver);
    /* Returns the borrowed CNI directories, valid once the runtime is ready; "" if not reported. */
    const struct rt_network_dirs *(*network_dirs)(const struct rt_driver *driver);
    /* Returns the namespace of the oldest image pull that may hold disk space, or NULL. The string
     * is valid until the loop continues, and is "" if the pull has ended. */
    const char *(*oldest_pull)(const struct rt_driver *driver);
    /* Cancels the image pulls of `ns`, fails its new ones for `pause_ms`, and removes what canceled
     * and timed-out pulls have stored. */
    void (*cancel_pulls)(struct rt_driver *driver, const char *ns, uint64_t pause_ms);
    /* Starts closing: running calls fail with TT_ECANCELED. Later frees the driver and calls
     * `closed`. */
    void (*close)(struct rt_driver *driver, void (*closed)(void *ctx), void *ctx);
};
struct rt_driver {
    const struct rt_driver_ops *ops; /* static; drivers embed this struct */
    const char *name_server;         /* static; cluster DNS address; NULL = none */
    char name[32];                   /* of the runtime, such as "containerd"; "" while unknown */
};
static inline int rt_start(struct rt_driver *driver, struct rt_call *call, struct tt_err *err)
{
    return driver->ops->start(driver, call, err);
}

#endif
